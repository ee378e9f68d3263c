//! Generated certificates.

use oxetcd_tls::{ServerTls, TlsOptions, self_signed};
use std::{fs, os::unix::fs::MetadataExt};

#[test]
fn only_missing_or_blank_generated_files_are_replaced() {
    let parent = tempfile::tempdir().unwrap();
    let dir = parent.path().join("peer");
    let generate = || self_signed(&dir, &["localhost".to_owned()], 1).unwrap();
    let (cert, key) = generate();
    let options =
        TlsOptions { cert_file: Some(cert.clone()), key_file: Some(key.clone()), ..TlsOptions::default() };
    for path in [&cert, &key] {
        for blank in ["", "\n", "\0\0"] {
            fs::write(path, blank).unwrap();
            generate();
            assert!(ServerTls::new(options.clone()).is_ok(), "{} held {blank:?}", path.display());
        }
    }
    for path in [&dir, &key] {
        assert_eq!(path.metadata().unwrap().mode() & 0o077, 0, "{}", path.display());
    }
    fs::write(&key, "an operator's file").unwrap();
    generate();
    assert_eq!(fs::read_to_string(&key).unwrap(), "an operator's file");
    assert_eq!(fs::read_dir(&dir).unwrap().count(), 2);
}

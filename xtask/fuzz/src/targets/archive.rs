//! An archive in a directory, which is listed, verified and restored.
//!
//! The input is its objects, each a name, a line end, the content and [`END`]. A name lacks its checksum,
//! which is computed here. Content is compressed here too, unless it is already.

use crate::MemoryBound;
use oxetcd_archive::{Archive, Error, Identities, Store, Target};
use ring::digest::{SHA256, digest};
use std::{collections::HashMap, fs, path::Path};

/// The heap limit of the thread that plans and replays. Another thread decompresses, within the format's own
/// limit.
pub const MEMORY: MemoryBound = MemoryBound { factor: 64, constant_kib: 16 << 10 };

/// Ends an object.
pub const END: &[u8] = b"\n==\n";
const ZSTD_MAGIC: [u8; 4] = [0x28, 0xb5, 0x2f, 0xfd];

/// Runs the target; true if the input was accepted.
pub fn run(input: &[u8]) -> bool {
    let dir = tempfile::tempdir().expect("there is a temporary directory");
    unpack(input, dir.path());
    MEMORY.check(input, |_| read(dir.path()).map_err(|error| error.to_string()).is_ok())
}

fn read(dir: &Path) -> Result<(), Error> {
    let store = Store::open(&dir.to_string_lossy())?;
    let archive = Archive::open(store.clone(), Identities::default(), "", None)?;
    archive.verify(&mut |_, _| {})?;
    let output = dir.join("restored");
    if let Some(span) = archive.histories().iter().find_map(|history| history.spans.first()) {
        for target in [
            Target::Revision(span.first.revision.midpoint(span.last.revision)),
            Target::Time(span.first.time_us.midpoint(span.last.time_us)),
        ] {
            let restored = Archive::open(store.clone(), Identities::default(), "", Some(target))?.restore(
                target,
                &output,
                &mut |_, _| {},
            );
            assert_eq!(restored.is_ok(), fs::remove_file(&output).is_ok(), "only a success leaves a file");
            if let (Target::Revision(revision), Ok(restored)) = (target, restored) {
                assert_eq!(restored.reached.revision, revision, "a restore never stops elsewhere");
            }
        }
    }
    archive.restore(Target::Newest, &output, &mut |_, _| {}).map(drop)
}

fn unpack(mut input: &[u8], dir: &Path) {
    // A head marker repeats the checksum of its segment, which comes first.
    let mut sums = HashMap::new();
    while let Some(end) = input.windows(END.len()).position(|window| window == END) {
        let mut parts = input[..end].splitn(2, |byte| *byte == b'\n');
        input = &input[end + END.len()..];
        let name = parts.next().and_then(|name| str::from_utf8(name).ok());
        // The name must stay inside `dir`.
        let name = name.filter(|name| name.starts_with('v') && !name.contains('.'));
        let (Some((directory, stem)), Some(content)) =
            (name.and_then(|name| name.rsplit_once('/')), parts.next())
        else {
            continue;
        };
        let stored = match content.starts_with(&ZSTD_MAGIC) {
            true => content.to_vec(),
            false => zstd::bulk::compress(content, 1).expect("anything can be compressed"),
        };
        let sha = digest(&SHA256, &[stem.as_bytes(), &stored].concat());
        let sum =
            sums.entry(stem).or_insert(u128::from_be_bytes(*sha.as_ref().first_chunk().expect("32 bytes")));
        let directory = dir.join(directory);
        // The file system refuses some names.
        let _ = fs::create_dir_all(&directory)
            .and_then(|()| fs::write(directory.join(format!("{stem}-{sum:032x}.zst")), stored));
    }
}

//! Paths and forms of the v2 API. Each line of the input is `METHOD URI FORM`; the requests are applied to
//! one tree.

use crate::MemoryBound;
use oxetcd_v2::Tree;

/// The heap limit. Every two bytes of a path may create a directory, whose record holds its whole path of up
/// to 4 KiB.
pub const MEMORY: MemoryBound = MemoryBound { factor: 8192, constant_kib: 256 };

const NOW_NS: i64 = 1_700_000_000_000_000_000;

/// Runs the target; true if the input was accepted.
pub fn run(input: &[u8]) -> bool {
    MEMORY.check(input, parse)
}

fn parse(input: &[u8]) -> bool {
    let mut tree = Tree::default();
    let mut accepted = false;
    for line in String::from_utf8_lossy(input).lines() {
        let mut parts = line.splitn(3, ' ');
        let [method, uri, form] = std::array::from_fn(|_| parts.next().unwrap_or_default());
        let (Ok(method), Ok(uri)) = (method.parse(), uri.parse()) else { continue };
        let Some(request) = oxetcd_v2http::parse_key_request(&method, &uri, form, NOW_NS) else { continue };
        let path = request.path();
        assert!(path == "/1" || path.starts_with("/1/"), "{path:?} is outside the keys of clients");
        assert_eq!(oxetcd_v2::clean(path), path);
        if let Ok(Some(event)) = tree.apply(&request) {
            event.without_prefix("/1").to_json();
            accepted = true;
        }
    }
    accepted
}

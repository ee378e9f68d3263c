//! `docs/limits.md` and the constants say the same.

use oxetcd_api::internal::limits;

/// A number as people read it.
fn grouped(number: u64) -> String {
    let digits = number.to_string();
    let group = |(at, digit): (usize, char)| {
        let comma = at > 0 && (digits.len() - at).is_multiple_of(3);
        comma.then_some(',').into_iter().chain([digit])
    };
    digits.chars().enumerate().flat_map(group).collect()
}

#[test]
fn documented_limits_match_constants() {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/limits.md");
    let page = std::fs::read_to_string(path).expect("the page is there");
    let fixed = page.split_once("## Fixed limits").expect("it has that part").1;
    let rows = fixed.lines().take_while(|line| !line.starts_with("## "));
    let rows = rows.filter(|line| line.starts_with("| ")).skip(1);
    let documented: Vec<&str> = rows.filter_map(|row| row.split(" | ").nth(1)).collect();
    let limits = [
        limits::TXN_LEVELS as u64,
        limits::AUTH_NAME_BYTES as u64,
        limits::MEMBER_URLS_BYTES as u64,
        limits::V2_PATH_BYTES as u64,
        limits::V2_LEVELS as u64,
        limits::V2_HISTORY_BYTES as u64,
        limits::V2_TREE_BYTES,
    ];
    assert_eq!(documented, limits.map(grouped), "docs/limits.md, second column");
}

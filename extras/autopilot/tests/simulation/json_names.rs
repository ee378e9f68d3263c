//! The names in the JSON that members store and exchange.

use oxetcd_autopilot::{Record, Report, Seat, Waiting};
use serde_json::{Value, to_value};

fn keys(value: impl serde::Serialize) -> String {
    let Ok(Value::Object(object)) = to_value(value) else { panic!("not an object") };
    let mut keys: Vec<_> = object.keys().map(String::as_str).collect();
    keys.sort_unstable();
    keys.join(" ")
}

/// Other releases read these names, and take a missing one for its default. A renamed field would go unnoticed.
#[test]
fn reports_and_records_keep_their_json_names() {
    assert_eq!(keys(Report::default()), "id name peer_urls running token waiting");
    assert_eq!(keys(Waiting::default()), "applies_to first_founder former_id founders is_empty");
    assert_eq!(keys(Record::default()), "cluster_id fault has_applied id is_lost offered_by peer_urls seat");
    assert_eq!(keys(Seat::default()), "cluster_id id is_founder members");
}

//! Entries as older releases of etcd log them: with strings that are not UTF-8, and with passwords in plain
//! text.

use oxetcd_api::{
    authpb::{Permission, User},
    etcdserverpb::{
        AuthRoleAddRequest, AuthRoleGrantPermissionRequest, AuthUserAddRequest,
        AuthUserChangePasswordRequest, AuthUserDeleteRequest, AuthUserGrantRoleRequest, InternalRaftRequest,
        PutRequest, Request, RequestHeader,
    },
};
use oxetcd_auth::password;
use oxetcd_lease::LeaseConfig;
use oxetcd_machine::{Machine, Outcome, meta::Applied};
use oxetcd_storage::{Buffer, Memory, Table};
use prost::Message;
use prost_reflect::{DescriptorPool, DynamicMessage, Kind, MessageDescriptor, Value};
use std::sync::Arc;

fn open(buffer: Arc<Buffer>) -> Machine {
    Machine::open(buffer, LeaseConfig::default(), oxetcd_mvcc::Store::open).unwrap().0
}

fn empty() -> Machine {
    open(Arc::new(Buffer::new(Arc::new(Memory::new()))))
}

/// Applies a request in which `#` and `$` stand for Latin-1's `é` and `è`.
fn apply(machine: &Machine, request: &impl Message) -> Outcome {
    let mut data = request.encode_to_vec();
    for at in 1..data.len() {
        match data[at - 1..=at] {
            [b'f', b'#'] => data[at] = 0xe9,
            [b'f', b'$'] => data[at] = 0xe8,
            _ => {}
        }
    }
    let at = Applied { index: machine.applied().unwrap().index + 1, term: 2 };
    machine.begin(0).apply(at, data.into(), &|_| true).expect("the member goes on").1
}

macro_rules! entry {
    ($field:ident: $request:expr) => {
        &InternalRaftRequest { $field: Some($request), ..Default::default() }
    };
}

fn user(name: &str, password: &str) -> AuthUserAddRequest {
    AuthUserAddRequest { name: name.into(), password: password.into(), ..Default::default() }
}

/// For each `string` field below `message`, a message in which only that one is set.
fn with_each_string(message: &MessageDescriptor, depth: usize) -> Vec<DynamicMessage> {
    let of_field = |field: prost_reflect::FieldDescriptor| {
        let values = match field.kind() {
            Kind::String => vec![Value::String("caf#".into())],
            Kind::Message(inner) if depth > 0 => {
                with_each_string(&inner, depth - 1).into_iter().map(Value::Message).collect()
            }
            _ => Vec::new(),
        };
        values.into_iter().map(move |value| {
            let mut found = DynamicMessage::new(message.clone());
            found.set_field(&field, if field.is_list() { Value::List(vec![value]) } else { value });
            found
        })
    };
    message.fields().flat_map(of_field).collect()
}

#[test]
fn no_string_field_of_an_entry_stops_a_member() {
    let pool = DescriptorPool::decode(oxetcd_api::DESCRIPTORS).unwrap();
    let requests =
        with_each_string(&pool.get_message_by_name("etcdserverpb.InternalRaftRequest").unwrap(), 4);
    assert!(requests.len() > 20);
    for request in requests {
        // Most are refused.
        let _ = apply(&empty(), &request);
    }
}

#[test]
fn names_stay_distinct_and_are_stored_as_etcd_stores_them() {
    let machine = empty();
    let perm = Some(Permission { key: "k".into(), perm_type: 1, ..Default::default() });
    apply(&machine, entry!(auth_role_add: AuthRoleAddRequest { name: "chef#".into() })).unwrap();
    apply(
        &machine,
        entry!(auth_role_grant_permission: AuthRoleGrantPermissionRequest { name: "chef#".into(), perm }),
    )
    .unwrap();
    for (name, role) in [("root", "root"), ("caf#", "chef#"), ("caf$", "")] {
        apply(&machine, entry!(auth_user_add: user(name, ""))).unwrap();
        let granted = apply(
            &machine,
            entry!(auth_user_grant_role: AuthUserGrantRoleRequest { user: name.into(), role: role.into() }),
        );
        assert_eq!(granted.is_ok(), !role.is_empty());
    }
    apply(&machine, entry!(auth_enable: Default::default())).unwrap();
    let record = machine.buffer().get(Table::AuthUsers, b"caf\xe9").unwrap();
    assert_eq!(record.as_deref(), Some(&b"\x0a\x04caf\xe9\x1a\x05chef\xe9\x22\x00"[..]));

    let machine = open(machine.buffer().clone());
    let by = |name: &str, request: &InternalRaftRequest| {
        let header = RequestHeader { id: 1, username: name.into(), auth_revision: machine.auth().revision() };
        apply(&machine, &InternalRaftRequest { header: Some(header), ..request.clone() }).is_ok()
    };
    let put = entry!(put: PutRequest { key: "k".into(), ..Default::default() });
    assert_eq!([by("caf#", put), by("caf$", put)], [true, false]);
    assert!(by("root", entry!(auth_user_delete: AuthUserDeleteRequest { name: "caf#".into() })));
    assert_eq!(machine.buffer().get(Table::AuthUsers, b"caf\xe9").unwrap(), None);
}

#[test]
fn v2_keys_and_values_are_kept_as_etcd_shows_them() {
    let machine = empty();
    let text = |text: &str| Some(text.to_owned());
    let put = Request {
        id: Some(1),
        method: text("PUT"),
        path: text("/1/caf#"),
        val: text("of#"),
        ..Request::default()
    };
    apply(&machine, &put).unwrap();
    apply(&machine, &Request { prev_value: text("of#"), val: text("if#!"), ..put }).unwrap();
    let files = machine.v2().lock().files("/1");
    assert_eq!((&*files[0].path, files[0].value.as_deref()), ("/1/caf\u{fffd}", Some("if\u{fffd}!")));
}

#[test]
fn passwords_that_3_4_logged_are_hashed_alike_on_every_member() {
    let long = "x".repeat(100);
    let records = [empty(), empty()].map(|machine| {
        let record =
            || User::decode(machine.buffer().get(Table::AuthUsers, b"app").unwrap().unwrap()).unwrap();
        let has = |given: &str| password::matches(given, &record().password);
        apply(&machine, entry!(auth_user_add: user("app", "secret"))).unwrap();
        assert!(has("secret") && !has(""));
        let change = AuthUserChangePasswordRequest {
            name: "app".into(),
            password: long.clone(),
            ..Default::default()
        };
        apply(&machine, entry!(auth_user_change_password: change)).unwrap();
        assert!(has(&long) && !has("secret"));
        record()
    });
    assert_eq!(records[0], records[1]);
}

//! Random requests. Fields are filled by name and type from small pools, so that requests share keys,
//! revisions, leases and users, and sometimes exceed a limit or are invalid.

use super::{
    call::{API, Call},
    step::Step,
};
use anyhow::{Context, Result};
use bytes::Bytes;
use prost_reflect::{DynamicMessage, FieldDescriptor, Kind, MessageDescriptor, Value};
use rand::{RngExt, SeedableRng, rngs::StdRng, seq::IndexedRandom};

/// Methods and how often they are called, relative to each other.
const METHODS: [(&str, &str, u32); 33] = [
    ("KV", "Put", 300),
    ("KV", "Range", 200),
    ("KV", "DeleteRange", 60),
    ("KV", "Txn", 200),
    ("KV", "Compact", 15),
    ("Lease", "LeaseGrant", 40),
    ("Lease", "LeaseRevoke", 20),
    ("Lease", "LeaseTimeToLive", 30),
    ("Lease", "LeaseLeases", 10),
    ("Lease", "LeaseKeepAlive", 15),
    ("Cluster", "MemberRemove", 1),
    ("Cluster", "MemberPromote", 1),
    ("Maintenance", "MoveLeader", 1),
    ("Maintenance", "HashKV", 30),
    ("Maintenance", "Alarm", 5),
    ("Maintenance", "Defragment", 1),
    ("Auth", "AuthStatus", 5),
    ("Auth", "AuthEnable", 4),
    ("Auth", "AuthDisable", 4),
    ("Auth", "Authenticate", 5),
    ("Auth", "UserAdd", 10),
    ("Auth", "UserGet", 10),
    ("Auth", "UserList", 5),
    ("Auth", "UserDelete", 4),
    ("Auth", "UserChangePassword", 4),
    ("Auth", "UserGrantRole", 12),
    ("Auth", "UserRevokeRole", 4),
    ("Auth", "RoleAdd", 10),
    ("Auth", "RoleGet", 10),
    ("Auth", "RoleList", 5),
    ("Auth", "RoleDelete", 4),
    ("Auth", "RoleGrantPermission", 12),
    ("Auth", "RoleRevokePermission", 4),
];
const KEYS: [&[u8]; 12] =
    [b"a", b"b", b"c", b"a/b", b"a/b/c", b"a/\xff", b"\0", b"\xff", b"\xff\xff", b"d\0", b"", b"look"];
const USERS: [&str; 4] = ["root", "ann", "bob", ""];
const ROLES: [&str; 4] = ["root", "reader", "writer", ""];
const PASSWORDS: [&str; 3] = ["one", "two", ""];
const LEASES: [i64; 6] = [1, 2, 3, 7, i64::MAX, -1];
/// Long enough that no lease expires during a sequence.
const TTLS: [i64; 5] = [3_600, 3_601, 100_000, 9_000_000_000, 9_000_000_001];
/// Maximum nesting of transactions.
const MAX_DEPTH: u32 = 3;

/// Revisions above this are relative to the current one; see [`resolve`].
const RELATIVE: i64 = 1 << 40;

/// Generates steps, deterministically from a seed.
pub(super) struct Generator {
    random: StdRng,
}

impl Generator {
    pub(super) fn new(seed: u64) -> Generator {
        Generator { random: StdRng::seed_from_u64(seed) }
    }

    /// A sequence for fresh servers. Some begin with authentication.
    pub(super) fn steps(&mut self, count: usize) -> Result<Vec<Step>> {
        let users = self.random.random_ratio(1, 4);
        let mut steps = if users { Self::users()? } else { Vec::new() };
        while steps.len() < count {
            steps.push(match self.random.random_range(0..1_000) {
                0..2 => Step::Restart { kill: true },
                2..4 => Step::Restart { kill: false },
                4..40 => Step::Watch(Box::new(self.message("etcdserverpb.WatchCreateRequest")?)),
                40..50 => Step::CancelWatch(self.random.random_range(-1..12)),
                50..80 => Step::CompareWatches,
                _ => self.call(users)?,
            });
        }
        steps.push(Step::CompareWatches);
        Ok(steps)
    }

    fn call(&mut self, users: bool) -> Result<Step> {
        let (service, method, _) = *METHODS.choose_weighted(&mut self.random, |(.., weight)| *weight)?;
        let call = Call::new(service, method, "{}")?;
        let mut request = self.fill(&call.method.input(), 0);
        let user = match users {
            false => None,
            true if service == "Auth" || self.random.random_ratio(1, 3) => Some("root"),
            true => [None, Some("ann"), Some("bob")].choose(&mut self.random).copied().flatten(),
        };
        if user.is_some_and(|user| user != "root") {
            drop_backward_ends(&mut request);
        }
        Ok(Step::Call(user, Box::new(Call { request, ..call })))
    }

    /// The requests that create users, roles and permissions, and enable authentication.
    fn users() -> Result<Vec<Step>> {
        const REQUESTS: [(&str, &str); 13] = [
            ("UserAdd", r#"{"name": "root", "password": "one"}"#),
            ("RoleAdd", r#"{"name": "root"}"#),
            ("UserGrantRole", r#"{"user": "root", "role": "root"}"#),
            ("UserAdd", r#"{"name": "ann", "password": "one"}"#),
            ("UserAdd", r#"{"name": "bob", "password": "one"}"#),
            ("RoleAdd", r#"{"name": "reader"}"#),
            ("RoleAdd", r#"{"name": "writer"}"#),
            ("RoleGrantPermission", r#"{"name": "reader", "perm": {"permType": "READ", "key": "YQ=="}}"#),
            (
                "RoleGrantPermission",
                r#"{"name": "writer", "perm": {"permType": "READWRITE", "key": "YQ==", "range_end": "Yw=="}}"#,
            ),
            ("UserGrantRole", r#"{"user": "ann", "role": "reader"}"#),
            ("UserGrantRole", r#"{"user": "ann", "role": "writer"}"#),
            ("UserGrantRole", r#"{"user": "bob", "role": "reader"}"#),
            ("AuthEnable", "{}"),
        ];
        let step = |(method, request)| Ok(Step::Call(None, Box::new(Call::new("Auth", method, request)?)));
        REQUESTS.into_iter().map(step).collect()
    }

    fn message(&mut self, name: &str) -> Result<DynamicMessage> {
        let descriptor = API.get_message_by_name(name).context("there is no such message")?;
        Ok(self.fill(&descriptor, 0))
    }

    fn fill(&mut self, descriptor: &MessageDescriptor, depth: u32) -> DynamicMessage {
        let mut message = DynamicMessage::new(descriptor.clone());
        for field in descriptor.fields().filter(|field| field.containing_oneof().is_none()) {
            if field.is_list() {
                let count = self.random.random_range(0..4);
                let list = (0..count).map(|_| self.value(&field, depth)).collect();
                message.set_field(&field, Value::List(list));
            } else if self.is_set(&field) {
                let value = self.value(&field, depth);
                message.set_field(&field, value);
            }
        }
        for oneof in descriptor.oneofs() {
            let fields: Vec<FieldDescriptor> = oneof.fields().collect();
            let chosen = match message.get_field_by_name("target").and_then(|value| value.as_enum_number()) {
                // A comparison names its target twice; usually make both agree.
                Some(target) if self.random.random_ratio(19, 20) => fields.get(target as usize),
                _ => fields.choose(&mut self.random),
            };
            let deepest = depth >= MAX_DEPTH;
            if let Some(field) = chosen.filter(|field| !(deepest && field.name() == "request_txn")) {
                let value = self.value(field, depth + 1);
                message.set_field(field, value);
            }
        }
        message
    }

    /// Essential fields are usually set; options rarely.
    fn is_set(&mut self, field: &FieldDescriptor) -> bool {
        let (of, one_in) = match field.name() {
            // Otherwise each server picks a random id, and the lease soon expires.
            "ID" | "TTL" => (1, 1),
            "key" | "value" | "name" | "user" | "role" | "password" | "perm" | "result" | "target"
            | "revision" => (19, 20),
            "range_end" | "start_revision" => (1, 2),
            "hashedPassword" | "filters" => (0, 1),
            _ => (1, 6),
        };
        self.random.random_ratio(of, one_in)
    }

    fn value(&mut self, field: &FieldDescriptor, depth: u32) -> Value {
        match field.kind() {
            Kind::Message(inner) => Value::Message(self.fill(&inner, depth)),
            Kind::Bool => Value::Bool(self.random.random()),
            Kind::Enum(kind) => {
                let numbers: Vec<i32> = kind.values().map(|value| value.number()).collect();
                Value::EnumNumber(numbers.choose(&mut self.random).copied().unwrap_or_default())
            }
            Kind::Bytes => Value::Bytes(self.bytes(field.name())),
            Kind::String => Value::String(self.text(field)),
            Kind::Int64 => Value::I64(self.number(field)),
            Kind::Uint64 => Value::U64(0),
            other => Value::default_value(&other),
        }
    }

    fn bytes(&mut self, name: &str) -> Bytes {
        match name {
            "value" => {
                let long = self.random.random_ratio(1, 50);
                let length = if long { 5_000 } else { self.random.random_range(0..4) };
                vec![b"xyz"[self.random.random_range(0..3)]; length].into()
            }
            _ => Bytes::from_static(KEYS.choose(&mut self.random).copied().unwrap_or_default()),
        }
    }

    fn text(&mut self, field: &FieldDescriptor) -> String {
        let of_user = field.parent_message().name().contains("User")
            || field.parent_message().name().contains("Authenticate");
        let pool: &[&str] = match field.name() {
            "name" if of_user => &USERS,
            "user" => &USERS,
            "password" => &PASSWORDS,
            _ => &ROLES,
        };
        pool.choose(&mut self.random).copied().unwrap_or_default().to_owned()
    }

    fn number(&mut self, field: &FieldDescriptor) -> i64 {
        match field.name() {
            "lease" | "ID" => LEASES.choose(&mut self.random).copied().unwrap_or(1),
            "TTL" => TTLS.choose(&mut self.random).copied().unwrap_or(3_600),
            "limit" => self.random.random_range(-1..6),
            "version" => self.random.random_range(-1..5),
            // Not -1, which marks rejections and progress notifications.
            "watch_id" => [-2, 0, 1, 2, 3, 4][self.random.random_range(0..6)],
            _ if self.random.random_ratio(1, 10) => self.random.random_range(-1..4),
            _ => RELATIVE + self.random.random_range(0..40),
        }
    }
}

/// Turns ranges that do not end after their start into single keys. Whether etcd permits such a range depends
/// on the shape of its permission tree: see `docs/differences.md`.
fn drop_backward_ends(message: &mut DynamicMessage) {
    let bytes = |name| message.get_field_by_name(name)?.as_bytes().cloned();
    if bytes("key").zip(bytes("range_end")).is_some_and(|(key, end)| end <= key && end != "\0") {
        message.clear_field_by_name("range_end");
    }
    for (_, value) in message.fields_mut() {
        match value {
            Value::Message(inner) => drop_backward_ends(inner),
            Value::List(list) => {
                for message in list.iter_mut().filter_map(Value::as_message_mut) {
                    drop_backward_ends(message);
                }
            }
            _ => {}
        }
    }
}

/// Converts a request's relative revisions to absolute ones, given the servers' current revision.
pub(super) fn resolve(message: &mut DynamicMessage, revision: i64) {
    for (_, value) in message.fields_mut() {
        resolve_value(value, revision);
    }
}

fn resolve_value(value: &mut Value, revision: i64) {
    match value {
        Value::I64(number) if (RELATIVE..RELATIVE << 1).contains(number) => {
            *number = (revision + 2 - (*number - RELATIVE)).max(1);
        }
        Value::Message(inner) => resolve(inner, revision),
        Value::List(list) => {
            for value in list.iter_mut() {
                resolve_value(value, revision);
            }
        }
        _ => {}
    }
}

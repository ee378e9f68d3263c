//! The client as a whole: against a server that misbehaves on command, and against members that are
//! processes.

#![allow(unreachable_pub, reason = "an example is among the modules")]

mod as_kv;
mod calls;
mod common_calls;
mod contend;
mod endpoints;
mod fake;
mod fencing;
mod following;
mod leasing;
mod lost_messages;
mod members;
mod namespaces;
mod ordering;
mod patience;
mod proxied;
mod proxy;
mod refusals;
mod relay;
mod resends;
mod restarts;
mod side_by_side;
mod silence;
mod tokens;
mod watch_faults;

//! Users and their rights, through the wire, with a server process: a matrix against a model of the rules,
//! and by name the holes that etcd once had.

#![allow(unreachable_pub)]

pub(crate) mod client;
mod holes;
mod late;
mod lowering;
mod matrix;
mod own_rights;
mod passwords;
pub(crate) mod pki;
mod promotion;
mod races;
mod routes;
mod self_check;
mod streams;
mod talk;
mod tls;
mod tokens;
mod waiters;
mod watchers;

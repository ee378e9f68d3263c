//! The tests that run etcdctl and etcdutl.

mod pty;
mod rotation;

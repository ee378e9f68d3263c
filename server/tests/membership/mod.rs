//! Members that join, leave, stop, and pass on the leadership.

mod discovery;
mod growth;
mod interrupted_changes;
mod leader_shutdown;
mod leadership;
mod members;
mod peers;
mod stopping;

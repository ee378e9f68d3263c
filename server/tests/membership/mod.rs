//! Members that join, leave, stop, and pass on the leadership, by hand or by autopilot.

#[cfg(feature = "autopilot")]
#[path = "../../../extras/autopilot/member/tests/server/mod.rs"]
mod autopilot;
mod discovery;
mod growth;
mod interrupted_changes;
mod leader_shutdown;
mod leadership;
mod members;
mod peers;
mod replicas;
mod stopping;

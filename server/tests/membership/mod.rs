//! Members that join, leave, stop, and pass on the leadership, by hand or by autopilot.

mod autopilot;
mod discovery;
mod growth;
mod interrupted_changes;
mod leader_shutdown;
mod leadership;
mod members;
mod peers;
mod stopping;

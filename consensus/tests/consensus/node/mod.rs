//! The node and its driver: one member, a cluster on a bad network, and messages that make no sense.

mod changes;
mod cluster;
mod departure;
mod guards;
mod inbound;
mod loss_guard;
mod machine;
mod reads;
mod restart;
mod single;
mod support;

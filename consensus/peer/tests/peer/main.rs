//! The peer protocol through its public interface: members in this process that talk over loopback, and
//! members written down byte for byte.

mod abandoned;
mod exchange;
mod faults;
mod frames;
mod refusals;
mod requests;
mod support;
mod wire;

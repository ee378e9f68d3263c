//! Listeners, and connections over in-memory pipes, whose capacity decides how the input is split into reads.

mod authority;
mod busy;
mod limits;
mod listeners;
mod probes;
mod streams;
mod support;

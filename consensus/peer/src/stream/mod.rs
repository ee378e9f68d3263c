//! Streams: long-lived HTTP responses that carry raft messages.
//!
//! [`read`] is the end that dials and listens, [`Writer`] the body of the answer on the other end.

mod reader;
mod writer;

pub(crate) use reader::read;
pub(crate) use writer::Writer;

//! Streams: long-lived HTTP responses that carry raft messages.
//!
//! [`read`] dials and reads; [`Writer`] is the response body at the other end.

mod reader;
mod unread;
mod writer;

pub(crate) use reader::read;
pub(crate) use writer::Writer;

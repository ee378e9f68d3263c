//! The write-ahead log through its public interface: format, damage, crashes.

mod crash;
mod damage;
mod format;
mod indexed;
mod readers;
mod record_types;
mod segments;
pub(crate) mod support;
mod tail;

//! Tests specific to LMDB. The contract suite is a separate program, because it starts child processes.

mod files;
mod long_values;

//! Compares what the operator has asked for with what is in effect. Startup, `check-config` and `check-move`
//! share it.
//!
//! Every result is a warning, because etcd starts in all of these cases. The third comparison, of flags and
//! variables with a configuration file that overrides them, is made while the settings are parsed, and
//! arrives as their notices.

pub(crate) mod certificates;
pub(crate) mod membership;

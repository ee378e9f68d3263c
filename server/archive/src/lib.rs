//! Continuous backups of an oxetcd cluster to a folder or an object store, and restores to any revision or time.

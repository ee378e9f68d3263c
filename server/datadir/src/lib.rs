#![doc = include_str!("../README.md")]

mod altered;
mod backup;
mod checksum;
mod conf_state;
mod convert;
mod dirs;
mod engine;
mod engine_home;
mod error;
mod export;
mod file_engine;
mod file_status;
mod finding;
mod identity;
mod import;
#[doc(hidden)]
pub mod index_cache;
mod marker;
#[doc(hidden)]
pub mod members;
pub mod membership_json;
mod migrate;
mod new_dir;
mod new_log;
mod offline;
mod old_export;
mod ownership;
mod recovery;
mod replacement;
mod restore;
mod scratch;
mod survivor;
mod v2_membership;
mod v2_tree;

pub use altered::{Altered, Progress};
pub use backup::Backup;
pub use checksum::verify_checksum;
pub use conf_state::{decode_conf_state, encode_state};
pub use convert::{Converted, convert_and_measure, convert_engine};
pub use dirs::{make_dir, sync_name};
pub use engine::{EngineOptions, validate_engine};
#[doc(hidden)]
pub use engine::{record_footprint, reserve_bytes};
pub use engine_home::{EngineHome, Opened, remove};
pub use error::{DatadirError, MigrateError, OwnershipError, ReplaceError};
#[doc(hidden)]
pub use export::SnapshotFile;
pub use export::{Export, ExportFailure};
pub use file_engine::FileEngine;
pub use file_status::FileStatus;
#[doc(hidden)]
pub use finding::Finding;
pub use identity::{cluster_id, member_id};
pub use import::Database;
#[doc(hidden)]
pub use marker::Marker;
pub use migrate::{Migrated, migrate_schema};
pub use new_dir::ensure_complete;
pub use offline::{Offline, open_reader, read_applied_index};
#[doc(hidden)]
pub use old_export::OldExport;
pub use ownership::keep_ownership;
pub use oxetcd_machine::Member;
pub use recovery::{Loss, Recovery, Window, short_log_end};
pub use replacement::{FileAccess, Replacement, is_foreign, replace_file};
pub use restore::{Restore, RestoreSource};
pub use survivor::Survivor;
pub use v2_tree::load_v2_tree;

//! The data directory of an etcd member: engines, import, export, restore and ids. The server uses it while
//! it runs, and etcdutl while the member is stopped.
//!
//! ```text
//!   member/wal/                     the write-ahead log
//!   member/index-cache              the key index of a large store; safe to delete
//!   member/timeline                 the times of revisions; safe to delete
//!   member/authors                  the authors of revisions; safe to delete
//!   member/snap/db                  the data in etcd's own file, on which the bolt engine works in place
//!   member/snap/<engine>[.<index>]  the data in another engine's files: see EngineDir
//!   member/snap/<term>-<index>.snap the membership, as etcd 3.6 and older read it
//! ```
//!
//! If a data directory holds both an engine's directory and etcd's file `db`, the one with the higher applied
//! index is current. `Database` imports a file in etcd's format into an engine, and `Export` writes one. Ids
//! and encodings are etcd's.
//!
//! ```
//! let id = oxetcd_datadir::member_id(&["http://localhost:2380".into()], "etcd-cluster");
//! assert_eq!(id.get(), 0x8e9e05c52164694d);
//! ```

mod altered;
mod backup;
pub mod bump;
mod checksum;
pub mod checksum_file;
mod conf_state;
mod convert;
mod engine;
mod engine_dir;
mod error;
mod export;
mod file_engine;
mod file_kind;
mod file_status;
mod finding;
mod identity;
mod import;
pub mod index_cache;
mod marker;
pub mod members;
pub mod membership_json;
mod migrate;
mod new_dir;
mod new_log;
mod offline;
mod old_export;
mod ownership;
mod recovery;
mod restore;
mod scratch;
mod survivor;
mod v2_membership;
mod v2_tree;

pub use altered::{Altered, Progress};
pub use backup::Backup;
pub use checksum::verify_checksum;
pub use conf_state::{decode_conf_state, encode_state};
pub use convert::{Converted, convert_engine};
pub use engine::{EngineOptions, validate_engine};
pub use engine::{record_footprint, reserve_bytes};
pub use engine_dir::{EngineDir, Opened, remove};
pub use error::{DatadirError, MigrateError, OwnershipError};
pub use export::{Export, ExportFailure, SnapshotFile, replace_file};
pub use file_engine::FileEngine;
pub use file_status::FileStatus;
pub use finding::Finding;
pub use identity::{cluster_id, member_id};
pub use import::Database;
pub use marker::Marker;
pub use migrate::{Migrated, migrate_schema};
pub use new_dir::ensure_complete;
pub use offline::{Offline, open_reader, read_applied_index};
pub use old_export::OldExport;
pub use ownership::keep_ownership;
pub use recovery::{Loss, Recovery, Window, short_log_end};
pub use restore::{Member, Restore, RestoreSource};
pub use survivor::Survivor;
pub use v2_tree::load_v2_tree;

//! Compaction, defragmentation, the quota and the index cache.

mod auto_defrag;
mod compaction;
mod index_cache;
mod quota;
mod under_writes;

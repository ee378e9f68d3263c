//! How a program gives a member an engine of its own.

use crate::{Engine, Result};
use std::{fmt, path::Path, sync::Arc};

/// Opens one kind of engine in a folder.
///
/// A member opens several folders in its life, two of them at once while it installs a snapshot. It renames a folder
/// after it has dropped the engine, so an engine must not store its own path.
pub trait EngineFactory: Send + Sync {
    /// Names the engine's folders below `member/snap`: ASCII letters, digits, `-` and `_`.
    fn name(&self) -> &str;

    /// Opens the data in `dir`, which exists. An empty folder gives an empty engine.
    ///
    /// A member trims its log, and expects to find here what it committed. A volatile engine of your own is only for
    /// members that never restart.
    ///
    /// # Errors
    /// When the files are in use, damaged or cannot be read: the member does not start.
    fn open(&self, dir: &Path) -> Result<Arc<dyn Engine>>;
}

impl fmt::Debug for dyn EngineFactory {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("EngineFactory").field(&self.name()).finish()
    }
}

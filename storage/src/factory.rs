//! The factory by which a program gives a member a custom engine.

use crate::{Engine, Result};
use std::{fmt, path::Path, sync::Arc};

/// Opens one kind of engine in a directory.
///
/// A member opens several directories in its life, two at once while it installs a snapshot. It renames a
/// directory after dropping its engine, so an engine must not persist its own path.
pub trait EngineFactory: Send + Sync {
    /// Names the engine's directories below `member/snap`: ASCII letters, digits, `-` and `_`.
    fn name(&self) -> &str;

    /// Opens the data in `dir`, which exists. An empty directory gives an empty engine.
    ///
    /// A member trims its log, and expects to find here what it committed. A volatile engine of your own is
    /// only for members that never restart.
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

//! Validates an engine's name against the table of built-in engines.

use crate::{DatadirError, engine};

/// Rejects an unknown engine name.
pub(crate) fn check_known(name: &str) -> Result<(), DatadirError> {
    let known = engine::known_names();
    if known.contains(&name) {
        Ok(())
    } else {
        Err(DatadirError::UnknownEngine { name: name.to_owned(), known })
    }
}

/// Checks that `name` is an engine that this program was built with.
///
/// # Errors
/// When the name is unknown or the engine was not compiled in.
pub fn validate_engine(name: &str) -> Result<(), DatadirError> {
    check_known(name)?;
    if engine::is_compiled_out(name) {
        return Err(DatadirError::EngineNotCompiled { name: name.to_owned() });
    }
    Ok(())
}

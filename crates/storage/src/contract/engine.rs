//! The interface between the contract tests and an engine.

use crate::backend::{Backend, Result};
use std::path::Path;
use std::sync::Arc;

/// An engine under test.
pub trait Engine {
    /// Opens the store in `dir`. Creates an empty one if there is none.
    fn open(&self, dir: &Path) -> Result<Arc<dyn Backend>>;

    /// Creates the directory `image` with the state that a crash now would leave of the open store in `dir`.
    /// [`Engine::open`] must accept it. Called while there are no writes.
    fn crash(&self, dir: &Path, image: &Path);
}

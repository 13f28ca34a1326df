use std::fs;
use std::path::{Path, PathBuf};

/// A scratch directory for one measurement, removed on drop.
pub struct ScratchDir {
    path: PathBuf,
}

impl ScratchDir {
    /// # Panics
    /// If the directory cannot be created.
    #[must_use]
    pub fn new(parent: &Path, name: &str) -> Self {
        let path = parent.join(name);
        let _ = fs::remove_dir_all(&path);
        fs::create_dir_all(&path).expect("failed to create the scratch directory");
        Self { path }
    }

    #[must_use]
    pub fn path(&self) -> &Path {
        &self.path
    }
}

impl Drop for ScratchDir {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.path);
    }
}

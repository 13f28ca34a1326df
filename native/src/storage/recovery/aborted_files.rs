//! Checks a partition's files of aborted transactions at the end of its recovery (`replay.rs`). The checkpoint restores the
//! *index* of aborted transactions, whose older entries are in `.aborted` files in the partition's directory. After a crash, the
//! directory may have files that the index does not list, and damage may have removed some that it does.

use crate::io::disk::task::Files;
use crate::io::{DirEntry, IoResult};
use crate::storage::log::transactions::aborted::AbortedIndex;
use crate::storage::log::transactions::aborted_file::is_file_name;
use std::path::Path;

/// Whether every file that the index needs is there. If not, the index is rebuilt from the log.
pub fn are_complete(index: &AbortedIndex, names: &[DirEntry]) -> bool {
    index.files().all(|(name, size)| names.iter().any(|entry| entry.name == name && entry.size >= size))
}

/// Deletes the files that the index does not need, such as one that a crash kept from being recorded in a checkpoint.
pub async fn remove_unused(files: &Files, directory: &Path, index: &mut AbortedIndex, names: &[DirEntry]) -> IoResult<()> {
    index.take_obsolete();
    let is_unused = |name: &str| is_file_name(name) && index.files().all(|(used, _)| used != name);
    for entry in names.iter().filter(|entry| is_unused(&entry.name)) {
        files.remove_file(&directory.join(&entry.name)).await?;
    }
    Ok(())
}

//! The reserve file, which holds disk space for checkpoints, metadata, deletions and recovery (durability.md rule 8).

use crate::io::disk::task::Files;
use crate::io::{IoError, IoResult, Op, OpenMode};
use std::path::{Path, PathBuf};

/// Size of the reserve file, which is deleted to make space when the disk is full.
const RESERVE_SIZE: u64 = 8 << 20;

pub(super) fn reserve_path(data: &Path) -> PathBuf {
    data.join("reserve")
}

/// Creates and preallocates the reserve file, if it does not exist and there is space for it.
pub(super) async fn make_reserve(files: &Files, reserve: &Path) -> IoResult<()> {
    let file = match files.open(reserve, OpenMode::CreateNew).await {
        Err(error) if error == IoError::EXISTS || error.is_no_space() => return Ok(()),
        opened => opened?,
    };
    let reserved = files.call(Op::Allocate { file, position: 0, size: RESERVE_SIZE }).await;
    files.close(file).await?;
    match reserved {
        Err(error) if error.is_no_space() => files.remove_file(reserve).await,
        other => other.map(drop),
    }
}

/// Deletes the reserve file, so that a full disk cannot block the operations that free space. It is recreated once there is
/// space again (rule 8).
pub(super) async fn release_reserve(files: &Files, reserve: &Path) -> IoResult<()> {
    files.remove_file(reserve).await?;
    files.sync_directory(reserve.parent().expect("the reserve file must have a parent directory")).await
}

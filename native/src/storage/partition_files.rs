//! Async file operations on partition directories and files: create, rename, truncate and delete.

use crate::io::disk::task::Files;
use crate::io::{DirEntry, FileId, IoError, IoResult, Op, OpenMode, SharedSlice};
use crate::storage::log::segment::{DataPaths, TOMBSTONE_SUFFIX};
use crate::storage::types::PartitionId;
use std::path::{Path, PathBuf};

/// Maximum number of files held open at once while creating partitions.
const GROUP_MAX: usize = 256;

pub(super) async fn create_directories(files: &Files, directories: Vec<(PathBuf, Vec<u8>)>, topics: PathBuf) -> IoResult<()> {
    let results = files.all(directories.iter().map(|(path, _)| Op::MakeDir { path: path.clone() }).collect()).await;
    if let Some(error) = results.into_iter().filter_map(Result::err).find(|error| *error != IoError::EXISTS) {
        return Err(error);
    }
    for group in directories.chunks(GROUP_MAX) {
        create_identities(files, group).await?;
    }
    for group in directories.chunks(GROUP_MAX) {
        let opens = group.iter().map(|(path, _)| Op::Open { path: path.clone(), mode: OpenMode::Directory }).collect();
        let opened = open_all(files, opens).await?;
        let synced = sync_opened(files, &opened).await;
        close_all(files, &opened).await?;
        synced?;
    }
    files.sync_directory(&topics).await
}

/// Writes all identity files before syncing any, so that the filesystem can make many durable in one journal commit of its own.
async fn create_identities(files: &Files, group: &[(PathBuf, Vec<u8>)]) -> IoResult<()> {
    let opens = group.iter().map(|(path, _)| Op::Open { path: path.join("identity"), mode: OpenMode::Write }).collect();
    let opened = open_all(files, opens).await?;
    let mut result = write_identities(files, group, &opened).await;
    if result.is_ok() {
        result = sync_opened(files, &opened).await;
    }
    close_all(files, &opened).await?;
    result
}

async fn write_identities(files: &Files, group: &[(PathBuf, Vec<u8>)], opened: &[FileId]) -> IoResult<()> {
    let writes = opened.iter().zip(group).map(|(file, (_, bytes))| Op::Write {
        file: *file,
        position: 0,
        slices: vec![SharedSlice::copy_of(bytes)],
        is_durable: false,
    });
    let written = files.all_ok(writes.collect()).await?;
    if written.iter().zip(group).any(|(count, (_, bytes))| *count != bytes.len() as u64) {
        return Err(IoError::SHORT_WRITE);
    }
    Ok(())
}

/// Opens all files or none. A caller that ran out of disk space or file descriptors retries later, and must not leak
/// descriptors.
pub(super) async fn open_all(files: &Files, opens: Vec<Op>) -> IoResult<Vec<FileId>> {
    let results = files.all(opens).await;
    let opened: Vec<FileId> = results.iter().flatten().map(|id| FileId(*id as u32)).collect();
    match results.into_iter().find_map(Result::err) {
        Some(error) => {
            close_all(files, &opened).await?;
            Err(error)
        }
        None => Ok(opened),
    }
}

pub(super) async fn sync_opened(files: &Files, opened: &[FileId]) -> IoResult<()> {
    files.all_ok(opened.iter().map(|file| Op::Sync { file: *file }).collect()).await.map(drop)
}

pub(super) async fn close_all(files: &Files, opened: &[FileId]) -> IoResult<()> {
    files.all_ok(opened.iter().map(|file| Op::Close { file: *file }).collect()).await.map(drop)
}

/// Frees the space preallocated past the end of sealed segments. Their contents do not change, so readers are unaffected.
pub(super) async fn release_preallocated(files: &Files, sealed: &[(PathBuf, u64)]) -> IoResult<()> {
    const GROUP_SIZE: usize = 16;
    for group in sealed.chunks(GROUP_SIZE) {
        let opens = group.iter().map(|(path, _)| Op::Open { path: path.clone(), mode: OpenMode::Write }).collect();
        let opened = open_all(files, opens).await?;
        let sizes = opened.iter().zip(group).map(|(file, (_, size))| Op::SetSize { file: *file, size: *size });
        let results = files.all(sizes.collect()).await;
        close_all(files, &opened).await?;
        // Some filesystems need free space in order to free space. The next startup tries again.
        if let Some(error) = results.into_iter().filter_map(Result::err).find(|error| !error.is_no_space()) {
            return Err(error);
        }
    }
    Ok(())
}

pub(super) async fn rename_durably(files: &Files, from: &Path, to: &Path, parent: &Path) -> IoResult<()> {
    files.call(Op::Rename { from: from.to_owned(), to: to.to_owned() }).await?;
    files.sync_directory(parent).await
}

/// Renames a deleted partition's directory to its tombstone name. A missing directory counts as success: either an earlier
/// attempt renamed it and then failed to sync, or it was removed externally.
pub(super) async fn move_to_tombstone(files: &Files, directory: &Path, tombstone: &Path, parent: &Path) -> IoResult<()> {
    match rename_durably(files, directory, tombstone, parent).await {
        Err(IoError::NOT_FOUND) => files.sync_directory(parent).await,
        renamed => renamed,
    }
}

/// Deletes a partition's tombstone, whose contents are `entries`.
///
/// Whatever is left after its files are unlinked belongs to an operator: a subdirectory, a dangling link, or a file whose name is
/// not UTF-8. The node may not even have the right to delete that, so it quarantines the tombstone.
pub(super) async fn remove_tombstone(
    files: &Files,
    paths: &DataPaths,
    id: &PartitionId,
    entries: Vec<DirEntry>,
    wall_ms: i64,
) -> IoResult<()> {
    let path = paths.tombstone(id);
    let own_files = entries.iter().filter(|entry| !entry.is_dir);
    files.all_ok(own_files.map(|entry| Op::Unlink { path: path.join(&entry.name) }).collect()).await?;
    match files.call(Op::RemoveDir { path }).await {
        Ok(_) => files.sync_directory(&paths.topics()).await,
        Err(IoError::NOT_EMPTY) => quarantine(files, paths, &format!("{}{TOMBSTONE_SUFFIX}", id.directory()), wall_ms).await,
        Err(error) => Err(error),
    }
}

/// Moves an entry of `topics/` to `set-aside/`. The time is added to its name, because an earlier one may have had the same.
pub(super) async fn quarantine(files: &Files, paths: &DataPaths, name: &str, wall_ms: i64) -> IoResult<()> {
    let directory = paths.quarantine();
    files.make_directory(&directory).await?;
    files.call(Op::Rename { from: paths.topics().join(name), to: directory.join(format!("{name}.{wall_ms}")) }).await?;
    files.sync_directory(&directory).await?;
    files.sync_directory(&paths.topics()).await
}

/// Unlinks files and optionally truncates one. If `synced_directory` is given, all changes are durable on return.
pub(super) async fn unlink_and_truncate(
    files: &Files,
    unlinks: Vec<PathBuf>,
    truncation: Option<(PathBuf, u64)>,
    synced_directory: Option<PathBuf>,
) -> IoResult<()> {
    for path in &unlinks {
        files.remove_file(path).await?;
    }
    if let Some((path, size)) = truncation {
        let truncate = async |file| {
            files.call(Op::SetSize { file, size }).await?;
            if synced_directory.is_some() { files.sync(file).await } else { Ok(()) }
        };
        files.with_file(&path, OpenMode::Write, truncate).await?;
    }
    match synced_directory {
        Some(directory) => files.sync_directory(&directory).await,
        None => Ok(()),
    }
}

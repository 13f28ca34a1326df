//! Blocking calls for startup and other cold paths.

use crate::io::error::checked;
use crate::io::{BLOCK_SIZE, DirEntry, IoError, IoResult};
use std::fs::{self, File, Metadata, OpenOptions};
use std::io::ErrorKind;
use std::os::fd::AsRawFd;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::UNIX_EPOCH;

pub(in crate::io) fn list(directory: &Path) -> IoResult<Vec<DirEntry>> {
    let mut entries = Vec::new();
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        // The broker never creates names that are not UTF-8.
        let Ok(name) = entry.file_name().into_string() else { continue };
        match fs::metadata(entry.path()) {
            Ok(found) if found.is_dir() => {
                entries.push(DirEntry { name, is_dir: true, size: 0, extra_allocated: 0, created_ms: None })
            }
            Ok(found) => {
                let size = found.len();
                let extra_allocated = (found.blocks() * 512).saturating_sub(size.next_multiple_of(BLOCK_SIZE as u64));
                entries.push(DirEntry { name, is_dir: false, size, extra_allocated, created_ms: created_ms(&found) });
            }
            Err(error) if error.kind() == ErrorKind::NotFound => {}
            Err(error) => return Err(error.into()),
        }
    }
    entries.sort_by(|one, other| one.name.cmp(&other.name));
    Ok(entries)
}

fn created_ms(found: &Metadata) -> Option<i64> {
    let since_epoch = found.created().ok()?.duration_since(UNIX_EPOCH).ok()?;
    i64::try_from(since_epoch.as_millis()).ok()
}

pub(in crate::io) fn file_size(path: &Path) -> IoResult<Option<u64>> {
    match fs::metadata(path) {
        Ok(found) if found.is_dir() => Err(IoError(libc::EISDIR)),
        Ok(found) => Ok(Some(found.len())),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error.into()),
    }
}

/// File locks, held until this value is dropped.
#[derive(Default)]
pub(in crate::io) struct Locks {
    files: Vec<(PathBuf, File)>,
}

impl Locks {
    /// Takes the lock. Succeeds immediately if this `Io` already holds it.
    pub fn take(&mut self, path: &Path) -> IoResult<()> {
        if self.files.iter().any(|(taken, _)| taken == path) {
            return Ok(());
        }
        let file = OpenOptions::new().read(true).write(true).create(true).truncate(false).open(path)?;
        // SAFETY: the descriptor is open.
        checked(unsafe { libc::flock(file.as_raw_fd(), libc::LOCK_EX | libc::LOCK_NB) })?;
        self.files.push((path.to_owned(), file));
        Ok(())
    }
}

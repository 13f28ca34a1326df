//! The metadata journal: a small append-only log of opaque records. It stores the cluster's consensus log. It is
//! recovered before anything else (durability.md rule 12).
//!
//! ```text
//!   base frame (durable before the file was renamed) │ frame │ frame │ commit marker │ frame │ …   each in whole blocks
//! ```
//! Blocks past the end are preallocated without changing the file size, so that metadata can still be changed, and topics
//! deleted, on a full disk (durability.md rule 8).
//!
//! An append is one write and one fdatasync. Each frame records the highest frame known to be durable, and a commit marker
//! (a frame without records) does so for the last one. Recovery can therefore distinguish a torn, unacknowledged append from
//! bit rot in an acknowledged one. It truncates the former and refuses to start on the latter: corrupt metadata must never
//! be mistaken for shorter or empty metadata.

mod frame;
mod records;
#[cfg(test)]
mod tests;

pub use frame::FORMAT;
pub use records::{decode_records, encode_records};

use crate::io::disk::task::Files;
use crate::io::{BLOCK_SIZE, FileId, IoError, IoResult, Op, OpenMode, SharedSlice};
use crate::storage::reserve::{release_reserve, reserve_path};
use frame::HeaderLookup;
use std::path::{Path, PathBuf};

/// One journal record. The caller defines the meaning of `kind` and `bytes`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record {
    pub kind: u16,
    pub bytes: Vec<u8>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MetadataError {
    Io(IoError),
    Corrupt(String),
    UnsupportedFormat(u16),
}

impl From<IoError> for MetadataError {
    fn from(error: IoError) -> Self {
        Self::Io(error)
    }
}

/// Bytes preallocated past the end. More are allocated when half of them are used.
const PREALLOCATION_SIZE: u64 = 1 << 20;

/// The result of parsing a journal file.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Recovered {
    pub records: Vec<Record>,
    /// The end of the last valid frame. Nothing after it was ever acknowledged.
    pub end: u64,
    /// The start of the last valid frame.
    pub last_start: u64,
    pub torn_size: u64,
    pub last_sequence: u64,
    /// True if the last frame is the base frame or a commit marker, so that corruption of any record would be detected.
    pub has_commit_marker: bool,
}

/// The path of the journal file in `directory`.
#[must_use]
pub fn journal_path(directory: &Path) -> PathBuf {
    directory.join("journal")
}

fn replacement_path(directory: &Path) -> PathBuf {
    directory.join("journal.new")
}

/// Parses the frames of a whole journal file. Does no I/O.
///
/// # Errors
/// Fails if an acknowledged frame is corrupt or the file has another format.
pub fn recover(bytes: &[u8]) -> Result<Recovered, MetadataError> {
    let mut recovered = Recovered { has_commit_marker: true, ..Recovered::default() };
    while (recovered.end as usize) < bytes.len() {
        let (header, records) = match frame::header_at(bytes, recovered.end) {
            HeaderLookup::OtherFormat(format) => return Err(MetadataError::UnsupportedFormat(format)),
            HeaderLookup::Nothing => break,
            HeaderLookup::Header(header) => match frame::records_of(bytes, &header) {
                Some(records) => (header, records),
                None => break,
            },
        };
        let is_base = recovered.end == 0;
        if !is_base && header.sequence != recovered.last_sequence + 1 {
            break;
        }
        recovered.has_commit_marker = is_base || records.is_empty();
        recovered.records.extend(records);
        recovered.last_start = recovered.end;
        recovered.end += header.size();
        recovered.last_sequence = header.sequence;
    }
    if recovered.end == 0 {
        return Err(MetadataError::Corrupt("the first frame of the metadata journal is damaged".into()));
    }
    recovered.torn_size = bytes.len() as u64 - recovered.end;
    match find_later_commit_marker(bytes, &recovered) {
        Some(marker) => Err(MetadataError::Corrupt(format!(
            "append {} of the metadata journal, at position {}, is damaged, but append {marker} records it as durable",
            recovered.last_sequence + 1,
            recovered.end
        ))),
        None => Ok(recovered),
    }
}

/// The sequence of a frame past the end that records the missing frame as durable, if there is one.
fn find_later_commit_marker(bytes: &[u8], recovered: &Recovered) -> Option<u64> {
    let positions = (recovered.end..bytes.len() as u64).step_by(BLOCK_SIZE);
    positions
        .filter_map(|position| match frame::header_at(bytes, position) {
            HeaderLookup::Header(header) => Some(header),
            HeaderLookup::OtherFormat(_) | HeaderLookup::Nothing => None,
        })
        .find(|header| header.durable > recovered.last_sequence)
        .map(|header| header.sequence)
}

/// Reads the journal without modifying it. Returns `None` if the file does not exist.
///
/// # Errors
/// Same as `recover`, or the file cannot be read.
pub async fn read(files: &Files, directory: &Path) -> Result<Option<Recovered>, MetadataError> {
    match files.read_file(&journal_path(directory)).await? {
        Some(bytes) => recover(&bytes).map(Some),
        None => Ok(None),
    }
}

/// The open handles of a rewritten journal that has not been renamed into place yet, and of its directory.
struct Replacement {
    file: FileId,
    directory: FileId,
}

/// An open metadata journal, used on its owner's thread. It runs one operation at a time: an append starts only after the
/// previous append or commit marker has completed. A failure is permanent because the file's state is then unknown; the
/// journal must be reopened.
#[derive(Debug)]
pub struct MetadataJournal {
    directory: PathBuf,
    file: Option<FileId>,
    end: u64,
    /// The file is preallocated up to this position.
    reserved_end: u64,
    last_sequence: u64,
    has_commit_marker: bool,
    failed: Option<IoError>,
}

impl MetadataJournal {
    /// Recovers the journal: truncates a torn last append and returns the records, all of which are durable. `is_fresh`
    /// means the data directory has never held data, so a missing file is created. Otherwise a missing file is treated as
    /// lost.
    ///
    /// # Errors
    /// Fails if the file is missing, corrupt or of another format, or on an I/O error.
    pub async fn open(files: &Files, directory: &Path, is_fresh: bool) -> Result<(Self, Vec<Record>), MetadataError> {
        let mut journal = Self::unwritten(directory, 0);
        let Some(bytes) = files.read_file(&journal_path(directory)).await? else {
            if !is_fresh {
                return Err(MetadataError::Corrupt(format!("the metadata journal is missing in {}", directory.display())));
            }
            journal.create(files).await?;
            return Ok((journal, Vec::new()));
        };
        let recovered = recover(&bytes)?;
        journal.end = recovered.end;
        journal.last_sequence = recovered.last_sequence;
        journal.has_commit_marker = recovered.has_commit_marker;
        // After a failed sync, Linux keeps the pages in the cache but marks them clean, so that no later sync writes them. Only
        // the last frame can be in that state, because a failure ends all appends. It is written again, unless it is the base
        // frame, which was durable before the file was renamed.
        if recovered.last_start > 0 {
            let last_frame = &bytes[recovered.last_start as usize..recovered.end as usize];
            files.write(journal.file(files).await?, recovered.last_start, &[SharedSlice::copy_of(last_frame)]).await?;
        }
        journal.make_durable(files, recovered.torn_size).await?;
        Ok((journal, recovered.records))
    }

    /// A journal that ignores any file in the existing `directory`. Its first operation must be `rewrite`, whose frame follows
    /// `last_sequence`.
    #[must_use]
    pub fn unwritten(directory: &Path, last_sequence: u64) -> Self {
        let directory = directory.to_owned();
        Self { directory, file: None, end: 0, reserved_end: 0, last_sequence, has_commit_marker: true, failed: None }
    }

    async fn create(&mut self, files: &Files) -> IoResult<()> {
        files.make_directory(&self.directory).await?;
        files.sync_directory(self.directory.parent().expect("the metadata directory must have a parent")).await?;
        self.rewrite(files, &[]).await
    }

    /// After a process kill, frames and the directory entry may exist only in the page cache, where a power loss would
    /// discard them. Sync everything before any record is returned.
    async fn make_durable(&mut self, files: &Files, torn_size: u64) -> IoResult<()> {
        files.remove_file(&replacement_path(&self.directory)).await?;
        let file = self.file(files).await?;
        if torn_size > 0 {
            files.call(Op::SetSize { file, size: self.end }).await?;
        }
        files.sync(file).await?;
        files.sync_directory(&self.directory).await?;
        self.preallocate(files).await?;
        self.write_commit_marker(files).await
    }

    /// Preallocates space past the end. If the device is full or does not support this, the error is ignored and surfaces
    /// when a write fails.
    async fn preallocate(&mut self, files: &Files) -> IoResult<()> {
        if self.reserved_end >= self.end + PREALLOCATION_SIZE / 2 {
            return Ok(());
        }
        let file = self.file(files).await?;
        if files.call(Op::Allocate { file, position: self.end, size: PREALLOCATION_SIZE }).await.is_ok() {
            self.reserved_end = self.end + PREALLOCATION_SIZE;
        }
        Ok(())
    }

    /// Releases the data directory's reserve file if nothing else gives the next frame room (rule 8).
    async fn make_room(&mut self, files: &Files, size: u64) -> IoResult<()> {
        if self.end + size <= self.reserved_end {
            return Ok(());
        }
        let file = self.file(files).await?;
        if files.call(Op::Allocate { file, position: self.end, size }).await.is_err_and(IoError::is_no_space) {
            let data = self.directory.parent().expect("the metadata directory must have a parent");
            release_reserve(files, &reserve_path(data)).await?;
        }
        Ok(())
    }

    async fn file(&mut self, files: &Files) -> IoResult<FileId> {
        if self.file.is_none() {
            self.file = Some(files.open(&journal_path(&self.directory), OpenMode::Write).await?);
        }
        Ok(self.file.expect("just opened"))
    }

    /// Appends records atomically: after a crash either all or none of them exist. They are durable when this returns.
    ///
    /// # Errors
    /// The records are not acknowledged, and all later appends fail too.
    pub async fn append(&mut self, files: &Files, records: &[Record]) -> IoResult<()> {
        assert!(!records.is_empty(), "an append must have records; an empty frame is a commit marker");
        self.write_frame(files, records).await
    }

    /// Writes a commit marker, which records that the last append is durable. No response waits for it. Call it when appends
    /// pause and before closing the journal.
    ///
    /// # Errors
    /// Acknowledged appends stay durable, but no further append is possible.
    pub async fn write_commit_marker(&mut self, files: &Files) -> IoResult<()> {
        if self.has_commit_marker {
            return Ok(());
        }
        self.write_frame(files, &[]).await
    }

    async fn write_frame(&mut self, files: &Files, records: &[Record]) -> IoResult<()> {
        self.check()?;
        let bytes = frame::encode(self.last_sequence + 1, self.last_sequence, self.end, records);
        // Preallocate before writing, so that the space is still available once the disk fills up.
        let reserved = self.preallocate(files).await;
        self.record_failure(reserved)?;
        let has_room = self.make_room(files, bytes.len() as u64).await;
        self.record_failure(has_room)?;
        let written =
            async { files.write_durably(self.file(files).await?, self.end, &[SharedSlice::copy_of(&bytes)]).await }.await;
        self.record_failure(written)?;
        self.last_sequence += 1;
        self.end += bytes.len() as u64;
        self.has_commit_marker = records.is_empty();
        Ok(())
    }

    /// Replaces the journal's contents with these records (a snapshot). A crash at any point leaves either the old or the
    /// new journal.
    ///
    /// # Errors
    /// If the disk is full or no file descriptors are left, the old journal stays usable. After any other error it is
    /// unknown which of the two is in place.
    pub async fn rewrite(&mut self, files: &Files, records: &[Record]) -> IoResult<()> {
        self.check()?;
        let bytes = frame::encode(self.last_sequence + 1, self.last_sequence, 0, records);
        let replacement = match self.write_replacement(files, &bytes).await {
            Ok(replacement) => replacement,
            Err(error) if error.is_transient() => return Err(error),
            Err(error) => return self.record_failure(Err(error)),
        };
        let replaced = self.replace(files, replacement).await;
        self.record_failure(replaced)?;
        self.last_sequence += 1;
        self.end = bytes.len() as u64;
        self.reserved_end = 0;
        self.has_commit_marker = true;
        let reserved = self.preallocate(files).await;
        self.record_failure(reserved)
    }

    /// Writes the new journal under a temporary name.
    async fn write_replacement(&self, files: &Files, bytes: &[u8]) -> IoResult<Replacement> {
        let from = replacement_path(&self.directory);
        // Remove any file left by a crash. If it were longer than the new one, its tail would remain.
        files.remove_file(&from).await?;
        let written = match files.write_file(&from, bytes).await {
            Ok(()) => self.open_replacement(files).await,
            Err(error) => Err(error),
        };
        if written.as_ref().is_err_and(|error| error.is_transient()) {
            files.remove_file(&from).await?;
        }
        written
    }

    /// Opens everything that is needed after the rename, because the rename cannot be undone.
    async fn open_replacement(&self, files: &Files) -> IoResult<Replacement> {
        let file = files.open(&replacement_path(&self.directory), OpenMode::Write).await?;
        match files.open(&self.directory, OpenMode::Directory).await {
            Ok(directory) => Ok(Replacement { file, directory }),
            Err(error) => {
                files.close(file).await?;
                Err(error)
            }
        }
    }

    async fn replace(&mut self, files: &Files, Replacement { file, directory }: Replacement) -> IoResult<()> {
        let (from, to) = (replacement_path(&self.directory), journal_path(&self.directory));
        self.close(files).await?;
        self.file = Some(file);
        files.call(Op::Rename { from, to }).await?;
        let synced = files.sync(directory).await;
        files.close(directory).await?;
        synced
    }

    /// Size of the file up to the end of the last append.
    #[must_use]
    pub fn size(&self) -> u64 {
        self.end
    }

    /// The sequence of the last frame. It rises with every append, commit marker and rewrite.
    #[must_use]
    pub fn last_sequence(&self) -> u64 {
        self.last_sequence
    }

    #[must_use]
    pub fn directory(&self) -> &Path {
        &self.directory
    }

    /// Closes the file. The next append reopens it.
    pub async fn close(&mut self, files: &Files) -> IoResult<()> {
        match self.file.take() {
            Some(file) => files.close(file).await,
            None => Ok(()),
        }
    }

    /// The I/O error that made the journal fail permanently, if any.
    #[must_use]
    pub fn failure(&self) -> Option<IoError> {
        self.failed
    }

    fn check(&self) -> IoResult<()> {
        self.failed.map_or(Ok(()), Err)
    }

    fn record_failure(&mut self, result: IoResult<()>) -> IoResult<()> {
        self.failed = result.err();
        result
    }
}

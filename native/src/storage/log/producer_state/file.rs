//! The *file of producers*, which holds the state of a partition's idle idempotent producers (durability.md rule 57).
//!
//! The *checkpoint*, the file from which recovery starts, has a *snapshot* of each partition's producer state (`snapshot.rs`). If
//! that listed every producer, each checkpoint would write thousands of unchanged entries again. With this file, a checkpoint
//! costs only what has changed. There are two copies of the checkpoint, written alternately, and recovery may use either.
//!
//! A snapshot refers to a *prefix* of this file, by its size and checksum. It lists only the *unsaved* producers: those that may
//! differ from that prefix. Once enough of them are idle, the partition's next sync *spills* them: it appends their entries as
//! one chunk. When most of the file is outdated, the spill instead writes all producers to a new file, under the other of the two
//! names `producers.a` and `producers.b`. Recovery and truncation read the file with `read_saved`.
//!
//! Say the snapshot refers to the first 4,096 bytes of `producers.a`, and lists 8 idle producers. A spill writes those at
//! position 4,096. The next snapshot refers to 8,192 bytes and lists none. After a crash in between, the old snapshot is still
//! right, because it ignores everything after its prefix.
//!
//! ```text
//!   chunk:   size u32 · entries, as in a snapshot · zeros up to a multiple of 4096 bytes
//! ```
//!
//! Invariants:
//!
//! 1. The entries of the prefix, followed by those of the snapshot, give the state. The last entry of each id counts.
//! 2. A chunk and its file's name are durable before a snapshot refers to them.
//! 3. No byte that either checkpoint copy refers to is written again, so a crash tears only chunks that nothing refers to.
//! 4. The snapshot has the checksum of the prefix. If the file does not match, the state is rebuilt from the log.

use super::ProducerState;
use super::snapshot::{SETTLED_ENTRY_SIZE_MAX, Snapshot};
use crate::io::disk::task::Files;
use crate::io::{AlignedBuffer, IoResult, OpenMode};
use crate::protocol::records::crc32c::crc32c;
use crate::protocol::records::sealed::Fields;
use std::path::{Path, PathBuf};

const PAGE_SIZE: usize = 4096;

/// The prefix of a file that a snapshot refers to.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ProducerFile {
    /// True for `producers.b`, and false for `producers.a`.
    pub(super) is_second: bool,
    pub(super) size: u32,
    pub(super) checksum: u32,
}

impl ProducerFile {
    fn path(self, directory: &Path) -> PathBuf {
        directory.join(if self.is_second { "producers.b" } else { "producers.a" })
    }

    /// The prefix after one more chunk.
    fn with_chunk(self, entries: &[u8]) -> Self {
        let size = self.size + (size_of::<u32>() + entries.len()).next_multiple_of(PAGE_SIZE) as u32;
        Self { size, checksum: crc32c(&self.checksum.to_le_bytes()) ^ crc32c(entries), ..self }
    }

    /// The entries of this prefix, or `None` if `bytes` do not start with it.
    pub(super) fn entries_in(self, bytes: &[u8]) -> Option<Vec<u8>> {
        let (mut found, mut all) = (Self { is_second: self.is_second, ..Self::default() }, Vec::new());
        while found.size < self.size {
            let mut fields = Fields::new(bytes.get(found.size as usize..self.size as usize)?);
            let size = fields.u32().ok()?;
            let entries = fields.bytes(size as usize).ok()?;
            all.extend_from_slice(entries);
            found = found.with_chunk(entries);
        }
        (found == self).then_some(all)
    }
}

/// Reads the entries that a snapshot has in the file of the partition's `directory`. Returns `None` if they are lost or damaged.
///
/// # Errors
/// Any error of the disk other than an unreadable block.
pub async fn read_saved(files: &Files, directory: &Path, snapshot: &[u8]) -> IoResult<Option<Vec<u8>>> {
    let Some(file) = Snapshot::decode(snapshot).ok().and_then(|snapshot| snapshot.file) else { return Ok(Some(Vec::new())) };
    match files.read_file(&file.path(directory)).await {
        Err(error) if error.is_unreadable() => Ok(None),
        bytes => Ok(bytes?.and_then(|bytes| file.entries_in(&bytes))),
    }
}

/// A planned spill: one chunk, and where to write it.
pub struct ProducerSpill {
    /// The prefix that ends with the chunk.
    pub(super) file: ProducerFile,
    /// Where the chunk starts in the file. At 0, the spill begins a new file.
    pub(super) position: u32,
    entries: Vec<u8>,
}

impl ProducerSpill {
    pub(super) fn chunk(&self) -> AlignedBuffer {
        let mut buffer = AlignedBuffer::new(self.size() as usize);
        let bytes = &mut buffer.bytes_mut()[..self.size() as usize];
        bytes.fill(0);
        bytes[..4].copy_from_slice(&(self.entries.len() as u32).to_le_bytes());
        bytes[4..][..self.entries.len()].copy_from_slice(&self.entries);
        buffer
    }

    #[must_use]
    pub fn size(&self) -> u64 {
        u64::from(self.file.size - self.position)
    }

    /// Makes the chunk durable, and the name of a new file too. Returns the new prefix.
    ///
    /// # Errors
    /// Any error of the disk. The spill then counts as not done.
    pub async fn write(&self, files: &Files, directory: &Path) -> IoResult<ProducerFile> {
        let path = self.file.path(directory);
        if self.position == 0 {
            files.remove_file(&path).await?;
        }
        let chunk = [self.chunk().io_slice(0, self.size() as usize)];
        let write = async |file| files.write_durably(file, u64::from(self.position), &chunk).await;
        files.with_file(&path, OpenMode::Write, write).await?;
        if self.position == 0 {
            files.sync_directory(directory).await?;
        }
        Ok(self.file)
    }
}

impl ProducerState {
    /// Whether a spill is possible, and at least `count` unsaved producers are idle. A producer is idle if it has been removed,
    /// or if all its batches are committed and below `offset`.
    ///
    /// `may_start_file` is true if neither checkpoint copy refers to a file other than the current one. Only then may a new file
    /// be written, because it replaces whatever has the other name.
    #[must_use]
    pub fn is_spill_due(&self, count: usize, offset: i64, may_start_file: bool) -> bool {
        // Batches from `history_start` on may still be truncated.
        let below = offset.min(self.history_start);
        let idle =
            self.producers.unsaved().filter(|(_, producer)| producer.is_none_or(|producer| producer.last_offset() < below));
        (self.file.is_some() || may_start_file) && idle.take(count).count() == count
    }

    /// Plans to spill the unsaved producers of the snapshot that was just taken. `may_start_file` is as in `is_spill_due`.
    pub fn plan_spill(&mut self, may_start_file: bool) -> ProducerSpill {
        assert!(self.file.is_some() || may_start_file, "a checkpoint copy may refer to the file that would be replaced");
        // A new file is begun only when the old one is more than twice as large as all current entries. So a rewrite writes at
        // most half as many bytes as it discards, which bounds its amortized cost.
        let size_max = 2 * self.producers.len() * SETTLED_ENTRY_SIZE_MAX + 4 * PAGE_SIZE;
        let (before, entries) = match self.file {
            Some(file) if file.size as usize <= size_max || !may_start_file => (file, self.encode_unsaved()),
            old => (ProducerFile { is_second: old.is_some_and(|old| !old.is_second), ..Default::default() }, self.encode_all()),
        };
        self.producers.begin_spill(self.durable_offset);
        ProducerSpill { file: before.with_chunk(&entries), position: before.size, entries }
    }

    /// Call this once the latest spill is durable.
    pub fn on_spilled(&mut self, file: ProducerFile) {
        self.file = Some(file);
        self.producers.end_spill();
    }
}

//! Writes another replica's batches over damaged ones (durability.md rule 43). Only the bytes that were there before are ever
//! written, so a crash in the middle leaves the segment no worse than it was.
//!
//! In a log that was never compacted, a leader epoch and an offset identify a batch, so any valid copy that continues the log is
//! the right one (`continuation`). Replicas compact independently, so in a compacted log a copy must also resemble what is left
//! of the damaged batch (`recognized_batch`).

use crate::io::disk::task::Files;
use crate::io::{AlignedBuffer, FileId, IoError, IoResult, OpenMode};
use crate::protocol::records::batch::{ATTRIBUTES_AT, BatchHeader, split_batches};
use crate::storage::log::leader_epochs::LeaderEpochs;
use crate::storage::log::verified::BatchStart;
use crate::storage::segments::walk::{SegmentFile, is_batch_valid};
use crate::storage::types::BatchOffsets;
use std::ops::Range;
use std::path::Path;

/// The parts of a batch that identify it: base offset, CRC and contents.
const IDENTIFYING: [Range<usize>; 3] = [0..8, ATTRIBUTES_AT - 4..ATTRIBUTES_AT, ATTRIBUTES_AT..usize::MAX];

pub struct Target {
    pub at: BatchStart,
    pub segment: SegmentFile,
    pub epochs: LeaderEpochs,
    /// Compaction may have given the replicas different batches at this offset.
    pub may_differ: bool,
}

/// Returns the number of bytes that were written and synced.
pub async fn write(files: &Files, path: &Path, target: &Target, copies: &[u8]) -> IoResult<u64> {
    // The store may still hold a deleted file open, and would not see a new one of the same name.
    match files.open(path, OpenMode::Read).await {
        Ok(file) => files.close(file).await?,
        Err(error) if error == IoError::NOT_FOUND || error.is_unreadable() => return Ok(0),
        Err(error) => return Err(error),
    }
    files.with_file(path, OpenMode::Write, async |file| write_to(files, file, target, copies).await).await
}

async fn write_to(files: &Files, file: FileId, target: &Target, copies: &[u8]) -> IoResult<u64> {
    let mut buffer = AlignedBuffer::new(copies.len().max(1));
    let position = target.at.position.0;
    let lost = if target.may_differ {
        let count = files.read(file, position, buffer.io_slice(0, copies.len())).await.unwrap_or(0);
        target.recognized_batch(copies, &buffer.bytes()[..count])
    } else {
        target.continuation(copies)
    };
    if !lost.is_empty() {
        buffer.bytes_mut()[..lost.len()].copy_from_slice(lost);
        match files.write(file, position, &[buffer.io_slice(0, lost.len())]).await {
            // To change part of a block, the kernel has to read it.
            Err(error) if error.is_unreadable() => return Ok(0),
            written => written?,
        }
        files.sync(file).await?;
    }
    Ok(lost.len() as u64)
}

impl Target {
    /// Iterates over the batches copied from another replica, and stops at the first that is invalid or that this log never held.
    fn candidates<'a>(&'a self, copies: &'a [u8]) -> impl Iterator<Item = (BatchHeader, &'a [u8])> {
        let batches =
            split_batches(copies).map_while(|batch| batch.ok().and_then(|bytes| Some((BatchHeader::parse(bytes).ok()?, bytes))));
        batches.take_while(|(header, bytes)| self.has_held(header) && is_batch_valid(bytes, header))
    }

    /// Whether this log held the batch. A leader epoch and an offset identify a batch (rule 15), so the diverged tail of another
    /// replica does not pass.
    fn has_held(&self, header: &BatchHeader) -> bool {
        let is_own_epoch = self.epochs.epoch_of(header.last_offset()) == Some(header.leader_epoch);
        is_own_epoch && header.next() <= self.segment.next
    }

    fn fits(&self, size: usize) -> bool {
        self.at.position + size as u64 <= self.segment.end()
    }

    /// The copies that continue the log without a gap, as their producers wrote them.
    fn continuation<'a>(&self, copies: &'a [u8]) -> &'a [u8] {
        let (mut size, mut offset) = (0, self.at.offset);
        for (header, bytes) in self.candidates(copies) {
            let is_original = header.has_all_records() && !header.attributes.has_delete_horizon();
            if header.base() != offset || !is_original || !self.fits(size + bytes.len()) {
                break;
            }
            (size, offset) = (size + bytes.len(), header.next());
        }
        &copies[..size]
    }

    /// The copy that agrees with the damaged batch in two of its three identifying parts. Any other could bring back a deleted
    /// key or an aborted record, because each replica compacts its log on its own.
    fn recognized_batch<'a>(&'a self, copies: &'a [u8], stored: &[u8]) -> &'a [u8] {
        let is_recognized = |bytes: &[u8]| {
            let parts = IDENTIFYING.iter().map(|part| part.start..part.end.min(bytes.len()));
            parts.filter(|part| stored.get(part.clone()) == Some(&bytes[part.clone()])).count() >= 2
        };
        let mut later =
            self.candidates(copies).filter(|(header, bytes)| header.base() >= self.at.offset && self.fits(bytes.len()));
        later.find(|(_, bytes)| is_recognized(bytes)).map_or(&[], |(_, bytes)| bytes)
    }
}

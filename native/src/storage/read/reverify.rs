//! If some pages of a verified range were evicted, this re-reads and re-verifies only the affected sub-ranges through
//! io_uring, so that the fetch can still use zero-copy instead of copying everything. There is one attempt; if pages are
//! still missing afterwards, the read falls back to `mod.rs`.

use super::zero_copy::ZeroCopyOutcome;
use super::{valid_prefix, FileRead};
use crate::io::disk::task::Files;
use crate::io::{FileId, ReadBuffers};
use crate::storage::log::leader_epochs::LeaderEpochs;
use crate::storage::log::open_files::FileKey;
use crate::storage::log::verified::VerifiedRange;
use crate::storage::{Event, ReadError, Store, TaskResult};

impl Store {
    pub(in crate::storage) fn reverify(&mut self, read: FileRead, key: FileKey, holes: Vec<VerifiedRange>) {
        let Some(file) = self.open_files.lease(key) else { return self.read_file(read) };
        let (files, buffers) = (self.files.clone(), self.read_buffers.clone());
        let epochs = self.live(key.partition).epochs.clone();
        self.tasks.spawn(self.io.as_mut(), async move {
            let mut verified_ranges = Vec::new();
            for hole in holes {
                if !is_range_valid(&files, file, hole, &epochs, &buffers).await {
                    break;
                }
                verified_ranges.push(hole);
            }
            TaskResult::Reverified { key, read, verified_ranges }
        });
    }

    pub(in crate::storage) fn on_reverified(&mut self, key: FileKey, read: FileRead, verified_ranges: &[VerifiedRange]) {
        self.open_files.release(key);
        verified_ranges.iter().for_each(|range| self.verified.mark_verified(key, range.from, range.to));
        self.lease_or_read(read);
    }

    /// Resumes a zero-copy read that waited for verification, falling back to a copying read.
    pub(in crate::storage) fn lease_or_read(&mut self, read: FileRead) {
        let FileRead { partition, request_id, .. } = read;
        if self.partition(partition).is_none() {
            return self.read_failed(&read, ReadError::UnknownPartition);
        }
        match self.try_lease_region(&read) {
            Some(ZeroCopyOutcome::Leased(slice)) => self.events.push(Event::FileRegion { partition, request_id, slice }),
            Some(ZeroCopyOutcome::PartlyEvicted(..)) | None => self.read_file(read),
        }
    }
}

async fn is_range_valid(files: &Files, file: FileId, range: VerifiedRange, epochs: &LeaderEpochs, buffers: &ReadBuffers) -> bool {
    let buffer = buffers.take(range.size());
    match files.read(file, range.from.position, buffer.io_slice(0, range.size())).await {
        Ok(count) if count == range.size() => {
            let found = valid_prefix(&buffer.bytes()[..count], range.from.offset, range.to.offset, epochs);
            found == (count, range.to.offset)
        }
        _ => false,
    }
}

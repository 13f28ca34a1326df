//! Writes the segment that replaces a group of adjacent segments. Nothing is written until the group differs from its first
//! segment, so a segment that a pass does not change costs no write and no disk space.
//!
//! Say a segment of 100 MiB has its first obsolete record at 60 MiB. Up to there, `push` only builds the index. `mark_changed`
//! then copies the first 60 MiB from the old file, and each later batch that is kept is appended to that copy.

use super::CleanError;
use super::input::{Disk, Place};
use crate::io::{AlignedBuffer, FileId, IoError, OpenMode};
use crate::protocol::records::batch::BatchHeader;
use crate::storage::cleaning::{CleaningPlan, PlannedSegment, Replacement};
use crate::storage::log::offset_index::OffsetIndex;

/// An unchanged segment up to this size is always worth copying to merge it with the next.
const SMALL_SIZE: u64 = 1 << 20;

pub struct Group<'a> {
    plan: &'a CleaningPlan,
    first: &'a PlannedSegment,
    last: &'a PlannedSegment,
    input_size: u64,
    index: OffsetIndex,
    /// While this is false, the output is a prefix of `first` and exists only there.
    is_changed: bool,
    file: Option<FileId>,
    buffer: &'a mut AlignedBuffer,
    buffered_size: usize,
    written_size: u64,
    /// The disk space left for this group.
    size_max: u64,
}

impl<'a> Group<'a> {
    pub fn new(plan: &'a CleaningPlan, first: &'a PlannedSegment, buffer: &'a mut AlignedBuffer, size_max: u64) -> Self {
        Self {
            plan,
            first,
            last: first,
            input_size: first.size,
            index: OffsetIndex::new(first.base.0 as i64, plan.index_interval),
            is_changed: false,
            file: None,
            buffer,
            buffered_size: 0,
            written_size: 0,
            size_max,
        }
    }

    fn size(&self) -> u64 {
        self.index.covered_to().into()
    }

    /// Whether the group should continue with `next`. A large unchanged segment is not copied for the sake of a small
    /// neighbor: the small ones merge with each other until they are half its size.
    pub fn wants(&self, next: &PlannedSegment) -> bool {
        let size = self.size() + next.size;
        let is_worthwhile = self.is_changed || self.size() <= SMALL_SIZE.max(2 * next.size);
        self.size() > 0 && is_worthwhile && size <= self.size_max && self.plan.may_merge(self.first, next, size)
    }

    pub async fn extend(&mut self, disk: &mut Disk<'_>, next: &'a PlannedSegment) -> Result<(), CleanError> {
        self.last = next;
        self.input_size += next.size;
        self.mark_changed(disk).await
    }

    /// Whether the pass might lack the disk space to copy `next` after the group's current segment, and so might have to stop
    /// before `next`. It assumes that the current segment loses no record.
    pub fn may_crowd_out(&self, next: &PlannedSegment) -> bool {
        self.size() + self.last.size + next.size > self.size_max
    }

    /// Must be called before a batch is left out or pushed in a new form.
    pub async fn mark_changed(&mut self, disk: &mut Disk<'_>) -> Result<(), CleanError> {
        if std::mem::replace(&mut self.is_changed, true) || self.size() == 0 {
            return Ok(());
        }
        let source = disk.open(&self.first.path, OpenMode::Read).await?;
        while self.written_size + (self.buffered_size as u64) < self.size() {
            self.flush(disk).await?;
            let wanted = (self.size() - self.written_size).min(self.buffer.size() as u64) as usize;
            self.buffered_size = disk.read(source, self.written_size, self.buffer, wanted).await?;
            if self.buffered_size < wanted {
                return Err(IoError::UNEXPECTED_END.into());
            }
        }
        disk.close(source).await
    }

    pub async fn push(&mut self, disk: &mut Disk<'_>, mut batch: &[u8], place: Place<'_>) -> Result<(), CleanError> {
        let header = BatchHeader::parse(batch).expect("the batch was validated or rebuilt");
        if !self.index.fits(&header) {
            return Err(place.uncleanable("its offset or position does not fit in a segment's index"));
        }
        self.index.add_batch(&header, self.index.covered_to());
        while self.is_changed && !batch.is_empty() {
            if self.buffered_size == self.buffer.size() {
                self.flush(disk).await?;
            }
            let part = batch.split_off(..batch.len().min(self.buffer.size() - self.buffered_size)).expect("within the batch");
            self.buffer.bytes_mut()[self.buffered_size..][..part.len()].copy_from_slice(part);
            self.buffered_size += part.len();
        }
        Ok(())
    }

    async fn flush(&mut self, disk: &mut Disk<'_>) -> Result<(), CleanError> {
        let size = std::mem::take(&mut self.buffered_size);
        if size == 0 {
            return Ok(());
        }
        if self.written_size + size as u64 > self.size_max {
            return Err(CleanError::NoSpace);
        }
        let file = match self.file {
            Some(file) => file,
            None => *self.file.insert(disk.open(&self.plan.log_path(self.first.base), OpenMode::CreateNew).await?),
        };
        disk.write(file, self.written_size, self.buffer.io_slice(0, size)).await?;
        self.written_size += size as u64;
        Ok(())
    }

    /// Syncs the new segment, but not its directory entry. Returns `None` if the group is one unchanged segment.
    pub async fn finish(mut self, disk: &mut Disk<'_>) -> Result<Option<Replacement>, CleanError> {
        if !self.is_changed {
            return Ok(None);
        }
        self.flush(disk).await?;
        if let Some(file) = self.file {
            disk.files.sync(file).await?;
            disk.close(file).await?;
            self.write_index(disk).await?;
        }
        disk.stats.replaced_size += self.input_size;
        let max_timestamp = self.index.max_timestamp();
        Ok(Some(Replacement { base: self.first.base, next: self.last.next, size: self.size(), max_timestamp }))
    }

    /// The index needs no sync, because the store rebuilds one that is missing or damaged.
    async fn write_index(&mut self, disk: &mut Disk<'_>) -> Result<(), CleanError> {
        let file = disk.open(&self.plan.index_path(self.first.base), OpenMode::CreateNew).await?;
        let mut position = 0;
        for part in self.index.encode_unsaved().chunks(self.buffer.size()) {
            self.buffer.bytes_mut()[..part.len()].copy_from_slice(part);
            disk.write(file, position, self.buffer.io_slice(0, part.len())).await?;
            position += part.len() as u64;
        }
        disk.close(file).await
    }
}

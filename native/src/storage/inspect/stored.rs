//! Reads and verifies every batch in a partition's segment files.

use super::{Finding, InspectedBatch};
use crate::io::disk::task::Files;
use crate::io::{FileId, OpenMode};
use crate::protocol::records::batch::{BatchHeader, HEADER_SIZE};
use crate::storage::ReadError;
use crate::storage::log::partition::Partition;
use crate::storage::log::segment::{DataPaths, Segment, SegmentName};
use crate::storage::segments::walk::{Chunk, is_batch_valid, parse_ordered_header};
use crate::storage::types::{BatchOffsets, FilePosition, Offset, PartitionId};

/// The partition state that the scan needs.
pub(super) struct StoredLog {
    pub id: PartitionId,
    pub log_start: Offset,
    pub segments: Vec<Segment>,
}

#[derive(Default)]
pub(super) struct Batches {
    pub batches: Vec<InspectedBatch>,
    pub findings: Vec<Finding>,
}

impl StoredLog {
    /// Selects the partition's non-empty segments, or just the segment `only`.
    pub fn of(partition: &Partition, only: Option<SegmentName>) -> Self {
        let wanted = |segment: &&Segment| segment.size > 0 && only.is_none_or(|name| name == segment.name());
        let segments = partition.segments().iter().filter(wanted).copied().collect();
        Self { id: partition.id(), log_start: partition.log_start(), segments }
    }

    pub async fn read(&self, files: &Files, paths: &DataPaths) -> Result<Batches, ReadError> {
        let mut found = Batches::default();
        for segment in &self.segments {
            let read = async |file| self.read_segment(files, file, segment, &mut found).await;
            files.with_file(&paths.log(&self.id, segment.name()), OpenMode::Read, read).await?;
        }
        Ok(found)
    }

    async fn read_segment(&self, files: &Files, file: FileId, segment: &Segment, found: &mut Batches) -> Result<(), ReadError> {
        let mut chunk = Chunk::new(file, segment.size);
        let mut position = FilePosition::START;
        let mut offset = segment.base;
        while position < segment.end() {
            let damaged = Finding::CorruptBatch { partition: self.id, segment: segment.base, position, offset };
            let parsed = chunk.bytes(files, position, HEADER_SIZE).await?.and_then(|bytes| parse_ordered_header(bytes, offset));
            let Some(header) = parsed.filter(|header| position + u64::from(header.size) <= segment.end()) else {
                // Without a valid header, the position of the next batch is unknown.
                found.findings.push(damaged);
                return Ok(());
            };
            let size = header.size as usize;
            let is_valid = chunk.bytes(files, position, size).await?.is_some_and(|bytes| is_batch_valid(&bytes[..size], &header));
            // Batches below the log start are never read, so they are not reported.
            if header.next() > self.log_start {
                match is_valid {
                    true => found.batches.push(self.describe(&header, segment, position)),
                    false => found.findings.push(damaged),
                }
            }
            position += u64::from(header.size);
            offset = header.next();
        }
        Ok(())
    }

    fn describe(&self, header: &BatchHeader, segment: &Segment, position: FilePosition) -> InspectedBatch {
        InspectedBatch {
            partition: self.id,
            base: header.base(),
            last: Offset(header.last_offset() as u64),
            leader_epoch: header.leader_epoch,
            crc: header.crc,
            segment: segment.base,
            generation: segment.generation,
            position,
            size: header.size,
            is_control: header.attributes.is_control(),
        }
    }
}

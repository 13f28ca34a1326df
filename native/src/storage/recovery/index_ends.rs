//! Determines during recovery how much of each partition's last segment is covered by the index file from the previous run.
//!
//! A crash can lose the end of a segment and keep its index. New batches would then reuse positions that the index still
//! describes. So `replay.rs` deletes an index that reaches beyond its recovered segment.

use crate::io::disk::task::Files;
use crate::io::{AlignedBuffer, FileId, IoResult, Op, OpenMode};
use crate::storage::log::offset_index::{CHUNK_SIZE, indexed_end};
use crate::storage::types::{FilePosition, Offset, PartitionId};
use std::collections::HashMap;
use std::path::PathBuf;

/// Number of index files read concurrently.
const GROUP_MAX: usize = 64;

pub(super) struct IndexFile {
    pub partition: PartitionId,
    /// The base offset of the index's segment.
    pub base: Offset,
    pub path: PathBuf,
    pub size: u64,
}

pub(super) struct IndexEnd {
    pub base: Offset,
    /// The position up to which the file indexes the segment. `None` if that cannot be determined, which makes the index
    /// unusable.
    pub indexed_end: Option<FilePosition>,
}

/// Reads the last chunk of each index file. An unreadable file does not fail startup, because an index can be rebuilt from
/// its segment.
pub(super) async fn index_ends(files: &Files, found: Vec<IndexFile>) -> HashMap<PartitionId, IndexEnd> {
    let mut ends = HashMap::with_capacity(found.len());
    for group in found.chunks(GROUP_MAX) {
        let opens = group.iter().map(|index| Op::Open { path: index.path.clone(), mode: OpenMode::Read }).collect();
        let opened = files.all(opens).await;
        let chunks: Vec<AlignedBuffer> = group.iter().map(|_| AlignedBuffer::new(CHUNK_SIZE)).collect();
        let known = || opened.iter().enumerate().filter_map(|(at, id)| Some((at, FileId(*id.as_ref().ok()? as u32))));
        let reads = known().map(|(at, file)| {
            let position = group[at].size.saturating_sub(CHUNK_SIZE as u64);
            Op::Read { file, position, target: chunks[at].io_slice(0, CHUNK_SIZE) }
        });
        let counts = files.all(reads.collect()).await;
        files.all(known().map(|(_, file)| Op::Close { file }).collect()).await;
        ends.extend(group.iter().map(|index| (index.partition, IndexEnd { base: index.base, indexed_end: None })));
        for ((at, _), count) in known().zip(counts) {
            let end = ends.get_mut(&group[at].partition).expect("the entry was just inserted");
            end.indexed_end = indexed_end_in(&chunks[at], count);
        }
    }
    ends
}

fn indexed_end_in(chunk: &AlignedBuffer, count: IoResult<u64>) -> Option<FilePosition> {
    let count = count.ok()? as usize;
    indexed_end(&chunk.bytes()[..count]).ok().map(|end| FilePosition(u64::from(end)))
}

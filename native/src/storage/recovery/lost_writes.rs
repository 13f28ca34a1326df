//! Lets a node of a cluster start although a write in the middle of its journal is damaged (durability.md rule 50).
//!
//! Say write 41 is unreadable, and writes 42 and 43 are intact. Replay ends after write 40, although all three may have been
//! acknowledged. Each replica is left with a prefix of its log, as after a power cut that tore write 41, and copies the rest from
//! its leader. In case the leader lacks them, the later batches that can still be found are first saved in `dropped/`. A
//! partition is quarantined instead if no other node can restore it, or if the lost writes did more than append to it or advance
//! its log start.

use super::{OpenError, Recovery};
use crate::storage::dropped::{DroppedFile, Source};
use crate::storage::journal::entry::{Entry, EntryKind};
use crate::storage::types::PartitionId;
use std::collections::BTreeMap;
use std::path::PathBuf;

pub(super) struct LostWrites {
    pub journal: PathBuf,
    /// Every partition that may have had entries in the lost writes. Each has those that can still be read, in order, with the
    /// position of their write.
    pub entries: BTreeMap<PartitionId, Vec<(u64, Entry)>>,
}

impl Recovery<'_> {
    /// Call this after all journals are replayed, and before segments are cut to their recovered sizes.
    pub(super) fn keep_lost_batches(&mut self, lost: LostWrites) -> Result<(), OpenError> {
        for (id, mut entries) in lost.entries {
            let Some(replay) = self.replays.get(&id).filter(|_| !self.damaged.contains(&id)) else { continue };
            entries.retain(|(_, entry)| !replay.contains(entry));
            // After a truncation, for example, the segments no longer hold the prefix that replay has found.
            let only_appends = entries.iter().all(|(_, entry)| matches!(entry.kind, EntryKind::Batch | EntryKind::LogStart));
            if !only_appends || !self.restorable.contains(&id) {
                self.damaged.insert(id);
                continue;
            }
            entries.retain(|(_, entry)| entry.kind == EntryKind::Batch);
            // A batch may be in the segments, in the journal, or in both.
            let mut sources = replay.excess(&self.paths);
            let inline = entries.iter().filter(|(_, entry)| !entry.is_direct_append).map(|(write, entry)| {
                let position = write + u64::from(entry.payload_position);
                position..position + u64::from(entry.size)
            });
            sources.push(Source { path: lost.journal.clone(), ranges: inline.collect() });
            sources.retain(|source| !source.ranges.is_empty());
            if sources.is_empty() {
                continue;
            }
            let last = entries.last().map(|(_, entry)| entry);
            let (leader_epoch, end) = (last.map_or(0, |last| last.leader_epoch), last.map(|last| last.value));
            let dropped = DroppedFile { id, cause: "journal", leader_epoch, first: replay.cursor.offset, end, sources };
            let paths = self.paths.clone();
            self.run_task("keep the records of a damaged journal", |files| async move { dropped.write(&files, &paths).await })?;
        }
        Ok(())
    }
}

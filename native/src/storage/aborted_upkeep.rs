//! Maintains a partition's files of aborted transactions, as part of a checkpoint (`checkpointer.rs`).
//!
//! A `read_committed` consumer needs the list of aborted transactions, which can grow without bound. So a checkpoint *spills* the
//! entries that can no longer be truncated from memory to a file, and deletes the files whose entries are no longer needed. A
//! partition has one such task at a time, and it deletes before it writes, so a file name is free before it is used again.

use super::environment::Environment;
use super::log::transactions::aborted_file::{AbortedFile, Spill, file_name};
use super::types::Offset;
use crate::io::IoResult;
use crate::io::disk::task::Files;
use crate::storage::log::partition::Partition;
use std::path::PathBuf;

pub struct AbortedUpkeep {
    directory: PathBuf,
    obsolete: Vec<Offset>,
    spill: Option<Spill>,
}

impl AbortedUpkeep {
    /// Plans the work for the partition's next sync, if there is any. Call it before `LocalLog::begin_sync`.
    pub fn plan(env: &Environment, state: &mut Partition) -> Option<Self> {
        let obsolete = state.log_mut().take_obsolete_aborted_files();
        // The log below this offset is committed and about to be synced.
        let settled = state.positions().syncable().offset.min(state.high_watermark());
        let spill = state.producers().transactions.aborted.plan_spill(settled, env.config.aborted_spill);
        (!obsolete.is_empty() || spill.is_some()).then(|| Self { directory: env.paths.partition(&state.id()), obsolete, spill })
    }

    /// Returns the summary of the file that was spilled to. Without space or file descriptors, the entries stay in memory.
    pub async fn run(self, files: &Files) -> IoResult<Option<AbortedFile>> {
        match self.change_files(files).await {
            Ok(()) => Ok(self.spill.map(|spill| spill.file)),
            Err(error) if error.is_transient() => Ok(None),
            Err(error) => Err(error),
        }
    }

    async fn change_files(&self, files: &Files) -> IoResult<()> {
        for base in &self.obsolete {
            files.remove_file(&self.directory.join(file_name(*base))).await?;
        }
        match &self.spill {
            Some(spill) => spill.write(files, &self.directory).await,
            None => Ok(()),
        }
    }
}

//! Opens a data directory with the production code and lists the batches that readers see.

use crate::io::{Io, IoChoice, open_io};
use crate::protocol::records::batch::{BatchHeader, BatchRules, split_batches, validate};
use crate::storage::OpenError;
use crate::storage::inspect::{VerifyOutcome, inspect};
use crate::storage::log::segment::DataPaths;
use crate::storage::topics::{Topics, is_fresh};
use crate::storage::types::BatchOffsets;
use crate::testing::sim::audit::read_at;
use crate::testing::sim::harness::{Harness, RunningShard, handles, small_config};
use std::collections::BTreeMap;
use std::path::Path;

/// A batch as a reader sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SeenBatch {
    pub base: u64,
    pub last: u64,
    pub crc: u32,
    pub leader_epoch: i32,
}

/// Batches by topic name and partition, in read order. Empty partitions are omitted.
pub type SeenBatches = BTreeMap<(String, u32), Vec<SeenBatch>>;

fn io_of(choice: IoChoice) -> Box<dyn Io> {
    open_io(choice).unwrap_or_else(|why| panic!("no I/O backend is available on this machine: {why}")).io
}

/// Returns the batches that recovery would keep according to `log dump`, without modifying anything.
///
/// # Errors
/// `log verify` would report the directory as corrupt, or it cannot be read.
pub fn inspect_batches(choice: IoChoice, data: &Path) -> Result<SeenBatches, String> {
    let mut io = io_of(choice);
    let inspection = inspect(io.as_mut(), data).map_err(|error| format!("the inspection failed: {error:?}"))?;
    if inspection.outcome() == VerifyOutcome::Corrupt {
        return Err(format!("the inspection found corruption: {:?}", inspection.findings));
    }
    let mut seen = SeenBatches::new();
    for batch in inspection.batches() {
        let id = batch.partition;
        let name = inspection.name_of(&id.topic).ok_or_else(|| format!("{id:?} belongs to a topic with no name"))?;
        let (base, last, crc, leader_epoch) = (batch.base, batch.last, batch.crc, batch.leader_epoch);
        seen.entry((name.to_owned(), id.index)).or_default().push(SeenBatch { base: base.0, last: last.0, crc, leader_epoch });
    }
    Ok(seen)
}

/// Recovers the directory and reads every batch. The store is not closed afterwards, as if it had been killed.
///
/// # Errors
/// Recovery fails, a read fails, or a read returns an invalid batch.
pub fn recover_batches(choice: IoChoice, data: &Path, run_number: u64) -> Result<SeenBatches, String> {
    let mut harness = Harness::on_real_files(Box::new(move || io_of(choice)), data.to_owned(), small_config());
    // The harness derives the incarnation's nonce from this value, so it must differ for every open.
    harness.run_count = run_number;
    let topics =
        open_topics(io_of(choice).as_mut(), data).map_err(|error| format!("cannot open the topic catalog: {error:?}"))?;
    harness.catalog = topics.catalog();
    let mut shard = harness.open().map_err(|error| format!("recovery failed: {error:?}"))?;
    if !shard.report.damaged.is_empty() || !shard.report.quarantined.is_empty() {
        return Err(format!("recovery found damage: {:?}", shard.report));
    }
    let mut seen = SeenBatches::new();
    for (id, handle) in handles(&shard) {
        let name = topics.name_of(&id.topic).ok_or_else(|| format!("{id:?} belongs to a topic with no name"))?;
        let batches = read_partition(&harness, &mut shard, handle).map_err(|error| format!("{name} {}: {error}", id.index))?;
        if !batches.is_empty() {
            seen.insert((name.to_owned(), id.index), batches);
        }
    }
    Ok(seen)
}

/// Reads the topic catalog under the data directory lock, as a broker does at startup.
///
/// # Errors
/// Same as `Topics::open`.
pub fn open_topics(io: &mut dyn Io, data: &Path) -> Result<Topics, OpenError> {
    let lock = DataPaths::new(data).lock();
    io.lock(&lock).map_err(|error| OpenError::Io { what: "lock the data directory".into(), error })?;
    let fresh = is_fresh(io, data)?;
    Topics::open(io, data, fresh, None)
}

fn read_partition(harness: &Harness, shard: &mut RunningShard, handle: u32) -> Result<Vec<SeenBatch>, String> {
    let state = shard.store.partition(handle).ok_or("no such partition")?;
    let (mut offset, end) = (state.log_start(), state.local_durable_offset());
    let mut seen = Vec::new();
    while offset < end {
        let bytes = read_at(harness, shard, handle, offset.0)?;
        let before = offset;
        for batch in split_batches(&bytes) {
            let batch = batch.map_err(|error| format!("at offset {offset}: {error:?}"))?;
            let header = validate(batch, &BatchRules::replica()).map_err(|error| format!("at offset {offset}: {error:?}"))?;
            offset = header.next();
            seen.push(seen_batch(&header));
        }
        if offset == before {
            return Err(format!("empty read at offset {offset}, below the end offset {end}"));
        }
    }
    Ok(seen)
}

fn seen_batch(header: &BatchHeader) -> SeenBatch {
    SeenBatch {
        base: header.base_offset as u64,
        last: header.next_offset() as u64 - 1,
        crc: header.crc,
        leader_epoch: header.leader_epoch,
    }
}

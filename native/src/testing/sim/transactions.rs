//! Turns some of the workload's batches into transactional batches and markers. They are written as by a coordinator, so they
//! need no sequence numbers and can go to partitions that are truncated.

use crate::io::disk::sim::Random;
use crate::protocol::records::batch::{Attributes, BatchHeader};
use crate::protocol::records::build::{BatchBuilder, NewRecord};
use crate::storage::Store;
use crate::storage::log::partition::AppendOrigin;

const PRODUCER_IDS: (u64, u64) = (100, 102);

/// Returns a marker, a transactional version of the batch that `builder` has begun, or `None` to leave that batch as it is.
pub fn transactional(random: &mut Random, content: u64, builder: &BatchBuilder) -> Option<BatchBuilder> {
    let producer_id = random.between(PRODUCER_IDS.0, PRODUCER_IDS.1) as i64;
    match random.below(10) {
        0 => None,
        1..=5 => Some(builder.clone().producer(producer_id, 0, 0).attributes(Attributes::TRANSACTIONAL)),
        kind => {
            // The content id fits in the value's version field, which readers ignore, and leaves the coordinator epoch 0.
            let (key, value) = ([0, 0, 0, u8::from(kind == 6)], u64::from(u16::try_from(content).ok()?).to_le_bytes());
            let marker =
                BatchBuilder::new().producer(producer_id, 0, -1).attributes(Attributes::TRANSACTIONAL | Attributes::CONTROL);
            Some(marker.record(&NewRecord { key: Some(&key), value: Some(&value), ..NewRecord::default() }))
        }
    }
}

/// Verifies the batch's transaction, if it has one. Returns the origin to append it with, and the ring slot's flags for that.
pub fn prepare(store: &mut Store, handle: u32, batch: &[u8]) -> (AppendOrigin, u32) {
    let header = BatchHeader::parse(batch).expect("a whole batch");
    if !header.attributes.is_transactional() {
        return (AppendOrigin::Leader, 0);
    }
    let producer = (header.producer_id, header.producer_epoch);
    if let Ok(Some(guard)) = store.begin_verification(handle, producer, -1) {
        store.confirm_verification(handle, producer, guard, 0);
    }
    (AppendOrigin::Coordinator, 1)
}

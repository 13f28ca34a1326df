//! A transactional producer together with its coordinator, for one partition, in transaction version 2. Its requests may
//! arrive long after their transaction has ended. It commits only if every batch was acknowledged, and otherwise aborts.

use super::plan::pick;
use super::world::World;
use crate::io::AlignedBuffer;
use crate::protocol::records::batch::{Attributes, BatchHeader};
use crate::protocol::records::build::BatchBuilder;
use crate::protocol::records::marker::Marker;
use crate::storage::log::partition::AppendOrigin;
use crate::storage::replica::NodeId;
use crate::storage::types::{Offset, RequestId};
use crate::storage::AppendError;
use crate::testing::compacted::with_keyed_records;

/// From this seed on, every other seed has transactors. The lower seeds keep the runs that regression tests rely on.
pub const TRANSACTIONS_FROM: u64 = 200;
const FIRST_PRODUCER_ID: i64 = 1 << 40;

/// A request on its way to a node.
struct Request {
    arrival_ms: u64,
    node: NodeId,
    id: RequestId,
    guard: Option<u64>,
    batch: Vec<u8>,
}

#[derive(Default)]
pub struct Transactor {
    pub partition: usize,
    pub producer_id: i64,
    /// Whether each transaction commits, indexed by its producer epoch. The last one may still lack its marker.
    pub outcomes: Vec<bool>,
    producer_epoch: i16,
    /// Number of batches of the current transaction that have been acknowledged.
    sequence: i32,
    /// Number of transactions still to run.
    pub transactions_left: u32,
    in_transit: Vec<Request>,
    awaited: Option<RequestId>,
    /// When to send the next request, or to give up on the awaited one.
    next_ms: u64,
}

impl Transactor {
    /// Two transactors share each partition.
    pub fn new(index: usize) -> Self {
        Self { partition: index / 2, producer_id: FIRST_PRODUCER_ID + index as i64, ..Self::default() }
    }

    pub fn due_ms(&self) -> u64 {
        let next_ms = (self.transactions_left > 0).then_some(self.next_ms);
        self.in_transit.iter().map(|request| request.arrival_ms).chain(next_ms).min().unwrap_or(u64::MAX)
    }

    fn outcome(&self) -> Option<bool> {
        self.outcomes.get(self.producer_epoch as usize).copied()
    }

    pub fn run(&mut self, world: &mut World) {
        let now_ms = world.now_ms;
        if self.transactions_left > 0 && self.next_ms <= now_ms {
            self.send(world);
        }
        for request in self.in_transit.extract_if(.., |request| request.arrival_ms <= now_ms) {
            request.deliver(world, self.partition);
        }
    }

    fn send(&mut self, world: &mut World) {
        let has_failed = self.awaited.take().is_some();
        if self.outcome().is_none() && (has_failed || self.sequence > 0) && world.random.coin() {
            // After a failure the batch is resent, or the transaction is aborted.
            self.outcomes.push(!has_failed && world.random.coin());
            world.models[self.partition].undecided.remove(&self.producer_id);
        }
        let (now_ms, id, producer) = (world.now_ms, RequestId(world.next_number()), (self.producer_id, self.producer_epoch));
        (self.awaited, self.next_ms) = (Some(id), now_ms + pick(&mut world.random, &[20, 100, 400]));
        let Some(node) = world.find_leader(self.partition) else { return };
        let (guard, batch) = if let Some(is_commit) = self.outcome() {
            (None, Marker { is_commit, coordinator_epoch: 0 }.encode(producer.0, producer.1 + 1, 0))
        } else {
            let Some((store, handle)) = world.node(node).store_for(self.partition, now_ms) else { return };
            let Ok(guard) = store.begin_verification(handle, producer, self.sequence) else { return };
            let builder = BatchBuilder::new().producer(producer.0, producer.1, self.sequence);
            let builder = builder.attributes(Attributes::TRANSACTIONAL);
            let seed = ((producer.0 << 20) + (i64::from(producer.1) << 8) + i64::from(self.sequence)) as u64;
            (
                guard,
                if world.plan.is_compacted { with_keyed_records(builder, seed, 1, 40) } else { builder.value(&[0; 40]) }.finish(),
            )
        };
        let arrival_ms = now_ms + pick(&mut world.random, &[0, 0, 0, 0, 0, 1, 3, 30, 150, 500]);
        self.in_transit.push(Request { arrival_ms, node, id, guard, batch });
    }

    /// Takes the response to any append. The result is the batch's base offset.
    pub fn on_response(&mut self, world: &mut World, id: RequestId, result: &Result<Offset, AppendError>) -> Result<(), String> {
        if self.awaited != Some(id) {
            return Ok(());
        }
        match (result, self.outcome()) {
            (Err(error @ (AppendError::LateMarker { .. } | AppendError::StaleProducerEpoch { .. })), _) => {
                return Err(format!("a transactor that did nothing wrong got {error:?}"))
            }
            (Err(_), _) => return Ok(()),
            (Ok(base), None) => {
                self.sequence += 1;
                world.models[self.partition].undecided.entry(self.producer_id).or_insert(*base);
            }
            (Ok(_), Some(is_commit)) => {
                world.stats.add(if is_commit { "committed transactions" } else { "aborted transactions" }, 1);
                (self.producer_epoch, self.sequence) = (self.producer_epoch + 1, 0);
                self.transactions_left -= 1;
            }
        }
        (self.awaited, self.next_ms) = (None, world.now_ms + world.random.below(10));
        Ok(())
    }
}

impl Request {
    fn deliver(self, world: &mut World, partition: usize) {
        let now_ms = world.now_ms;
        let Some((store, handle)) = world.node(self.node).store_for(partition, now_ms) else { return };
        let header = BatchHeader::parse(&self.batch).expect("a whole batch");
        // The batch is offered even if the guard is void, because the store must not rely on its caller.
        if let Some(guard) = self.guard {
            store.confirm_verification(handle, (header.producer_id, header.producer_epoch), guard, 0);
        }
        let mut buffer = AlignedBuffer::new(self.batch.len());
        buffer.bytes_mut()[..self.batch.len()].copy_from_slice(&self.batch);
        let origin = if header.attributes.is_control() { AppendOrigin::StrictMarker } else { AppendOrigin::Leader };
        store.append(handle, self.id, buffer.io_slice(0, self.batch.len()), origin);
    }
}

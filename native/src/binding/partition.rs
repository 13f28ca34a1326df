//! Partitions and partition operations as JavaScript sees them.

use super::data_directory::{BindingTopicConfig, durability, durability_name, log_config, partition_id};
use super::event_abi::exact;
use super::failure::BindingFailure;
use crate::storage::log::config::LogConfig;
use crate::storage::types::{Offset, PartitionId};
use crate::storage::{PartitionOp, Store};
use napi_derive::napi;

#[napi(object, js_name = "NewPartition")]
pub struct BindingNewPartition {
    /// The topic id as 32 hexadecimal digits.
    pub topic: String,
    pub index: u32,
    pub config: BindingTopicConfig,
}

#[napi(object, js_name = "PartitionState")]
pub struct BindingPartition {
    pub handle: u32,
    pub topic: String,
    pub index: u32,
    /// The largest leader epoch that has been assigned to the partition in this run or has written to it, or -1 if none.
    pub leader_epoch: i32,
    /// The leader epoch of the last batch, or -1 if there is none.
    pub last_batch_epoch: i32,
    pub log_start: f64,
    pub end: f64,
    /// Everything below this offset meets the topic's durability on this node.
    pub local_durable_offset: f64,
    /// Everything below this offset has been written to the segment files.
    pub written_offset: f64,
    #[napi(ts_type = "'fsync' | 'buffered'")]
    pub durability: String,
    pub is_damaged: bool,
    /// Recovery found bytes of the log missing, so `end` may include records that this replica does not have.
    pub had_holes: bool,
    /// Total size of the segments, in bytes.
    pub size: f64,
    pub segments_count: u32,
    /// It rises whenever compaction swaps segments.
    pub generation: f64,
}

/// The end offset of a leader epoch. `leader_epoch` is the largest known epoch that does not exceed the requested one.
#[napi(object, js_name = "EpochEnd")]
pub struct BindingEpochEnd {
    pub leader_epoch: i32,
    pub end: f64,
}

pub fn describe(store: &Store, handle: u32) -> Option<BindingPartition> {
    let partition = store.partition(handle)?;
    Some(BindingPartition {
        handle,
        topic: partition.id().topic.to_string(),
        index: partition.id().index,
        leader_epoch: partition.leader_epoch_used(),
        last_batch_epoch: partition.epochs().latest().map_or(-1, |latest| latest.leader_epoch),
        log_start: exact(partition.log_start().0),
        end: exact(partition.end().0),
        local_durable_offset: exact(partition.local_durable_offset().0),
        written_offset: exact(partition.positions().written().offset.0),
        durability: durability_name(partition.config().durability).to_owned(),
        is_damaged: partition.lifecycle().is_quarantined(),
        had_holes: !partition.damage().segments_with_holes.is_empty(),
        size: exact(partition.segments().size()),
        segments_count: partition.segments().len() as u32,
        generation: exact(partition.generation().0),
    })
}

pub fn new_partition(wanted: &BindingNewPartition) -> Result<(PartitionId, LogConfig), BindingFailure> {
    Ok((partition_id(&wanted.topic, wanted.index)?, log_config(&wanted.config, LogConfig::default())?))
}

pub fn parse_operation(name: &str, to: Offset) -> Result<PartitionOp, BindingFailure> {
    match name {
        "truncate" => Ok(PartitionOp::Truncate { to }),
        "log-start" => Ok(PartitionOp::LogStart { to }),
        "reset" => Ok(PartitionOp::Reset { to }),
        "delete" => Ok(PartitionOp::Delete),
        "release" => Ok(PartitionOp::Release),
        _ => durability(name)
            .map(PartitionOp::Durability)
            .map_err(|_| BindingFailure::wrong_setting(format!("unknown partition operation {name}"))),
    }
}

//! The records of the metadata log that recovery reads. Their layouts are fixed, and the log's other kinds are protobuf messages.
//! ts/cluster/metadata/records/catalog.ts writes them, and both sides are tested against test/fixtures/metadata-records.txt.
//!
//! ```text
//! 1 created     id 16 · partitions u32 · config · name u32 + UTF-8
//! 2 grown       id 16 · partitions u32
//! 3 configured  id 16 · config
//! 4 deleted     id 16
//! config: batch size max u32 · segment size max u64 · segment age max ms u64 · index interval u32 · flags u8 ·
//!         durability u8 · retention ms u64 · retention size u64 (for both, all ones means no limit)
//! flags:  1 LogAppendTime · 2 records are not validated
//! ```

use super::Topic;
use crate::storage::journal::metadata::Record;
use crate::storage::log::config::LogConfig;
use crate::storage::types::fields::FieldReader;
use crate::storage::types::{Durability, TopicId};
use std::collections::{BTreeMap, HashSet};

pub(crate) const CREATED: u16 = 1;
pub(crate) const GROWN: u16 = 2;
pub(crate) const CONFIGURED: u16 = 3;
pub(crate) const DELETED: u16 = 4;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TopicRecord {
    Created { id: TopicId, name: String, partitions_count: u32, config: LogConfig },
    Grown { id: TopicId, partitions_count: u32 },
    Configured { id: TopicId, config: LogConfig },
    Deleted { id: TopicId },
}

impl TopicRecord {
    /// Decodes a topic record. Returns `None` for other record kinds, which recovery does not read.
    ///
    /// # Errors
    /// Fails if the record is malformed.
    pub fn decode(record: &Record) -> Result<Option<Self>, String> {
        if !(CREATED..=DELETED).contains(&record.kind) {
            return Ok(None);
        }
        let mut fields = FieldReader::new(&record.bytes);
        let decoded = Self::decode_fields(record.kind, &mut fields).filter(|_| fields.left() == 0);
        decoded.map(Some).ok_or_else(|| format!("the topic catalog has a malformed record of kind {}", record.kind))
    }

    fn decode_fields(kind: u16, fields: &mut FieldReader<'_>) -> Option<Self> {
        let id = TopicId(fields.array()?);
        match kind {
            CREATED => {
                let partitions_count = fields.u32()?;
                let config = decode_config(fields)?;
                let name = std::str::from_utf8(fields.sized()?).ok()?.to_owned();
                Some(Self::Created { id, name, partitions_count, config })
            }
            GROWN => Some(Self::Grown { id, partitions_count: fields.u32()? }),
            CONFIGURED => Some(Self::Configured { id, config: decode_config(fields)? }),
            DELETED => Some(Self::Deleted { id }),
            _ => None,
        }
    }

    /// # Errors
    /// Fails if the record contradicts earlier records.
    pub(super) fn apply(&self, table: &mut TopicTable) -> Result<(), String> {
        match self {
            Self::Created { id, name, partitions_count, config } => {
                if table.by_id.contains_key(id) || !table.names.insert(name.clone()) {
                    return Err(format!("the topic catalog creates topic {name} ({id}) twice"));
                }
                let topic = Topic {
                    id: *id,
                    name: name.clone(),
                    partitions_count: *partitions_count,
                    config: *config,
                    is_deleted: false,
                };
                table.by_id.insert(*id, topic);
                Ok(())
            }
            Self::Grown { id, partitions_count } => {
                let topic = table.live(id)?;
                topic.partitions_count = topic.partitions_count.max(*partitions_count);
                Ok(())
            }
            Self::Configured { id, config } => {
                table.live(id)?.config = *config;
                Ok(())
            }
            Self::Deleted { id } => {
                let topic = table.live(id)?;
                topic.is_deleted = true;
                let name = topic.name.clone();
                table.names.remove(&name);
                Ok(())
            }
        }
    }
}

/// The topics that result from applying the records.
#[derive(Default)]
pub(super) struct TopicTable {
    /// Includes deleted topics.
    pub by_id: BTreeMap<TopicId, Topic>,
    /// The names of the live topics.
    names: HashSet<String>,
}

impl TopicTable {
    fn live(&mut self, id: &TopicId) -> Result<&mut Topic, String> {
        let topic = self.by_id.get_mut(id).filter(|topic| !topic.is_deleted);
        topic.ok_or_else(|| format!("the topic catalog changes topic {id}, which does not exist"))
    }
}

pub(crate) const NONE: u64 = u64::MAX;
/// The bits of a config's flags byte.
pub(crate) const LOG_APPEND_TIME: u8 = 1;
pub(crate) const SKIPS_RECORD_VALIDATION: u8 = 2;

fn decode_config(fields: &mut FieldReader<'_>) -> Option<LogConfig> {
    let (batch_size_max, segment_size_max, segment_age_max_ms) = (fields.u32()?, fields.u64()?, fields.u64()?);
    let (index_interval, flags) = (fields.u32()?, fields.u8()?);
    Some(LogConfig {
        batch_size_max,
        segment_size_max,
        segment_age_max_ms,
        index_interval,
        is_log_append_time: flags & LOG_APPEND_TIME != 0,
        validates_records: flags & SKIPS_RECORD_VALIDATION == 0,
        durability: Durability::from_code(fields.u8()?)?,
        retention_ms: Some(fields.u64()?).filter(|value| *value != NONE),
        retention_size: Some(fields.u64()?).filter(|value| *value != NONE),
    })
}

//! Writes topic records to the metadata log of a single node, for tests that run a store without a controller.

use crate::consensus::{Consensus, ConsensusError};
use crate::io::Io;
use crate::storage::journal::metadata::{Record, encode_records};
use crate::storage::log::config::LogConfig;
use crate::storage::topics::record::{CONFIGURED, CREATED, DELETED, GROWN, LOG_APPEND_TIME, NONE, SKIPS_RECORD_VALIDATION};
use crate::storage::topics::{TopicRecord, Topics};
use crate::storage::types::fields::FieldWriter;

pub struct CatalogWriter(Consensus);

impl CatalogWriter {
    /// Takes over the log of a catalog that `Topics::open` returned.
    #[must_use]
    pub fn new(mut topics: Topics) -> Self {
        Self(topics.take_consensus().expect("the catalog still has its log"))
    }

    /// Commits the changes as one entry, which is durable on return.
    ///
    /// # Errors
    /// The write fails, or an earlier one has.
    pub fn commit(&mut self, io: &mut dyn Io, changes: &[TopicRecord]) -> Result<(), ConsensusError> {
        let records: Vec<Record> = changes.iter().map(TopicRecord::encode).collect();
        self.commit_records(io, &records)
    }

    /// Like `commit`, for records of any kind.
    ///
    /// # Errors
    /// Same as `commit`.
    pub fn commit_records(&mut self, io: &mut dyn Io, records: &[Record]) -> Result<(), ConsensusError> {
        let consensus = &mut self.0;
        if !consensus.state().is_leader {
            consensus.campaign()?;
        }
        let proposed_at = consensus.propose(encode_records(records))?;
        let committed = consensus.process_ready(io)?.committed;
        assert!(committed.iter().any(|entry| (entry.index, entry.term) == proposed_at), "a single voter commits immediately");
        consensus.close(io)
    }
}

impl TopicRecord {
    #[must_use]
    pub fn encode(&self) -> Record {
        let mut fields = FieldWriter::default();
        let kind = match self {
            Self::Created { id, name, partitions_count, config } => {
                fields.raw(&id.0);
                fields.u32(*partitions_count);
                encode_config(config, &mut fields);
                fields.sized(name.as_bytes());
                CREATED
            }
            Self::Grown { id, partitions_count } => {
                fields.raw(&id.0);
                fields.u32(*partitions_count);
                GROWN
            }
            Self::Configured { id, config } => {
                fields.raw(&id.0);
                encode_config(config, &mut fields);
                CONFIGURED
            }
            Self::Deleted { id } => {
                fields.raw(&id.0);
                DELETED
            }
        };
        Record { kind, bytes: fields.bytes }
    }
}

fn encode_config(config: &LogConfig, fields: &mut FieldWriter) {
    fields.u32(config.batch_size_max);
    fields.u64(config.segment_size_max);
    fields.u64(config.segment_age_max_ms);
    fields.u32(config.index_interval);
    let flag = |is_set, bit| if is_set { bit } else { 0 };
    fields.u8(flag(config.is_log_append_time, LOG_APPEND_TIME) | flag(!config.validates_records, SKIPS_RECORD_VALIDATION));
    fields.u8(config.durability.code());
    fields.u64(config.retention_ms.unwrap_or(NONE));
    fields.u64(config.retention_size.unwrap_or(NONE));
}

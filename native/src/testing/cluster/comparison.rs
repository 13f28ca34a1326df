//! Chooses the leader of a partition whose candidates have all crashed, as ts/cluster/commands/elect-longest-logs.ts does.

use super::controller::PartitionState;
use crate::storage::log::leader_epochs::LeaderEpochs;
use crate::storage::replica::NodeId;
use crate::storage::types::Offset;

pub struct LogEnd {
    pub node: NodeId,
    pub epochs: LeaderEpochs,
    pub end: Offset,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Wait {
    None,
    Short,
    Long,
}

impl LogEnd {
    pub fn last_epoch(&self) -> i32 {
        self.epochs.latest().map_or(-1, |latest| latest.leader_epoch)
    }

    fn order(&self) -> (i32, Offset) {
        (self.last_epoch(), self.end)
    }

    /// Whether this log has all of the other. One without batches agrees with any.
    pub fn contains(&self, other: &Self) -> bool {
        let epoch_end = self.epochs.end_offset_for(other.last_epoch(), self.end.signed());
        let agrees =
            epoch_end.is_some_and(|found| found.leader_epoch == other.last_epoch() && found.end_offset >= other.end.signed());
        self.end >= other.end && (agrees || self.last_epoch() < 0 || other.last_epoch() < 0)
    }
}

/// The longest log, and how long to wait for more reports before it is elected. `None` if no candidate has reported.
pub fn compare<'a>(state: &PartitionState, reports: &'a [LogEnd]) -> Option<(&'a LogEnd, Wait)> {
    let present: Vec<&LogEnd> = reports.iter().filter(|report| state.is_candidate(report.node)).collect();
    let best = *present.iter().max_by_key(|report| report.order())?;
    let longer = reports.iter().filter(|report| report.end > best.end && report.contains(best));
    let has_all_replicas = reports.len() == state.role.replicas.len() - state.emptied.len();
    let wait = match present.len() == state.role.elr.len() + state.role.last_known_elr.len() {
        true if present.len() > 1 || has_all_replicas => Wait::None,
        true => Wait::Short,
        false if present.len() > 1 && !state.is_buffered => Wait::Short,
        false => Wait::Long,
    };
    Some((longer.max_by_key(|report| report.order()).unwrap_or(best), wait))
}

//! Fuzzes the leader epoch history file.

use super::{Seed, seed};
use crate::protocol::records::sealed::{ENVELOPE_SIZE, seal};
use crate::storage::log::leader_epochs::LeaderEpochs;

pub fn run(bytes: &[u8]) {
    check(bytes);
    if let Some(resealed) = reseal(bytes) {
        check(&resealed);
    }
}

/// Wraps the input's magic, version and body in a valid envelope.
pub(super) fn reseal(bytes: &[u8]) -> Option<Vec<u8>> {
    let (head, body) = bytes.split_at_checked(ENVELOPE_SIZE)?;
    Some(seal([head[0], head[1], head[2], head[3]], u16::from_le_bytes([head[4], head[5]]), body))
}

fn check(bytes: &[u8]) {
    let Ok(epochs) = LeaderEpochs::decode(bytes) else { return };
    assert_eq!(epochs.encode(), bytes);
    let Some(latest) = epochs.latest() else { return };
    let (start, end) = (epochs.entries()[0], latest.start_offset.saturating_add(10));
    for entry in epochs.entries() {
        assert_eq!(epochs.epoch_of(entry.start_offset), Some(entry.leader_epoch));
        let found = epochs.end_offset_for(entry.leader_epoch, end).expect("the epoch is in the history");
        assert!(found.leader_epoch == entry.leader_epoch && found.end_offset > entry.start_offset);
    }
    assert_eq!(epochs.divergence_from(end, &epochs, end), Some(end));
    check_truncation(&epochs, start.start_offset / 2 + latest.start_offset / 2);
}

fn check_truncation(epochs: &LeaderEpochs, offset: i64) {
    let mut shorter = epochs.clone();
    shorter.truncate_to(offset);
    let mut later = epochs.clone();
    later.drop_below(offset);
    for truncated in [shorter, later] {
        assert_eq!(LeaderEpochs::decode(&truncated.encode()), Ok(truncated));
    }
}

pub fn seeds() -> Vec<Seed> {
    let history = |entries: &[(i32, i64)]| {
        let mut epochs = LeaderEpochs::new();
        for &(leader_epoch, start_offset) in entries {
            epochs.assign(leader_epoch, start_offset).expect("an ascending history");
        }
        epochs.encode()
    };
    vec![
        seed("empty", history(&[])),
        seed("one", history(&[(0, 0)])),
        seed("many", history(&[(1, 0), (2, 10), (7, 1 << 40), (i32::MAX, (1 << 53) - 2)])),
    ]
}

//! Sealed segments release the space that was preallocated beyond their end.

use super::fixture::{Fixture, batch_of, id};
use crate::io::disk::sim::{Fault, FaultPlan, OpKind, SimIo};
use crate::io::{Io, IoError};
use crate::storage::StoreConfig;
use crate::storage::log::config::LogConfig;
use crate::testing::sim::harness::{small_config, small_log};

const AGE_MS: u64 = 1000;

/// Creates two segments without a checkpoint. The first was sealed by age with much of its preallocated space unused.
fn with_a_sealed_segment(seed: u64) -> Fixture {
    let mut fixture = Fixture::with_config(seed, StoreConfig { checkpoint_age_max_ms: 1_000_000, ..small_config() });
    fixture.create(id(1), LogConfig { segment_size_max: 1 << 20, segment_age_max_ms: AGE_MS, ..small_log() });
    fixture.append_each(id(1), 0..20, 4000);
    fixture.advance_ms(AGE_MS);
    fixture.append(id(1), &batch_of(20, 100));
    assert!(surplus(&fixture)[0] >= 32 << 10, "expected unused preallocated space: {:?}", surplus(&fixture));
    fixture
}

/// Unused preallocated bytes of each segment.
fn surplus(fixture: &Fixture) -> Vec<u64> {
    let entries = SimIo::new(&fixture.disk).list(&fixture.paths().partition(&id(1))).expect("a partition");
    entries.into_iter().filter(|entry| entry.name.ends_with(".log")).map(|entry| entry.extra_allocated).collect()
}

#[test]
fn checkpoint_releases_the_preallocated_space_of_sealed_segments() {
    let mut fixture = with_a_sealed_segment(1);
    fixture.checkpoint();
    assert_eq!(surplus(&fixture)[0], 0);
    fixture.append(id(1), &batch_of(21, 100));
    fixture.reopen_after_power_loss(1);
    fixture.assert_no_acked_data_lost();
}

/// Appends get their offsets before they are written, so the space reserved for them must still be there.
#[test]
fn active_segment_keeps_its_preallocated_space() {
    let mut fixture = with_a_sealed_segment(1);
    fixture.checkpoint();
    fixture.disk.set_capacity(Some(0));
    fixture.append_each(id(1), 21..26, 1000);
    fixture.run_until_idle();
    assert_eq!(fixture.offline, None);
}

#[test]
fn recovery_releases_the_space_of_segments_sealed_before_a_crash() {
    for seed in 0..8 {
        let mut fixture = with_a_sealed_segment(seed);
        if seed % 2 == 0 {
            fixture.reopen_after_kill();
        } else {
            fixture.reopen_after_power_loss(seed);
        }
        let found = surplus(&fixture);
        assert_eq!((found.len(), found[0]), (2, 0), "seed {seed}");
        fixture.assert_no_acked_data_lost();
    }
}

#[test]
fn release_that_fails_with_enospc_is_retried_at_the_next_start() {
    let mut fixture = with_a_sealed_segment(1);
    fixture.disk.set_faults(FaultPlan::new().always(OpKind::SetSize, ".log", Fault::Error(IoError::NO_SPACE)));
    fixture.checkpoint();
    assert!(surplus(&fixture)[0] > 0 && fixture.offline.is_none());
    fixture.disk.set_faults(FaultPlan::new());
    fixture.reopen_after_close();
    assert_eq!(surplus(&fixture)[0], 0);
}

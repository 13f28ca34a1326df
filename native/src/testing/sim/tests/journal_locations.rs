//! The operator can configure the journal directory. It may contain journals of another data directory, or be this one's
//! journal directory under a different path.

use super::fixture::{id, Fixture};
use super::journal::crash_each_start_after;
use crate::io::disk::sim::SimDisk;
use crate::storage::{OpenError, ReadError};
use crate::testing::sim::harness::{small_config, small_log, Harness};
use std::path::{Path, PathBuf};

const EXTERNAL_JOURNALS: &str = "/fast/journals";

/// Creates a fixture whose journals are outside the data directory, as if on another disk.
fn with_external_journals() -> Fixture {
    let mut fixture = Fixture::with_partition(1, small_log());
    fixture.disk.put_dir(Path::new("/fast"));
    fixture.harness.journals = Some(EXTERNAL_JOURNALS.into());
    fixture.reopen_after_close();
    fixture
}

fn journals(disk: &SimDisk) -> Vec<PathBuf> {
    let files = disk.files().into_keys();
    files.filter(|path| path.extension().is_some_and(|extension| extension == "journal")).collect()
}

#[test]
fn external_journals_survive_a_power_loss() {
    for seed in 0..12 {
        let mut fixture = with_external_journals();
        fixture.append_each(id(1), 0..4, 1000);
        fixture.reopen_after_power_loss(seed);
        fixture.assert_no_acked_data_lost();
    }
}

#[test]
fn journal_of_another_data_directory_is_rejected_and_left_unchanged() {
    let mut fixture = with_external_journals();
    fixture.append_each(id(1), 0..4, 1000);
    fixture.kill();
    let mut other = Harness::on_sim_disk(&fixture.disk, small_config());
    other.data = PathBuf::from("/other");
    other.journals = fixture.harness.journals.clone();
    fixture.disk.put_dir(&other.data);
    assert!(matches!(other.open().err(), Some(OpenError::Rejected(_))));
    fixture.open();
    fixture.assert_no_acked_data_lost();
    other.journals = None;
    assert!(other.open().is_ok(), "the other directory opens with its own journal location");
}

/// This directory's journal was deleted, and another data directory then created one at the same path.
#[test]
fn journal_of_another_data_directory_is_not_set_aside() {
    let mut fixture = with_external_journals();
    fixture.append_each(id(1), 0..4, 1000);
    fixture.kill();
    journals(&fixture.disk).iter().for_each(|path| fixture.disk.remove_file(path));
    let mut other = Harness::on_sim_disk(&fixture.disk, small_config());
    other.data = PathBuf::from("/other");
    other.journals = fixture.harness.journals.clone();
    fixture.disk.put_dir(&other.data);
    drop(other.open().expect("the journal location is empty"));
    fixture.harness.set_aside_corrupt = true;
    fixture.open();
    assert_eq!(fixture.read(id(1), 0), Err(ReadError::Damaged));
    assert!(other.open().is_ok(), "the other directory's journal is untouched");
}

#[test]
fn copied_data_directory_uses_the_copied_journals() {
    let mut fixture = Fixture::with_partition(1, small_log());
    let original = fixture.harness.data.clone();
    fixture.harness.journals = Some(original.join("fast"));
    fixture.reopen_after_close();
    fixture.append_each(id(1), 0..4, 1000);
    fixture.kill();
    let copy = PathBuf::from("/copy");
    for (path, bytes) in fixture.disk.files() {
        if let Ok(name) = path.strip_prefix(&original) {
            fixture.disk.put_file(&copy.join(name), &bytes);
        }
    }
    // The original keeps running and overwrites its journal.
    fixture.open();
    fixture.append_each(id(1), 4..8, 1000);
    fixture.close();
    fixture.harness.data.clone_from(&copy);
    fixture.harness.journals = Some(copy.join("fast"));
    fixture.open();
    assert_eq!(fixture.contents(id(1)), [0, 1, 2, 3]);
}

#[test]
fn reducing_the_shard_count_removes_only_this_directorys_journals() {
    let disk = SimDisk::seeded(1);
    let mut harness = Harness::on_sim_disk(&disk, small_config());
    harness.shards = 3;
    drop(harness.open_node().expect("a fresh directory opens"));
    assert_eq!(journals(&disk).len(), 3);
    let foreign = harness.data.join("journal/00007.journal");
    disk.put_file(&foreign, &[7; 8192]);
    harness.shards = 1;
    drop(harness.open_node().expect("the directory opens"));
    assert_eq!(journals(&disk), [harness.data.join("journal/00000.journal"), foreign]);
}

/// Until the new superblock is durable, a crash repeats recovery from the journal.
#[test]
fn same_journal_configured_under_another_path_is_recognised() {
    crash_each_start_after(|fixture| fixture.harness.journals = Some(fixture.paths().journals()));
}

#[test]
fn journals_left_by_a_crashed_first_start_are_recognised() {
    let first_start = |count: Option<u64>| {
        let disk = SimDisk::seeded(3);
        let mut harness = Harness::on_sim_disk(&disk, small_config());
        disk.put_dir(Path::new("/fast"));
        harness.journals = Some(EXTERNAL_JOURNALS.into());
        let first = disk.boundaries();
        if let Some(count) = count {
            disk.crash_after(count);
        }
        let is_open = harness.open_node().is_ok();
        let boundaries = disk.boundaries() - first;
        (disk, harness, is_open, boundaries)
    };
    let (_, _, is_open, boundaries) = first_start(None);
    assert!(is_open && boundaries > 10, "{boundaries} boundaries");
    for count in 0..boundaries {
        let (disk, mut harness, ..) = first_start(Some(count));
        disk.crash_never();
        disk.restart(count);
        assert!(harness.open_node().is_ok(), "crash at {count}");
    }
}

//! A journal file that belongs to another data directory or shard is never written or removed (durability.md rule 11).

use super::fixture::{Fixture, id};
use crate::io::disk::sim::SimDisk;
use crate::storage::{OpenError, ReadError};
use crate::testing::sim::harness::{Harness, small_config, small_log};
use std::path::PathBuf;

/// A killed store whose acknowledged batches recovery must take from the journal.
fn killed() -> Fixture {
    let mut fixture = Fixture::with_partition(1, small_log());
    fixture.append_each(id(1), 0..4, 1000);
    fixture.kill();
    fixture
}

/// Creates another data directory, and returns the contents of this shard's journal in it.
fn journal_of_another_directory(fixture: &Fixture, shard: u32) -> Vec<u8> {
    let mut other = Harness::on_sim_disk(&fixture.disk, small_config());
    (other.data, other.shards) = (PathBuf::from("/other"), shard + 1);
    fixture.disk.put_dir(&other.data);
    drop(other.open_node().expect("a fresh directory opens"));
    fixture.disk.file(&other.data.join(format!("journal/{shard:05}.journal"))).expect("a journal")
}

fn journals(disk: &SimDisk) -> Vec<PathBuf> {
    let files = disk.files().into_keys();
    files.filter(|path| path.extension().is_some_and(|extension| extension == "journal")).collect()
}

#[test]
fn journal_of_another_data_directory_or_shard_is_rejected_and_left_unchanged() {
    let mut fixture = killed();
    let path = fixture.paths().journals().join("00001.journal");
    let of_first_shard = fixture.disk.file(&fixture.journal_path()).expect("a journal");
    fixture.harness.shards = 2;
    for foreign in [journal_of_another_directory(&fixture, 1), of_first_shard] {
        fixture.disk.put_file(&path, &foreign);
        assert!(matches!(fixture.harness.open_node().err(), Some(OpenError::Rejected(_))));
        assert!(fixture.disk.file(&path) == Some(foreign), "the file was changed");
    }
    fixture.disk.remove_file(&path);
    assert!(fixture.harness.open_node().is_ok(), "the directory opens without the file");
    fixture.harness.shards = 1;
    fixture.open();
    fixture.assert_no_acked_data_lost();
}

#[test]
fn journal_of_another_data_directory_is_not_set_aside() {
    let mut fixture = killed();
    let foreign = journal_of_another_directory(&fixture, 0);
    fixture.disk.put_file(&fixture.journal_path(), &foreign);
    fixture.harness.set_aside_corrupt = true;
    fixture.open();
    assert_eq!(fixture.read(id(1), 0), Err(ReadError::Damaged));
    assert!(fixture.disk.file(&fixture.journal_path()) == Some(foreign), "the file was changed or renamed");
}

#[test]
fn copied_data_directory_uses_the_copied_journals() {
    let mut fixture = killed();
    let original = fixture.harness.data.clone();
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
    fixture.harness.data = copy;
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

#[test]
fn journals_left_by_a_crashed_first_start_are_recognised() {
    let first_start = |count: Option<u64>| {
        let disk = SimDisk::seeded(3);
        let mut harness = Harness::on_sim_disk(&disk, small_config());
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

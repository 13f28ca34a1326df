use super::ack_line::{ACK_NOTE, AckLine, BUFFERED_TOPIC_NOTE};
use super::campaign::{Campaign, Stats};
use super::check::check_image;
use super::image::write_out;
use super::omit_sync::OmittedSync;
use super::opening::{SeenBatch, SeenBatches};
use super::scenario::Scenario;
use super::watchdog::Watchdog;
use super::workload;
use crate::io::disk::sim::SimDisk;
use crate::io::disk::sim::{TraceRecord, TracedOp};
use crate::testing::sim::scale::Scale;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

/// A temporary directory that is removed on drop.
struct TempDir(PathBuf);

impl TempDir {
    fn new(name: &str) -> Self {
        let path = std::env::temp_dir().join(format!("millrace-{name}-{}", std::process::id()));
        let _ = std::fs::remove_dir_all(&path);
        std::fs::create_dir_all(&path).expect("a temporary directory");
        Self(path)
    }
}

impl Drop for TempDir {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir_all(&self.0);
    }
}

fn campaign(temp_dir: &TempDir) -> Campaign {
    Campaign {
        record_scenario: Box::new(workload::run),
        scenarios: temp_dir.0.clone(),
        images: temp_dir.0.join("images"),
        images_per_scenario: 12,
        images_max: u64::MAX,
        deadline: Instant::now() + Duration::from_secs(3600),
        binary: None,
        watchdog: Watchdog::default(),
    }
}

#[test]
fn no_image_loses_an_acknowledged_batch() {
    let temp_dir = TempDir::new("images");
    let mut stats = Stats::default();
    campaign(&temp_dir).run_seed(1, &mut stats);
    assert_eq!((stats.scenarios, stats.images, stats.failed), (1, 12, 0));
    assert!(stats.acks > 50, "{stats:?}");
}

#[test]
fn omitting_the_journal_sync_causes_detectable_loss() {
    let temp_dir = TempDir::new("unsynced-journal");
    let found = campaign(&temp_dir).find_loss(2, OmittedSync::JournalSync);
    assert!(found.is_ok(), "{found:?}");
}

mod long {
    use super::*;

    #[test]
    fn omitting_any_kind_of_sync_causes_detectable_loss() {
        let temp_dir = TempDir::new("unsafe-images");
        for omitted_sync in OmittedSync::ALL {
            let found = campaign(&temp_dir).find_loss(2, omitted_sync);
            assert!(found.is_ok(), "{found:?}");
        }
    }

    /// Runs both checks above for segments written with direct I/O.
    #[test]
    fn direct_io_writes_survive_with_the_segment_sync_and_are_lost_without_it() {
        let temp_dir = TempDir::new("large-images");
        // This seed gives one of the longer scenarios.
        let seed = 12;
        assert_eq!(workload::scale_of(seed), Scale::Large);
        let campaign = Campaign { images_per_scenario: 5, ..campaign(&temp_dir) };
        let mut stats = Stats::default();
        campaign.run_seed(seed, &mut stats);
        assert_eq!((stats.scenarios, stats.images, stats.failed), (1, 5, 0));
        assert!(stats.direct_io_writes > 0, "{stats:?}");
        let found = campaign.find_loss(seed, OmittedSync::SegmentSync);
        assert!(found.is_ok(), "{found:?}");
    }
}

fn ack(base: u64, last: u64, crc: u32) -> AckLine {
    AckLine { topic: "t".into(), partition: 1, base, last, crc }
}

fn note(ack: &AckLine) -> TraceRecord {
    TraceRecord::Note { kind: ACK_NOTE, bytes: format!("{ack}\n").into_bytes() }
}

fn scenario(records: Vec<TraceRecord>) -> Scenario {
    Scenario::from_records(records, Path::new("/data")).expect("well-formed notes")
}

fn seen(batches: &[(u64, u64, u32)]) -> SeenBatches {
    let batches = batches.iter().map(|&(base, last, crc)| SeenBatch { base, last, crc, leader_epoch: 1 });
    [(("t".to_owned(), 1), batches.collect())].into()
}

#[test]
fn ack_line_round_trips_and_rejects_malformed_input() {
    let line = "ack my.topic-1 3 9007199254740990 9007199254740991 4294967295";
    let ack: AckLine = line.parse().expect("well-formed");
    assert_eq!((ack.partition, ack.crc), (3, u32::MAX));
    assert_eq!(ack.to_string(), line);
    for wrong in ["", "ack t 1 2 3", "ack t 1 2 3 4 5", "nak t 1 2 3 4", "ack t -1 2 3 4", "ack t 1 2 3 4294967296"] {
        assert!(wrong.parse::<AckLine>().is_err(), "{wrong}");
    }
}

#[test]
fn batches_acked_before_the_crash_point_must_be_present() {
    let scenario = scenario(vec![note(&ack(0, 1, 7)), note(&ack(2, 2, 8))]);
    assert_eq!(check_image(&scenario, 0, &SeenBatches::new()), Ok(()));
    assert_eq!(check_image(&scenario, 1, &seen(&[(0, 1, 7)])), Ok(()));
    assert_eq!(
        check_image(&scenario, 2, &seen(&[(0, 1, 7), (2, 2, 8), (3, 9, 9)])),
        Ok(()),
        "unacknowledged batches may survive too"
    );
    assert!(check_image(&scenario, 1, &SeenBatches::new()).is_err());
    assert!(check_image(&scenario, 2, &seen(&[(0, 1, 7)])).is_err());
}

#[test]
fn stored_batches_must_be_contiguous_and_match_their_acks() {
    let scenario = scenario(vec![note(&ack(0, 1, 7)), note(&ack(2, 2, 8))]);
    assert!(check_image(&scenario, 1, &seen(&[(0, 1, 6)])).is_err(), "wrong CRC");
    assert!(check_image(&scenario, 0, &seen(&[(0, 1, 7), (2, 2, 9)])).is_err(), "differs from a later ack");
    assert!(check_image(&scenario, 0, &seen(&[(0, 0, 7), (1, 1, 7)])).is_err(), "only part of the acknowledged batch");
    assert!(check_image(&scenario, 0, &seen(&[(0, 1, 7), (3, 3, 8)])).is_err(), "a gap");
    assert!(check_image(&scenario, 0, &seen(&[(1, 1, 7)])).is_err(), "does not start at offset 0");
}

#[test]
fn acked_batches_of_buffered_topics_may_be_lost() {
    let name = TraceRecord::Note { kind: BUFFERED_TOPIC_NOTE, bytes: b"t".to_vec() };
    let scenario = scenario(vec![name, note(&ack(0, 1, 7))]);
    assert_eq!(check_image(&scenario, 2, &SeenBatches::new()), Ok(()));
    assert!(check_image(&scenario, 2, &seen(&[(0, 1, 6)])).is_err());
}

#[test]
fn ancestor_directories_exist_initially_unless_the_run_created_them() {
    let make_dir = |operation, path: &str, result| {
        let op = TracedOp::MakeDir { path: path.into() };
        [TraceRecord::Submit { io: 0, operation, op }, TraceRecord::Complete { io: 0, operation, result }]
    };
    let data = Path::new("/a/b/data");
    let run = [make_dir(0, "/a/b", Ok(0)), make_dir(1, "/a/b/data", Ok(0))].concat();
    let scenario = Scenario::from_records(run, data).expect("no notes");
    let mut disk = scenario.initial_disk();
    scenario.records.iter().for_each(|record| disk.apply(record).expect("possible"));
    let run = make_dir(0, "/a/b/data", Err(crate::io::IoError::EXISTS)).to_vec();
    let scenario = Scenario::from_records(run, data).expect("no notes");
    let mut disk = scenario.initial_disk();
    scenario.records.iter().for_each(|record| disk.apply(record).expect("possible"));
    let open = TracedOp::Open { path: data.into(), mode: crate::io::OpenMode::Directory };
    disk.apply(&TraceRecord::Submit { io: 0, operation: 1, op: open }).expect("possible");
    assert_eq!(disk.apply(&TraceRecord::Complete { io: 0, operation: 1, result: Ok(0) }), Ok(()));
}

#[test]
fn writing_an_image_copies_the_disk_and_removes_older_files() {
    let temp_dir = TempDir::new("image");
    let to = temp_dir.0.join("image");
    std::fs::create_dir_all(to.join("old")).expect("a directory");
    let disk = SimDisk::seeded(0);
    let bytes: Vec<u8> = (0..20_000).map(|at| if (4096..12_288).contains(&at) { 0 } else { (at % 251) as u8 }).collect();
    disk.put_file(Path::new("/data/topics/t-0/x.log"), &bytes);
    disk.put_file(Path::new("/data/zeros"), &[0; 10_000]);
    disk.put_dir(Path::new("/data/empty"));
    write_out(&disk, Path::new("/data"), &to).expect("written");
    assert_eq!(std::fs::read(to.join("topics/t-0/x.log")).expect("there"), bytes);
    assert_eq!(std::fs::read(to.join("zeros")).expect("there"), [0; 10_000]);
    assert!(to.join("empty").is_dir() && !to.join("old").exists());
}

//! Replays tiny traces and checks the complete set of images that a power cut may leave.

use super::*;
use std::collections::BTreeSet;
use std::path::PathBuf;

const SEEDS: u64 = 400;
const SECTOR: usize = 512;

/// Builds a trace step by step. The disk starts with a durable file `/d/f` that holds one page of `-`.
struct Scenario {
    disk: TraceDisk,
    operation_next: u64,
}

impl Scenario {
    fn new() -> Self {
        let disk = SimDisk::seeded(0);
        disk.put_file(Path::new("/d/f"), &[b'-'; 4096]);
        Self { disk: TraceDisk::new(disk), operation_next: 0 }
    }

    fn submit(&mut self, op: TracedOp) -> u64 {
        let operation = self.operation_next;
        self.operation_next += 1;
        self.disk.apply(&TraceRecord::Submit { io: 0, operation, op }).expect("can be submitted");
        operation
    }

    fn complete(&mut self, operation: u64, value: u64) {
        self.disk.apply(&TraceRecord::Complete { io: 0, operation, result: Ok(value) }).expect("can complete");
    }

    fn run(&mut self, op: TracedOp, value: u64) {
        let operation = self.submit(op);
        self.complete(operation, value);
    }

    fn open(&mut self, path: &str, mode: OpenMode) -> FileId {
        let file = FileId(self.operation_next as u32);
        self.run(TracedOp::Open { path: path.into(), mode }, u64::from(file.0));
        file
    }

    /// Opens `/d/f` and its directory.
    fn open_both(&mut self) -> (FileId, FileId) {
        (self.open("/d/f", OpenMode::Write), self.open("/d", OpenMode::Directory))
    }

    /// The distinct results of `observe` over all images.
    fn images<T: Ord>(&self, observe: impl Fn(&SimDisk) -> T) -> BTreeSet<T> {
        (0..SEEDS).map(|seed| observe(&self.disk.lose_power(seed))).collect()
    }

    /// The first byte of every sector of `/d/f` in each image.
    fn sectors(&self) -> BTreeSet<String> {
        self.images(|disk| {
            let bytes = disk.file(Path::new("/d/f")).unwrap_or_default();
            bytes.chunks(SECTOR).map(|sector| sector[0] as char).collect()
        })
    }

    fn names(&self) -> BTreeSet<String> {
        self.images(|disk| {
            let names = disk.files().into_keys().map(|path| path.file_name().expect("a file").to_string_lossy().into_owned());
            names.collect::<Vec<_>>().join(" ")
        })
    }
}

fn write(file: FileId, sector: u64, text: &str, is_durable: bool) -> TracedOp {
    let bytes = text.bytes().flat_map(|byte| [byte; SECTOR]).collect();
    TracedOp::Write { file, position: sector * SECTOR as u64, bytes, is_durable }
}

fn size(text: &str) -> u64 {
    (text.len() * SECTOR) as u64
}

fn strings(strings: &[&str]) -> BTreeSet<String> {
    strings.iter().map(|string| (*string).to_owned()).collect()
}

#[test]
fn any_subset_of_an_unsynced_write_may_survive() {
    let mut scenario = Scenario::new();
    let (file, _) = scenario.open_both();
    scenario.run(write(file, 1, "ab", false), size("ab"));
    assert_eq!(scenario.sectors(), strings(&["--------", "-a------", "--b-----", "-ab-----"]));
    // The same holds for a write in flight: it can be torn too.
    let mut scenario = Scenario::new();
    let (file, _) = scenario.open_both();
    scenario.submit(write(file, 1, "ab", true));
    assert_eq!(scenario.sectors(), strings(&["--------", "-a------", "--b-----", "-ab-----"]));
}

#[test]
fn a_sector_written_twice_may_hold_any_of_its_states() {
    let mut scenario = Scenario::new();
    let (file, _) = scenario.open_both();
    scenario.run(write(file, 0, "a", false), size("a"));
    scenario.run(write(file, 0, "b", false), size("b"));
    assert_eq!(scenario.sectors(), strings(&["--------", "a-------", "b-------"]));
}

#[test]
fn a_sync_covers_only_writes_completed_before_its_submission() {
    let mut scenario = Scenario::new();
    let (file, _) = scenario.open_both();
    let late = scenario.submit(write(file, 3, "c", false));
    scenario.run(write(file, 0, "a", false), size("a"));
    let sync = scenario.submit(TracedOp::Sync { file });
    scenario.run(write(file, 7, "z", false), size("z"));
    scenario.complete(late, size("c"));
    let all = ["---", "a--", "-c-", "--z", "ac-", "a-z", "-cz", "acz"];
    let unsynced: BTreeSet<String> = scenario
        .sectors()
        .into_iter()
        .map(|sectors| [0, 3, 7].map(|at| sectors.as_bytes()[at] as char).iter().collect())
        .collect();
    assert_eq!(unsynced, strings(&all), "a sync in flight guarantees nothing");
    scenario.complete(sync, 0);
    assert_eq!(scenario.sectors(), strings(&["a-------", "a--c----", "a------z", "a--c---z"]));
}

#[test]
fn a_completed_durable_write_always_survives() {
    let mut scenario = Scenario::new();
    let (file, _) = scenario.open_both();
    scenario.run(write(file, 0, "a", false), size("a"));
    scenario.run(write(file, 4, "xyz", true), size("xyz"));
    assert_eq!(scenario.sectors(), strings(&["a---xyz-"]));
}

#[test]
fn a_short_durable_write_is_not_durable() {
    let mut scenario = Scenario::new();
    let (file, _) = scenario.open_both();
    scenario.run(write(file, 0, "ab", true), size("a"));
    assert_eq!(scenario.sectors(), strings(&["--------", "a-------"]));
}

#[test]
fn size_changes_need_a_sync_and_allocation_changes_no_contents() {
    let mut scenario = Scenario::new();
    let (file, _) = scenario.open_both();
    scenario.run(TracedOp::Allocate { file, position: 0, size: 1 << 20 }, 0);
    assert_eq!(scenario.sectors(), strings(&["--------"]));
    scenario.run(write(file, 8, "a", false), size("a"));
    assert!(scenario.sectors().is_superset(&strings(&["--------", "--------\0", "--------a"])));
    scenario.run(TracedOp::SetSize { file, size: size("---") }, 0);
    assert!(scenario.sectors().contains("---") && scenario.sectors().contains("--------a"));
    scenario.run(TracedOp::Sync { file }, 0);
    assert_eq!(scenario.sectors(), strings(&["---"]));
}

#[test]
fn names_are_durable_only_after_a_directory_sync() {
    let mut scenario = Scenario::new();
    let (_, directory) = scenario.open_both();
    let new = scenario.open("/d/new", OpenMode::CreateNew);
    scenario.run(TracedOp::Sync { file: new }, 0);
    assert_eq!(scenario.names(), strings(&["f", "f new"]));
    let sync = scenario.submit(TracedOp::Sync { file: directory });
    scenario.run(TracedOp::Rename { from: "/d/new".into(), to: "/d/f".into() }, 0);
    assert_eq!(scenario.names(), strings(&["f", "f new"]));
    scenario.complete(sync, 0);
    // The creation is durable now, but the rename happened after the sync was submitted.
    assert_eq!(scenario.names(), strings(&["f", "f new"]));
    assert_eq!(scenario.sectors(), strings(&["", "--------"]));
    scenario.run(TracedOp::Sync { file: directory }, 0);
    assert_eq!(scenario.names(), strings(&["f"]));
    assert_eq!(scenario.sectors(), strings(&[""]));
    scenario.submit(TracedOp::Unlink { path: "/d/f".into() });
    assert_eq!(scenario.names(), strings(&["", "f"]));
}

#[test]
fn files_are_lost_if_their_directory_entry_is_not_durable() {
    let mut scenario = Scenario::new();
    scenario.run(TracedOp::MakeDir { path: "/d/e".into() }, 0);
    let inner = scenario.open("/d/e", OpenMode::Directory);
    let file = scenario.open("/d/e/g", OpenMode::Write);
    scenario.run(write(file, 0, "g", true), size("g"));
    scenario.run(TracedOp::Sync { file: inner }, 0);
    assert_eq!(scenario.names(), strings(&["f", "g f"]));
    let outer = scenario.open("/d", OpenMode::Directory);
    scenario.run(TracedOp::Sync { file: outer }, 0);
    assert_eq!(scenario.names(), strings(&["g f"]));
}

#[test]
fn an_image_depends_only_on_its_seed() {
    let mut scenario = Scenario::new();
    let (file, _) = scenario.open_both();
    scenario.run(write(file, 0, "abcdefgh", false), size("abcdefgh"));
    let files = |seed| scenario.disk.lose_power(seed).files();
    let first: Vec<_> = (0..20).map(files).collect();
    let again: Vec<_> = (0..20).map(files).collect();
    assert_eq!(first, again);
}

#[test]
fn an_impossible_trace_is_rejected() {
    let mut scenario = Scenario::new();
    let (file, _) = scenario.open_both();
    let submit = |operation, op| TraceRecord::Submit { io: 0, operation, op };
    let complete = |operation, result| TraceRecord::Complete { io: 0, operation, result };
    assert!(scenario.disk.apply(&complete(77, Ok(0))).is_err(), "never submitted");
    assert!(scenario.disk.apply(&submit(78, TracedOp::Sync { file: FileId(99) })).is_err(), "never opened");
    scenario.disk.apply(&submit(79, TracedOp::Open { path: PathBuf::from("/d/none"), mode: OpenMode::Read })).expect("may fail");
    assert!(scenario.disk.apply(&complete(79, Ok(5))).is_err(), "there is no such file");
    scenario.disk.apply(&submit(80, TracedOp::Sync { file })).expect("may fail");
    assert!(scenario.disk.apply(&complete(80, Err(IoError::MEDIA))).is_err(), "a failed sync leaves unknown contents");
    scenario.disk.apply(&submit(81, TracedOp::MakeDir { path: "/d".into() })).expect("may fail");
    assert_eq!(scenario.disk.apply(&complete(81, Err(IoError::EXISTS))), Ok(()));
}

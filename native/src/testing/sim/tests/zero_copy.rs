//! Zero-copy file regions. Only verified bytes are handed out, and they stay unchanged until the region is released. These
//! tests use real files, because sendfile needs them.

use super::compaction::keyed;
use super::fixture::{batch_of, contents_of, id};
use super::real_files::TempDir;
use crate::io::{Io, IoChoice, SharedFile, open_io, page_size};
use crate::storage::cleaning::CompactionConfig;
use crate::storage::log::config::LogConfig;
use crate::storage::log::segment::{DataPaths, SegmentName};
use crate::storage::types::{Durability, Generation, Offset, RequestId};
use crate::storage::{Event, FileRegion, PartitionOp, ReadError, ReadOutcome, StoreConfig, TryRead};
use crate::testing::compacted::run_cleaner;
use crate::testing::sim::harness::{Harness, RunningShard, small_config};
use crate::testing::sim::scale::Scale;
use std::os::unix::fs::FileExt;
use std::path::PathBuf;

const BATCH: usize = 16 << 10;
const BATCHES: u64 = 60;
const READ: usize = 128 << 10;
const WAITS_MAX: usize = 5000;

struct Fixture {
    harness: Harness,
    shard: Option<RunningShard>,
    handle: u32,
    request_id: u64,
    events: Vec<Event>,
    _directory: TempDir,
}

impl Fixture {
    /// Writes four segments. The newest batches are also still in the ring.
    fn new(name: &str) -> Self {
        let directory = TempDir::new(&format!("lending-{name}"));
        let io_factory = || -> Box<dyn Io> { open_io(IoChoice::Auto).expect("an I/O backend").io };
        let harness = Harness::on_real_files(Box::new(io_factory), directory.path().to_owned(), small_config());
        Self::populate(directory, harness, Durability::Buffered)
    }

    /// Like `new`, but uses direct writes, which leave nothing in the page cache.
    fn uncached(name: &str) -> Self {
        let directory = TempDir::new(&format!("lending-{name}"));
        let io_factory = || -> Box<dyn Io> { open_io(IoChoice::Auto).expect("an I/O backend").io };
        let ages = StoreConfig {
            write_age_max_ms: 600_000,
            checkpoint_age_max_ms: 600_000,
            read_ahead_stride: 4 << 20,
            ..Scale::Large.config()
        };
        let mut harness = Harness::on_real_files(Box::new(io_factory), directory.path().to_owned(), ages);
        // Half of the ring is larger than one large write but smaller than the total appended.
        harness.ring_capacity = 512 << 10;
        Self::populate(directory, harness, Durability::Fsync)
    }

    fn populate(directory: TempDir, harness: Harness, durability: Durability) -> Self {
        let mut fixture = Self { harness, shard: None, handle: 0, request_id: 0, events: Vec::new(), _directory: directory };
        let config = LogConfig { segment_size_max: 256 << 10, batch_size_max: 64 << 10, durability, ..LogConfig::default() };
        fixture.shard = Some(fixture.harness.open().expect("opens"));
        fixture.create(1, config);
        for content in 0..BATCHES {
            fixture.append(content);
        }
        fixture
    }

    /// Creates a partition and makes it the target of the other helpers.
    fn create(&mut self, number: u8, config: LogConfig) {
        self.harness.add_to_catalog(id(number), config);
        self.handle = self.shard().create(RequestId(1), &[(id(number), config)])[0];
        self.await_event(|event| matches!(event, Event::Done { .. }));
    }

    fn shard(&mut self) -> &mut RunningShard {
        self.shard.as_mut().expect("a life")
    }

    fn append(&mut self, content: u64) {
        self.append_batch(&batch_of(content, BATCH - 100));
    }

    fn append_batch(&mut self, batch: &[u8]) {
        let handle = self.handle;
        let claim = self.shard().ring.claim(batch.len()).expect("room");
        claim.write(batch);
        self.shard().ring.publish(claim, handle, 0, 100);
        self.await_event(|event| matches!(event, Event::Appended { .. }));
    }

    fn tick(&mut self) {
        let now = self.harness.now();
        self.shard().store.tick(now);
        let events = self.shard().store.take_events();
        self.events.extend(events);
    }

    fn await_event(&mut self, matches: impl Fn(&Event) -> bool) -> Event {
        for _ in 0..WAITS_MAX {
            self.tick();
            if let Some(at) = self.events.iter().position(&matches) {
                return self.events.remove(at);
            }
            std::thread::sleep(std::time::Duration::from_millis(1));
        }
        panic!("the expected event never arrived: {:?}", self.events);
    }

    fn run_ticks(&mut self) {
        (0..20).for_each(|_| {
            self.tick();
            std::thread::sleep(std::time::Duration::from_millis(1));
        });
    }

    fn ask(&mut self, offset: u64) -> ReadOutcome {
        self.request_read_sized(offset, READ)
    }

    fn request_read_sized(&mut self, offset: u64, size_max: usize) -> ReadOutcome {
        self.request_id += 1;
        let (handle, request_id) = (self.handle, self.request_id);
        self.shard().store.read_zero_copy(handle, RequestId(request_id), Offset(offset), Offset::MAX, size_max)
    }

    /// Gets a region of the first segment, then evicts one of its pages. Returns the region and the page's position.
    /// `before_eviction` is called with the file and that position before the eviction.
    fn with_evicted_page(&mut self, before_eviction: impl FnOnce((&std::fs::File, u64))) -> (FileRegion, u64) {
        let ReadOutcome::FileRegion(whole) = self.request_read_sized(0, LARGE) else { panic!("expected a file region") };
        self.release(&whole);
        self.checkpoint();
        let page = page_size();
        let evicted_position = (whole.span.position + whole.span.size as u64 / 2) / page * page;
        let file = std::fs::File::options().read(true).write(true).open(self.path(0)).expect("opens");
        before_eviction((&file, evicted_position));
        let shared = SharedFile::open(&self.path(0)).expect("opens");
        shared.evict_pages(evicted_position as i64, page as i64);
        assert!(!shared.is_resident(evicted_position, page as usize), "the file system did not evict the page");
        assert!(shared.is_resident(whole.span.position, page as usize), "only that page was evicted");
        (whole, evicted_position)
    }

    fn expect_region(&mut self, offset: u64) -> FileRegion {
        match self.ask(offset) {
            ReadOutcome::FileRegion(slice) => slice,
            other => panic!("expected a file region at offset {offset}, got {other:?}"),
        }
    }

    /// Reads through the copying path, which verifies the batches.
    fn read(&mut self, offset: u64) -> Result<Vec<u8>, ReadError> {
        assert!(matches!(self.ask(offset), ReadOutcome::Pending), "unexpected file region at offset {offset}");
        match self.await_event(|event| matches!(event, Event::Read { .. })) {
            Event::Read { result, .. } => result.map(|read| read.bytes().to_vec()),
            _ => unreachable!("just matched"),
        }
    }

    fn release(&mut self, slice: &FileRegion) {
        self.shard().store.release_region(slice.lease);
    }

    fn path(&self, base: u64) -> PathBuf {
        DataPaths::new(&self.harness.data).log(&id(1), SegmentName::appended(Offset(base)))
    }

    fn base_of(&mut self, offset: u64) -> u64 {
        let handle = self.handle;
        let state = self.shard().store.partition(handle).expect("a partition");
        state.segments()[state.segments().index_of(Offset(offset)).expect("a segment")].base.0
    }

    fn bytes(&mut self, slice: &FileRegion) -> Vec<u8> {
        let base = self.base_of(slice.base.0);
        let mut bytes = vec![0; slice.span.size];
        let file = std::fs::File::open(self.path(base)).expect("the segment");
        file.read_exact_at(&mut bytes, slice.span.position).expect("the whole region is in the file");
        bytes
    }

    /// On a slow disk, the first checkpoint to end may have begun before the latest appends, so this waits for two.
    fn checkpoint(&mut self) {
        self.await_next_checkpoint();
        self.await_next_checkpoint();
    }

    fn await_next_checkpoint(&mut self) {
        let count = self.shard().store.counters().checkpoints;
        self.shard().store.request_checkpoint();
        for _ in 0..WAITS_MAX {
            self.tick();
            if self.shard().store.counters().checkpoints > count {
                return;
            }
            std::thread::sleep(std::time::Duration::from_millis(1));
        }
        panic!("no checkpoint was written");
    }

    fn reopen(&mut self) {
        let mut shard = self.shard.take().expect("a life");
        shard.store.close(|| self.harness.now()).expect("closes");
        drop(shard);
        self.shard = Some(self.harness.open().expect("opens"));
        self.handle = self.shard().store.handle(&id(1)).expect("recovered");
    }

    fn partition_op(&mut self, partition_op: PartitionOp) {
        let handle = self.handle;
        self.shard().partition_op(handle, RequestId(9), partition_op);
    }

    fn is_op_done(&mut self) -> bool {
        self.run_ticks();
        self.events.iter().any(|event| matches!(event, Event::Done { request_id: RequestId(9), .. }))
    }

    fn is_recalled(&self, slice: &FileRegion) -> bool {
        self.events.iter().any(|event| matches!(event, Event::Recalled { lease, .. } if *lease == slice.lease))
    }
}

#[test]
fn data_written_in_this_run_is_served_as_file_regions() {
    let mut fixture = Fixture::new("written");
    let (mut offset, mut contents) = (0, Vec::new());
    loop {
        match fixture.ask(offset) {
            ReadOutcome::FileRegion(slice) => {
                assert_eq!(slice.base, Offset(offset));
                assert!(slice.span.size <= READ);
                contents.extend(contents_of(&fixture.bytes(&slice)));
                assert_eq!(contents.len() as u64, slice.next.0);
                offset = slice.next.0;
                fixture.release(&slice);
            }
            ReadOutcome::Hot(_) => break,
            // The remainder of a segment is too small for a file region.
            ReadOutcome::Pending => {
                let Event::Read { result: Ok(read), .. } = fixture.await_event(|event| matches!(event, Event::Read { .. }))
                else {
                    panic!("a read");
                };
                contents.extend(contents_of(read.bytes()));
                offset = read.next.0;
            }
            other => panic!("{other:?}"),
        }
    }
    assert!(offset > BATCHES / 2, "most batches should come from files, but only {offset} did");
    assert_eq!(contents, (0..offset).collect::<Vec<_>>());
    assert_eq!(fixture.shard().store.leased_region_count(), 0);
}

#[test]
fn data_from_an_earlier_run_is_verified_before_zero_copy() {
    let mut fixture = Fixture::new("checked");
    fixture.reopen();
    let first = fixture.read(0).expect("whole");
    let slice = fixture.expect_region(0);
    assert_eq!(fixture.bytes(&slice), first);
    fixture.read(slice.next.0).expect("the following range is not verified yet, so it is copied");
    // Corruption in an unverified range is detected and never served as a file region.
    let base = fixture.base_of(40);
    let file = std::fs::File::options().write(true).open(fixture.path(base)).expect("the segment");
    file.write_all_at(&[0xff; 8], (40 - base) * BATCH as u64 + 5000).expect("damaged");
    for _ in 0..2 {
        let result = fixture.read(40);
        assert!(matches!(result, Err(ReadError::Corrupt { .. })), "{:?}", result.map(|bytes| bytes.len()));
    }
}

/// Kernel read-ahead can bring bytes into the page cache that have not been verified since they came from the device.
#[test]
fn data_written_past_the_page_cache_is_verified_before_zero_copy() {
    let mut fixture = Fixture::uncached("past");
    fixture.checkpoint();
    let file = std::fs::File::options().write(true).open(fixture.path(0)).expect("the segment");
    file.write_all_at(&[0xff; 8], 5 * BATCH as u64 + 5000).expect("corrupts the segment");
    std::fs::read(fixture.path(0)).expect("loads the segment into the page cache");
    let read = fixture.read(0).expect("the batches before the corruption are intact");
    assert_eq!(contents_of(&read), [0, 1, 2, 3, 4]);
    let slice = fixture.expect_region(0);
    assert_eq!(fixture.bytes(&slice), read, "the range is verified now");
    fixture.release(&slice);
    let damaged = fixture.read(5);
    assert!(matches!(damaged, Err(ReadError::Corrupt { .. })), "{:?}", damaged.map(|bytes| bytes.len()));
}

#[test]
fn evicted_pages_are_verified_again() {
    let mut fixture = Fixture::new("evicted");
    let slice = fixture.expect_region(0);
    fixture.release(&slice);
    fixture.checkpoint();
    let file = SharedFile::open(&fixture.path(0)).expect("opens");
    file.evict_pages(0, 0);
    assert!(!file.is_resident(slice.span.position, slice.span.size), "the file system did not evict the pages");
    assert_eq!(fixture.read(0).expect("whole").len(), slice.span.size);
    let again = fixture.expect_region(0);
    assert_eq!(again.span.size, slice.span.size);
}

/// Almost a whole segment, spanning several verified ranges.
const LARGE: usize = 240 << 10;

#[test]
fn only_an_evicted_page_is_reread_and_the_whole_region_is_returned() {
    let mut fixture = Fixture::new("hole");
    let (whole, evicted_position) = fixture.with_evicted_page(|_| {});
    assert!(matches!(fixture.request_read_sized(0, LARGE), ReadOutcome::Pending));
    let event = fixture.await_event(|event| matches!(event, Event::FileRegion { .. } | Event::Read { .. }));
    let Event::FileRegion { slice, .. } = event else { panic!("{event:?}") };
    assert_eq!((slice.base, slice.next, slice.span.size), (whole.base, whole.next, whole.span.size));
    assert_eq!(contents_of(&fixture.bytes(&slice)), (0..slice.next.0).collect::<Vec<_>>());
    assert!(slice.span.position <= evicted_position && evicted_position < slice.span.position + slice.span.size as u64);
    fixture.release(&slice);
    assert!(
        matches!(fixture.request_read_sized(0, LARGE), ReadOutcome::FileRegion(again) if again.span == slice.span),
        "the range is verified again"
    );
}

#[test]
fn evicted_page_that_rereads_as_corrupt_is_excluded_from_the_region() {
    let mut fixture = Fixture::new("bad-hole");
    let damage = |(file, at): (&std::fs::File, u64)| {
        file.write_all_at(&[0xa5; 64], at + 100).expect("writes");
        file.sync_all().expect("syncs");
    };
    let (_, evicted_position) = fixture.with_evicted_page(damage);
    assert!(matches!(fixture.request_read_sized(0, LARGE), ReadOutcome::Pending));
    let event = fixture.await_event(|event| matches!(event, Event::FileRegion { .. } | Event::Read { .. }));
    let Event::FileRegion { slice, .. } = event else { panic!("{event:?}") };
    assert!(
        slice.span.position + slice.span.size as u64 <= evicted_position,
        "the region must end before the corrupt page: {slice:?}"
    );
    fixture.release(&slice);
    let read = fixture.read(slice.next.0).expect("the intact batches are readable");
    assert_eq!(contents_of(&read).first(), Some(&slice.next.0));
    assert!(slice.span.size + read.len() <= evicted_position as usize, "the copying read also ends before the corrupt page");
}

#[test]
fn truncation_during_a_reread_falls_back_to_a_copying_read() {
    let mut fixture = Fixture::new("cut-hole");
    fixture.with_evicted_page(|_| {});
    assert!(matches!(fixture.request_read_sized(0, LARGE), ReadOutcome::Pending));
    fixture.partition_op(PartitionOp::Truncate { to: Offset(3) });
    let Event::Read { result, .. } = fixture.await_event(|event| matches!(event, Event::FileRegion { .. } | Event::Read { .. }))
    else {
        panic!("got a file region while a truncation is pending");
    };
    assert_eq!(contents_of(result.expect("whole").bytes())[..3], [0, 1, 2]);
    fixture.await_event(|event| matches!(event, Event::Done { request_id: RequestId(9), .. }));
}

#[test]
fn read_starting_inside_a_verified_range_is_followed_by_a_file_region() {
    let mut fixture = Fixture::new("beside");
    // There is a range boundary every four batches.
    let read = fixture.read(2).expect("whole");
    let next = contents_of(&read).last().expect("some") + 1;
    fixture.expect_region(next);
}

#[test]
fn truncation_recalls_file_regions_and_waits_for_their_release() {
    let mut fixture = Fixture::new("cut");
    let slice = fixture.expect_region(0);
    let before = fixture.bytes(&slice);
    fixture.partition_op(PartitionOp::Truncate { to: Offset(3) });
    assert!(!fixture.is_op_done());
    assert!(fixture.is_recalled(&slice));
    assert_eq!(fixture.bytes(&slice), before, "a partly sent response must still see the same bytes");
    assert!(matches!(fixture.ask(10), ReadOutcome::Pending), "no new regions are handed out during the truncation");
    fixture.release(&slice);
    fixture.await_event(|event| matches!(event, Event::Done { request_id: RequestId(9), .. }));
    let response = fixture.await_event(|event| matches!(event, Event::Read { .. }));
    let is_out_of_range = matches!(response, Event::Read { result: Err(ReadError::OutOfRange { end: Offset(3), .. }), .. });
    assert!(is_out_of_range, "a read during the truncation must see the truncated log: {response:?}");
    // Earlier verification does not apply to data appended after the truncation.
    (0..30).for_each(|content| fixture.append(500 + content));
    assert_eq!(contents_of(&fixture.read(0).expect("whole"))[..5], [0, 1, 2, 500, 501], "the range is verified again");
    let slice = fixture.expect_region(0);
    assert_eq!(contents_of(&fixture.bytes(&slice))[..5], [0, 1, 2, 500, 501]);
}

#[test]
fn truncation_waits_for_a_send_that_another_thread_has_started_without_a_lease() {
    let mut fixture = Fixture::new("cut-during-send");
    let region = fixture.expect_region(0);
    fixture.release(&region);
    let sending = region.span.file().expect("the file is still open");
    fixture.partition_op(PartitionOp::Truncate { to: Offset(3) });
    // A truncation that does not wait still needs several syncs.
    assert!((0..50).all(|_| !fixture.is_op_done()));
    assert!(region.span.file().is_none(), "no further send may start");
    drop(sending);
    fixture.await_event(|event| matches!(event, Event::Done { request_id: RequestId(9), .. }));
}

#[test]
fn retention_recalls_file_regions_and_waits_for_their_release() {
    let mut fixture = Fixture::new("retention");
    let slice = fixture.expect_region(0);
    let to = fixture.base_of(40);
    fixture.partition_op(PartitionOp::LogStart { to: Offset(to) });
    // The log start moves immediately. Only the file's deletion waits.
    fixture.await_event(|event| matches!(event, Event::Done { request_id: RequestId(9), .. }));
    fixture.checkpoint();
    fixture.await_event(|event| matches!(event, Event::Recalled { lease, .. } if *lease == slice.lease));
    assert!(fixture.path(0).exists());
    fixture.release(&slice);
    for _ in 0..WAITS_MAX {
        if !fixture.path(0).exists() {
            return;
        }
        fixture.run_ticks();
    }
    panic!("the segment was not deleted after its region was released");
}

#[test]
fn deletion_recalls_file_regions_and_waits_for_their_release() {
    let mut fixture = Fixture::new("deletion");
    let (one, other) = (fixture.expect_region(0), fixture.expect_region(0));
    fixture.harness.catalog.live.remove(&id(1));
    fixture.harness.catalog.deleted.insert(id(1).topic);
    fixture.partition_op(PartitionOp::Delete);
    assert!(!fixture.is_op_done());
    assert!(fixture.is_recalled(&one) && fixture.is_recalled(&other));
    fixture.release(&one);
    assert!(!fixture.is_op_done());
    fixture.release(&other);
    fixture.await_event(|event| matches!(event, Event::Done { request_id: RequestId(9), .. }));
}

#[test]
fn oldest_file_region_is_recalled_when_the_lease_limit_is_reached() {
    let mut fixture = Fixture::new("bounded");
    let mut held = Vec::new();
    while let ReadOutcome::FileRegion(slice) = fixture.ask(0) {
        held.push(slice);
        assert!(held.len() < 1000);
    }
    fixture.run_ticks();
    assert!(fixture.is_recalled(&held[0]) && !fixture.is_recalled(&held[1]));
    fixture.release(&held[0]);
    fixture.expect_region(0);
}

/// The fast path holds no lease that would keep the file open.
#[test]
fn frequently_sent_file_stays_open() {
    let mut fixture = Fixture::new("looked-at");
    let config = LogConfig { durability: Durability::Buffered, ..LogConfig::default() };
    let paths = DataPaths::new(&fixture.harness.data);
    let file_of = |fixture: &mut Fixture, (number, handle): (u8, u32)| {
        // Under memory pressure the kernel may already have evicted the recent writes.
        std::fs::read(paths.log(&id(number), SegmentName::appended(Offset(0)))).expect("readable");
        match fixture.shard().store.try_read(handle, Generation::APPENDED, Offset(0)..Offset::MAX, READ) {
            TryRead::InFile { span, .. } => span.file,
            other => panic!("partition {number}: {other:?}"),
        }
    };
    let busy = (1, fixture.handle);
    let file = file_of(&mut fixture, busy);
    let mut others = Vec::new();
    for number in 2..100 {
        fixture.create(number, config);
        (0..4).for_each(|content| fixture.append(content));
        others.push((number, fixture.handle));
    }
    // Skip the last partitions, whose batches are still in the ring.
    for other in &others[..others.len() - 10] {
        file_of(&mut fixture, *other);
        assert_eq!(file_of(&mut fixture, busy), file, "the busy file was closed to open {other:?}");
    }
}

#[test]
fn a_region_outlives_a_swap_and_later_regions_span_the_gaps() {
    let mut fixture = Fixture::new("compacted");
    fixture.create(2, LogConfig { segment_size_max: 256 << 10, durability: Durability::Buffered, ..LogConfig::default() });
    (0..BATCHES).for_each(|offset| fixture.append_batch(&keyed(offset, BATCH - 100)));
    fixture.checkpoint();
    let (old, handle) = (fixture.expect_region(0), fixture.handle);
    let config = CompactionConfig { file_delete_delay_ms: 0, ..CompactionConfig::default() };
    fixture.shard().store.configure_compaction(handle, Some(config)).unwrap();
    let plan = fixture.shard().store.plan_cleaning(handle).expect("closed segments are checkpointed");
    let result = run_cleaner(&fixture.harness, &plan, 1 << 12).unwrap();
    assert!(fixture.shard().store.swap_cleaned(handle, &plan, &result));

    let read = fixture.read(1).unwrap();
    let new = fixture.expect_region(1);
    assert!(new.span.size == read.len() && read.len() > 2 * BATCH && new.next > Offset(12), "{new:?}");
    fixture.await_event(|event| matches!(event, Event::Recalled { lease, .. } if *lease == old.lease));
    assert!(plan.segments[0].path.exists(), "the file stays until its lease is released");
    fixture.release(&old);
    (0..WAITS_MAX / 20).take_while(|_| plan.segments[0].path.exists()).for_each(|_| fixture.run_ticks());
    assert!(!plan.segments[0].path.exists() && !fixture.is_recalled(&new));
}

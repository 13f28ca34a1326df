use super::*;
use crate::io::suite::{finish, patterned, run_again, Bed};
use crate::io::{AlignedBuffer, Blocking, EventFd, SyncMethod, BLOCK_SIZE};
use std::os::fd::OwnedFd;

const BLOCK: u64 = BLOCK_SIZE as u64;

/// Few descriptors are allowed here: the ring's table is as small, and what does not fit is an ordinary descriptor.
#[test]
fn files_beyond_the_table_are_ordinary_descriptors() {
    let this = "io::uring::tests::files_beyond_the_table_are_ordinary_descriptors";
    if run_again::with_few_descriptors(this) {
        return;
    }
    let bed = Bed::uring();
    let mut io = UringIo::new().expect("io_uring");
    let slots = io.free_slots.len();
    assert_eq!(slots, run_again::DESCRIPTORS_ALLOWED as usize);
    let buffer = AlignedBuffer::new(BLOCK_SIZE);
    for round in 0..3 {
        let open = |index| {
            let path = bed.path(&format!("{round}-{index}"));
            std::fs::write(&path, [7; 10]).expect("writes");
            Blocking::new(&mut io).open(&path, OpenMode::Read).expect("opens")
        };
        let files: Vec<FileId> = (0..slots + 8).map(open).collect();
        assert_eq!(io.free_slots.len(), 0);
        for file in &files {
            let read = Op::Read { file: *file, position: 0, target: buffer.piece(0, 100) };
            assert_eq!(Blocking::new(&mut io).call(read), Ok(10));
        }
        let closes = files.into_iter().map(|file| Op::Close { file }).collect();
        assert!(Blocking::new(&mut io).all(closes).iter().all(Result::is_ok));
        assert_eq!(io.free_slots.len(), slots, "every slot is free again");
    }
}

/// The kernel's note may come behind the work that it announces, when that was done on the way.
#[test]
fn a_note_of_work_that_is_done_already_holds_nobody_up() {
    let bed = Bed::uring();
    let mut io = UringIo::new().expect("io_uring");
    io.ring.has_empty_note = true;
    for is_watched in [false, true] {
        if is_watched {
            io.wakeup_fd();
        }
        let mut completions = Vec::new();
        io.poll(&mut completions);
        assert!(completions.is_empty());
        let mut blocking = Blocking::new(&mut io);
        let file = blocking.open(&bed.path("f"), OpenMode::Write).expect("opens");
        blocking.sync(file).expect("syncs");
        blocking.close(file).expect("closes");
    }
}

/// No signal comes for it any more, nor for anything that ends behind it.
#[test]
fn work_that_the_kernel_cannot_reach_yet_is_not_slept_on() {
    let bed = Bed::uring();
    let mut io = UringIo::new().expect("io_uring");
    let signals = EventFd::duplicate(io.wakeup_fd().expect("a descriptor")).expect("duplicates");
    io.submit(1, Op::MakeDir { path: bed.path("d") });
    io.flush();
    assert!(signals.wait(20_000));
    io.ring.futile_enters = 10;
    let mut completions = Vec::new();
    io.poll(&mut completions);
    assert_eq!(completions.len(), 1);
}

#[test]
fn a_small_buffered_write_is_done_when_its_flush_returns() {
    let bed = Bed::uring();
    let mut io = UringIo::new().expect("io_uring");
    let mut blocking = Blocking::new(&mut io);
    let file = blocking.open(&bed.path("f"), OpenMode::Write).expect("opens");
    let other = blocking.open(&bed.path("g"), OpenMode::Write).expect("opens");
    let buffer = AlignedBuffer::new(BLOCK_SIZE);
    let write = |position| Op::Write { file, position, pieces: vec![buffer.piece(0, 100), buffer.piece(100, 1)], durable: None };
    let mut completions = Vec::new();
    io.submit(1, write(0));
    io.flush_and_take(&mut completions);
    assert_eq!(completions.iter().map(|done| (done.token, done.result)).collect::<Vec<_>>(), [(1, Ok(101))]);
    assert_eq!(io.in_flight(), 0);
    io.submit(2, Op::Sync { file: other });
    io.submit(3, write(101));
    io.flush_and_take(&mut completions);
    assert!(completions.iter().all(|done| done.token != 3), "none while a file is synced");
    while io.in_flight() > 0 {
        io.wait(&mut completions);
    }
    io.submit(4, Op::Close { file });
    io.submit(5, Op::Write { file: other, position: 0, pieces: vec![buffer.piece(0, 8)], durable: None });
    io.submit(6, Op::Close { file: other });
    while io.in_flight() > 0 {
        io.wait(&mut completions);
    }
    assert!(completions.iter().all(|done| done.result.is_ok()), "a Close waits for a write that goes inline");
}

#[test]
fn whole_blocks_never_enter_the_page_cache_and_their_descriptor_closes_with_the_file() {
    let bed = Bed::uring();
    if !PageCache::Direct.is_possible_in(&bed.root) {
        return;
    }
    for io in [UringIo::new().expect("io_uring"), UringIo::on_an_old_kernel()] {
        let mut io = io.with_page_cache(PageCache::Direct);
        let path = bed.path("f");
        let buffer = AlignedBuffer::new(1 << 20);
        let file = Blocking::new(&mut io).open(&path, OpenMode::Write).expect("opens");
        for (position, size) in [(0, 128 << 10), (128 << 10, 1 << 20)] {
            let pieces = vec![buffer.piece(0, size)];
            let written = Blocking::new(&mut io).call(Op::Fill { file, position, pieces, is_awaited: false });
            assert_eq!(written, Ok(size as u64));
        }
        let shared = SharedFile::open(&path).expect("opens");
        assert!((0..288).all(|page| !shared.is_resident(page * BLOCK, BLOCK_SIZE)));
        assert_eq!(io.around.open_count(), 1);
        assert_eq!(io.staged_size(), 0, "they lay in step");
        Blocking::new(&mut io).call(Op::Close { file }).expect("closes");
        assert_eq!(io.around.open_count(), 0);
    }
}

/// None where nothing goes around the page cache.
fn open_for_whole_blocks(bed: &Bed, path: &Path) -> Option<(UringIo, FileId)> {
    PageCache::Direct.is_possible_in(&bed.root).then(|| {
        let mut io = UringIo::new().expect("io_uring").with_page_cache(PageCache::Direct);
        let file = Blocking::new(&mut io).open(path, OpenMode::Write).expect("opens");
        (io, file)
    })
}

/// All but a block of it. What goes around the page cache from there is copied, and so counted.
fn out_of_step(buffer: &AlignedBuffer) -> Piece {
    buffer.piece(1, buffer.size() - BLOCK_SIZE)
}

#[test]
fn of_pieces_in_step_only_the_edges_are_copied() {
    let bed = Bed::uring();
    let path = bed.path("f");
    let Some((mut io, file)) = open_for_whole_blocks(&bed, &path) else { return };
    let buffer = patterned(1 << 20, 9);
    // As in a ring: each a block behind the one before it, but for the third, of which all is copied.
    let (mut pieces, mut expected) = (Vec::new(), Vec::new());
    for (index, size) in [70_001, 65_000, 50_000, 77_143].into_iter().enumerate() {
        pieces.push(buffer.piece(expected.len() + index * BLOCK_SIZE + usize::from(index == 2), size));
        expected.extend_from_slice(pieces[index].bytes());
    }
    let fill = Op::Fill { file, position: 0, pieces: pieces.clone(), is_awaited: false };
    assert_eq!(Blocking::new(&mut io).call(fill), Ok(64 * BLOCK));
    assert_eq!(Blocking::new(&mut io).call(Op::Deposit { file, position: 64 * BLOCK, pieces }), Ok(64 * BLOCK));
    // The block that the first two share, and those that the third touches.
    assert_eq!(io.staged_size(), 2 * (1 + 14) * BLOCK);
    let shared = SharedFile::open(&path).expect("opens");
    assert!((0..128).all(|page| !shared.is_resident(page * BLOCK, BLOCK_SIZE)), "the device has refused them");
    assert!(std::fs::read(&path).expect("reads") == expected.repeat(2));
}

/// Answers EINVAL to whatever is no number, as a filesystem that takes O_DIRECT when a file is opened, and no write by it.
fn refusing_descriptor() -> OwnedFd {
    std::fs::File::options().write(true).open("/proc/self/oom_score_adj").expect("opens").into()
}

#[test]
fn whole_blocks_that_are_refused_around_the_page_cache_pass_it() {
    let bed = Bed::uring();
    let path = bed.path("f");
    let Some((mut io, file)) = open_for_whole_blocks(&bed, &path) else { return };
    io.around.put_descriptor(file, refusing_descriptor());
    let size = 128 << 10;
    let buffer = patterned(8 * size + BLOCK_SIZE, 5);
    let whole = out_of_step(&buffer);
    for round in 0..2 {
        for token in round * 4..round * 4 + 4 {
            let pieces = vec![whole.cut(token * size, size)];
            io.submit(token as u64, Op::Fill { file, position: (token * size) as u64, pieces, is_awaited: false });
        }
        for completion in finish(&mut io) {
            assert_eq!(completion.result, Ok(size as u64), "{}", completion.token);
        }
    }
    assert!(std::fs::read(&path).expect("reads") == whole.bytes());
    // Those of the first round that had begun; nothing was tried again.
    assert_eq!(io.staged_size(), 2 * size as u64);
    Blocking::new(&mut io).call(Op::Close { file }).expect("closes");
}

/// Of a file with a journal's writes under way, closed behind them, and one that nobody waits for in between.
#[test]
fn a_close_waits_for_what_is_synced_and_nothing_of_it_enters_the_ring() {
    let bed = Bed::uring();
    let mut io = UringIo::new().expect("io_uring");
    let path = bed.path("f");
    let file = Blocking::new(&mut io).open(&path, OpenMode::Direct).expect("opens");
    let buffer = patterned(8 * BLOCK_SIZE, 3);
    let before = io.ring.system_calls;
    for index in 0..8 {
        let pieces = vec![buffer.piece(index * BLOCK_SIZE, BLOCK_SIZE)];
        let durable = Some([SyncMethod::Linked, SyncMethod::Dsync][index % 2]);
        io.submit(index as u64, Op::Write { file, position: index as u64 * BLOCK, pieces, durable });
    }
    io.flush();
    assert_eq!(io.ring.system_calls, before);
    io.submit(8, Op::Close { file });
    let completions = finish(&mut io);
    assert_eq!(completions.last().map(|last| (last.token, last.result)), Some((8, Ok(0))));
    assert!(std::fs::read(&path).expect("reads") == buffer.bytes());
}

#[test]
fn whoever_waits_hears_of_what_ends_first_be_it_of_a_thread_or_of_the_ring() {
    let bed = Bed::uring();
    let mut io = UringIo::new().expect("io_uring");
    let file = Blocking::new(&mut io).open(&bed.path("f"), OpenMode::Direct).expect("opens");
    let buffer = patterned(2 * BLOCK_SIZE, 3);
    let write = || Op::Write { file, position: 0, pieces: vec![buffer.piece(0, BLOCK_SIZE)], durable: Some(SyncMethod::Linked) };
    Blocking::new(&mut io).call(write()).expect("writes");
    let mut reads_alone = 0;
    for _ in 0..100 {
        let mut completions = Vec::new();
        io.submit(0, write());
        io.submit(1, Op::Read { file, position: 0, target: buffer.piece(BLOCK_SIZE, BLOCK_SIZE) });
        io.wait(&mut completions);
        reads_alone += usize::from(completions.iter().all(|done| done.token == 1));
        while io.in_flight() > 0 {
            io.wait(&mut completions);
        }
        assert_eq!(completions.iter().map(|done| done.result).collect::<Vec<_>>(), [Ok(BLOCK); 2]);
    }
    assert!(reads_alone > 0, "a read never ended before a write that is synced");
}

/// A thread that is given whole blocks sleeps until it has memory for them.
#[test]
fn whole_blocks_however_many_leave_threads_for_commits() {
    let bed = Bed::uring();
    let path = bed.path("f");
    let Some((mut io, file)) = open_for_whole_blocks(&bed, &path) else { return };
    let (count, size) = (32, 128 << 10);
    let buffer = patterned(count * size + BLOCK_SIZE, 7);
    let whole = out_of_step(&buffer);
    for index in 0..count {
        let pieces = vec![whole.cut(index * size, size)];
        io.submit(index as u64, Op::Fill { file, position: (index * size) as u64, pieces, is_awaited: false });
    }
    io.submit(count as u64, Op::Close { file });
    io.flush();
    let staged_size = io.staged_size();
    let completions = finish(&mut io);
    assert_eq!(staged_size, 2 * size as u64, "so many have a thread");
    assert_eq!(completions.last().map(|last| (last.token, last.result)), Some((count as u64, Ok(0))));
    assert_eq!(io.synced_time(), Duration::ZERO, "none of them is a commit");
    assert!(std::fs::read(&path).expect("reads") == whole.bytes());
}

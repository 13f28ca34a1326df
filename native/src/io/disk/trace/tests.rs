use super::*;
use crate::io::disk::sim::{SimDisk, SimIo, TraceError, TraceReader, TraceRecord, TracedOp};
use crate::io::{AlignedBuffer, Blocking, FileId, IoError, OpenMode};
use proptest::prelude::*;
use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};

/// A temporary file path, removed on drop.
struct TempFile(PathBuf);

impl TempFile {
    fn new() -> Self {
        static NUMBER: AtomicU64 = AtomicU64::new(0);
        let name = format!("millrace-trace-{}-{}", std::process::id(), NUMBER.fetch_add(1, Ordering::Relaxed));
        Self(std::env::temp_dir().join(name))
    }

    fn bytes(&self) -> Vec<u8> {
        std::fs::read(&self.0).expect("the trace exists")
    }

    fn records(&self) -> Vec<TraceRecord> {
        let reader = TraceReader::open(&self.0).expect("a trace");
        reader.map(|record| record.expect("whole")).collect()
    }
}

impl Drop for TempFile {
    fn drop(&mut self) {
        let _ = std::fs::remove_file(&self.0);
    }
}

fn traced(trace: &Trace) -> TraceIo {
    let disk = SimDisk::seeded(1);
    disk.put_dir(Path::new("/d"));
    TraceIo::new(Box::new(SimIo::new(&disk)), trace)
}

fn submit(io: u32, operation: u64, op: TracedOp) -> TraceRecord {
    TraceRecord::Submit { io, operation, op }
}

fn complete(io: u32, operation: u64, result: IoResult<u64>) -> TraceRecord {
    TraceRecord::Complete { io, operation, result }
}

#[test]
fn operations_and_notes_are_recorded_in_order() {
    let temp_file = TempFile::new();
    let trace = Trace::create(&temp_file.0).expect("creates");
    let mut io = traced(&trace);
    let mut buffer = AlignedBuffer::new(4096);
    buffer.bytes_mut()[..6].copy_from_slice(b"abcdef");
    let mut blocking = Blocking::new(&mut io);
    let file = blocking.open(Path::new("/d/f"), OpenMode::Write).expect("opens");
    blocking.write_durably(file, 7, &[buffer.io_slice(0, 4), buffer.io_slice(4, 2)]).expect("writes");
    trace.note(42, b"ack");
    let flushed_by_note = temp_file.records();
    assert_eq!(blocking.call(Op::Unlink { path: "/none".into() }), Err(IoError::NOT_FOUND));
    let write = TracedOp::Write { file, position: 7, bytes: b"abcdef".to_vec(), is_durable: true };
    let expected = vec![
        submit(0, 0, TracedOp::Open { path: "/d/f".into(), mode: OpenMode::Write }),
        complete(0, 0, Ok(u64::from(file.0))),
        submit(0, 1, write),
        complete(0, 1, Ok(6)),
        TraceRecord::Note { kind: 42, bytes: b"ack".to_vec() },
        submit(0, 2, TracedOp::Unlink { path: "/none".into() }),
        complete(0, 2, Err(IoError::NOT_FOUND)),
    ];
    assert_eq!(flushed_by_note, expected[..5], "a note flushes all earlier records");
    assert_eq!(temp_file.records(), expected, "so does a completion");
    trace.flush().expect("whole");
}

#[test]
fn every_operation_reads_back_as_it_was_submitted() {
    let temp_file = TempFile::new();
    let trace = Trace::create(&temp_file.0).expect("creates");
    let mut io = traced(&trace);
    let file = FileId(9);
    let buffer = AlignedBuffer::new(4096);
    let modes = [OpenMode::Read, OpenMode::Write, OpenMode::CreateNew, OpenMode::Direct, OpenMode::Directory];
    let mut expected = Vec::new();
    for mode in modes {
        io.submit(0, Op::Open { path: "/none/x".into(), mode });
        expected.push(TracedOp::Open { path: "/none/x".into(), mode });
    }
    for is_durable in [false, true] {
        io.submit(0, Op::Write { file, position: 1 << 40, slices: vec![buffer.io_slice(0, 5)], is_durable });
        expected.push(TracedOp::Write { file, position: 1 << 40, bytes: vec![0; 5], is_durable });
    }
    let rest = [
        (
            Op::DirectWrite { file, position: 4096, slices: vec![buffer.io_slice(0, 5)] },
            TracedOp::DirectWrite { file, position: 4096, bytes: vec![0; 5] },
        ),
        (Op::Close { file }, TracedOp::Close { file }),
        (Op::Read { file, position: 3, target: buffer.io_slice(0, 8) }, TracedOp::Read { file, position: 3, size: 8 }),
        (Op::Sync { file }, TracedOp::Sync { file }),
        (Op::StartWriteback { file, position: 1, size: 2 }, TracedOp::StartWriteback { file, position: 1, size: 2 }),
        (Op::Allocate { file, position: 1, size: 2 }, TracedOp::Allocate { file, position: 1, size: 2 }),
        (Op::SetSize { file, size: 5 }, TracedOp::SetSize { file, size: 5 }),
        (Op::MakeDir { path: "/d".into() }, TracedOp::MakeDir { path: "/d".into() }),
        (Op::Rename { from: "/1".into(), to: "/2".into() }, TracedOp::Rename { from: "/1".into(), to: "/2".into() }),
        (Op::Unlink { path: "/3".into() }, TracedOp::Unlink { path: "/3".into() }),
        (Op::RemoveDir { path: "/4".into() }, TracedOp::RemoveDir { path: "/4".into() }),
    ];
    for (op, traced) in rest {
        io.submit(0, op);
        expected.push(traced);
    }
    trace.flush().expect("whole");
    let expected: Vec<_> = (0..).zip(expected).map(|(operation, op)| submit(0, operation, op)).collect();
    assert_eq!(temp_file.records(), expected);
}

#[test]
fn two_ios_share_a_trace_and_keep_their_own_tokens() {
    let temp_file = TempFile::new();
    let trace = Trace::create(&temp_file.0).expect("creates");
    let (mut first, mut second) = (traced(&trace), traced(&trace));
    first.submit(5, Op::MakeDir { path: "/a".into() });
    second.submit(5, Op::MakeDir { path: "/d".into() });
    first.submit(5, Op::MakeDir { path: "/b".into() });
    let mut completions = Vec::new();
    while first.in_flight() + second.in_flight() > 0 {
        first.wait(&mut completions);
        second.wait(&mut completions);
    }
    assert!(completions.iter().all(|completion| completion.token == 5));
    trace.flush().expect("whole");
    let records = temp_file.records();
    assert_eq!(records.len(), 6);
    assert!(records.contains(&complete(1, 1, Err(IoError::EXISTS))));
    assert!(records.contains(&complete(0, 2, Ok(0))));
}

/// A trace of three notes.
fn sample() -> Vec<u8> {
    let temp_file = TempFile::new();
    let trace = Trace::create(&temp_file.0).expect("creates");
    (0..3).for_each(|kind| trace.note(kind, &[7; 100]));
    temp_file.bytes()
}

fn read(bytes: &[u8]) -> (usize, Option<TraceError>) {
    let reader = match TraceReader::new(bytes) {
        Ok(reader) => reader,
        Err(error) => return (0, Some(error)),
    };
    let mut count = 0;
    for record in reader {
        match record {
            Ok(_) => count += 1,
            Err(error) => return (count, Some(error)),
        }
    }
    (count, None)
}

#[test]
fn a_truncated_trace_yields_its_complete_records_and_the_position() {
    let bytes = sample();
    let record = (bytes.len() - 16) / 3;
    for size in 0..=bytes.len() {
        let expected = match size {
            0..16 => (0, Some(TraceError::NotATrace)),
            _ if (size - 16) % record == 0 => ((size - 16) / record, None),
            _ => {
                let count = (size - 16) / record;
                (count, Some(TraceError::Truncated { position: (16 + count * record) as u64 }))
            }
        };
        assert_eq!(read(&bytes[..size]), expected, "size {size}");
    }
}

#[test]
fn foreign_and_newer_headers_are_rejected() {
    let mut bytes = sample();
    bytes[8] = 2;
    assert_eq!(read(&bytes), (0, Some(TraceError::Newer { version: 2 })));
    bytes[8] = 0;
    assert_eq!(read(&bytes), (0, Some(TraceError::NotATrace)));
    bytes[0] = b'x';
    assert_eq!(read(&bytes), (0, Some(TraceError::NotATrace)));
}

#[test]
fn a_write_failure_is_reported_by_flush() {
    let trace = Trace::create(Path::new("/dev/full")).expect("opens");
    trace.note(1, b"lost");
    assert_eq!(trace.flush(), Err(IoError::NO_SPACE));
    assert_eq!(trace.flush(), Err(IoError::NO_SPACE), "the error is sticky");
}

proptest! {
    #[test]
    fn a_flipped_bit_is_detected(at in 16usize..372, bit in 0u8..8) {
        let mut bytes = sample();
        prop_assert_eq!(bytes.len(), 16 + 3 * 113);
        let at = at.min(bytes.len() - 1);
        bytes[at] ^= 1 << bit;
        let (count, error) = read(&bytes);
        prop_assert_eq!(count, (at - 16) / 113);
        let is_found = matches!(error, Some(TraceError::Damaged { .. } | TraceError::Truncated { .. }));
        prop_assert!(is_found, "{:?}", error);
    }

    #[test]
    fn arbitrary_bytes_do_not_cause_a_panic(bytes in prop::collection::vec(any::<u8>(), 0..300)) {
        let mut file = super::format::header().to_vec();
        file.extend(super::format::frame(&bytes));
        file.extend(&bytes);
        let (count, _) = read(&file);
        prop_assert!(count <= 1);
    }
}

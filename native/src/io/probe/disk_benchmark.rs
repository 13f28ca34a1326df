//! Disk benchmark that imitates the broker's I/O: it keeps a fixed number of operations in flight and starts the next as
//! soon as one completes.
//!
//! The broker makes most batches durable in its *journal*, a pre-written write-ahead file. A large amount goes as a *direct
//! append*: it is written straight to its segment and synced there, and the journal gets only a small entry.

use super::directory::ScratchFile;
use crate::io::{AlignedBuffer, BLOCK_SIZE, Blocking, Completion, FileId, Io, IoError, IoResult, Op, OpenMode};
use std::path::Path;
use std::time::{Duration, Instant};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DiskWorkload {
    /// Durable writes that cycle through a pre-written file, like the journal.
    Synced,
    /// A durable write to a new file plus a one-block journal entry in the pre-written file, like a direct append.
    DirectAppend,
    /// Sequential writes to a new file that is synced at the end, like segment writeback.
    SequentialWrite,
    /// Sequential preallocation of a new file, without writes.
    Preallocate,
}

/// Parameters of a measurement. It stops at the time budget or the count, whichever comes first, so a slow disk yields fewer
/// samples (at least one) instead of a long wait.
#[derive(Clone, Copy, Debug)]
pub struct DiskBenchmark {
    pub work: DiskWorkload,
    /// Size of each write, in bytes. A multiple of the block size.
    pub size: usize,
    /// Queue depth: the number of operations in flight.
    pub depth: usize,
    pub budget: Duration,
    pub count_max: usize,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DiskMeasurement {
    /// Latencies from submission to completion, sorted.
    pub samples: Vec<Duration>,
    /// Total time, including the final sync of a new file.
    pub elapsed: Duration,
}

/// Minimum size, in blocks, of the file that is written cyclically.
const BLOCK_COUNT: usize = 64;

/// Space preallocated for the segment file, as for real segments. No measurement writes much more.
const RESERVED_SIZE: u64 = 192 << 20;

/// Runs a measurement through the broker's `Io`, on temporary files in `directory`.
///
/// # Errors
/// Fails on an error from the directory or the disk, or on a short write.
pub fn measure_disk(io: &mut dyn Io, directory: &Path, spec: &DiskBenchmark) -> IoResult<DiskMeasurement> {
    let mode = if is_sequential(spec.work) { OpenMode::Write } else { OpenMode::Direct };
    let mut blocking = Blocking::new(io);
    let file = open_scratch(&mut blocking, directory, mode)?;
    let segment = match spec.work {
        DiskWorkload::DirectAppend => Some(open_segment(&mut blocking, directory)?),
        _ => None,
    };
    let measured = run_workload(&mut blocking, file, segment, spec);
    for file in [Some(file), segment].into_iter().flatten() {
        blocking.close(file)?;
    }
    measured
}

/// Whether the workload extends a new file sequentially from its start.
fn is_sequential(work: DiskWorkload) -> bool {
    matches!(work, DiskWorkload::SequentialWrite | DiskWorkload::Preallocate)
}

fn open_segment(io: &mut Blocking<'_>, directory: &Path) -> IoResult<FileId> {
    let file = open_scratch(io, directory, OpenMode::Write)?;
    io.call(Op::Allocate { file, position: 0, size: RESERVED_SIZE })?;
    Ok(file)
}

/// Opens a temporary file and unlinks it, so nothing is left behind if the process is killed.
fn open_scratch(io: &mut Blocking<'_>, directory: &Path, mode: OpenMode) -> IoResult<FileId> {
    let scratch = ScratchFile::create(directory)?;
    io.open(scratch.path(), mode)
}

fn run_workload(io: &mut Blocking<'_>, file: FileId, segment: Option<FileId>, spec: &DiskBenchmark) -> IoResult<DiskMeasurement> {
    let memory = AlignedBuffer::new(spec.size);
    let cycle_length = cycle_length_of(spec);
    if !is_sequential(spec.work) {
        prepare(io, file, cycle_length * spec.size)?;
    }
    let mut run = TimedIo::new(file, segment, spec, memory, cycle_length);
    let begin = Instant::now();
    run.run_until(io.io(), begin + spec.budget);
    if let Some(new) = segment.or((spec.work == DiskWorkload::SequentialWrite).then_some(file)) {
        io.sync(new)?;
    }
    let elapsed = begin.elapsed();
    run.samples.sort_unstable();
    run.failure.map_or(Ok(DiskMeasurement { samples: run.samples, elapsed }), Err)
}

/// Size of the pre-written file, in units of the operation size.
fn cycle_length_of(spec: &DiskBenchmark) -> usize {
    (spec.depth * 2).max((BLOCK_COUNT * BLOCK_SIZE).div_ceil(spec.size))
}

/// Pre-writes the file. A first write also allocates blocks, which the journal does in advance.
fn prepare(io: &mut Blocking<'_>, file: FileId, size: usize) -> IoResult<()> {
    let chunk_size = size.min(1 << 20);
    let memory = AlignedBuffer::new(chunk_size);
    for position in (0..size).step_by(chunk_size) {
        io.write(file, position as u64, &[memory.io_slice(0, chunk_size.min(size - position))])?;
    }
    io.sync(file)
}

struct TimedIo<'ask> {
    file: FileId,
    segment: Option<FileId>,
    spec: &'ask DiskBenchmark,
    memory: AlignedBuffer,
    /// Operations after which the position in the pre-written file wraps around.
    cycle_length: usize,
    /// Start time per slot. A slot's index is the token of its operation; higher tokens belong to the slot's
    /// direct append.
    started_at: Vec<Instant>,
    /// Operations in flight per slot. A direct append has two, and then the sync of its segment.
    in_flight: Vec<usize>,
    free: Vec<usize>,
    next: usize,
    samples: Vec<Duration>,
    failure: Option<IoError>,
}

impl<'ask> TimedIo<'ask> {
    fn new(file: FileId, segment: Option<FileId>, spec: &'ask DiskBenchmark, memory: AlignedBuffer, cycle_length: usize) -> Self {
        Self {
            file,
            segment,
            spec,
            memory,
            cycle_length,
            started_at: vec![Instant::now(); spec.depth],
            in_flight: vec![0; spec.depth],
            free: (0..spec.depth).collect(),
            next: 0,
            samples: Vec::new(),
            failure: None,
        }
    }

    /// Runs the workload. Returns only when nothing is in flight, because the operations borrow the buffer.
    fn run_until(&mut self, io: &mut dyn Io, end: Instant) {
        let mut completions: Vec<Completion> = Vec::new();
        loop {
            while self.may_start(end) {
                self.begin(io);
            }
            if io.in_flight() == 0 {
                return;
            }
            io.wait(&mut completions);
            completions.drain(..).for_each(|completion| self.on_completion(io, &completion));
        }
    }

    fn may_start(&self, end: Instant) -> bool {
        let is_wanted = self.next < self.spec.depth || Instant::now() < end;
        self.failure.is_none() && !self.free.is_empty() && self.next < self.spec.count_max && is_wanted
    }

    fn begin(&mut self, io: &mut dyn Io) {
        let slot = self.free.pop().expect("a slot is free");
        let size = self.spec.size;
        let slice = || self.memory.io_slice(0, size);
        let at = |number: usize| (number * size) as u64;
        let file = self.file;
        let op = match self.spec.work {
            DiskWorkload::Synced => {
                Op::Write { file, position: at(self.next % self.cycle_length), slices: vec![slice()], is_durable: true }
            }
            DiskWorkload::DirectAppend => {
                let note = vec![self.memory.io_slice(0, BLOCK_SIZE)];
                Op::Write { file, position: at(self.next % self.cycle_length), slices: note, is_durable: true }
            }
            DiskWorkload::SequentialWrite => Op::DirectWrite { file, position: at(self.next), slices: vec![slice()] },
            DiskWorkload::Preallocate => Op::Allocate { file, position: at(self.next), size: size as u64 },
        };
        self.started_at[slot] = Instant::now();
        self.in_flight[slot] = 1;
        io.submit(slot as u64, op);
        if let (DiskWorkload::DirectAppend, Some(file)) = (self.spec.work, self.segment) {
            self.in_flight[slot] = 3;
            io.submit((self.spec.depth + slot) as u64, Op::DirectWrite { file, position: at(self.next), slices: vec![slice()] });
        }
        self.next += 1;
    }

    fn on_completion(&mut self, io: &mut dyn Io, Completion { token, result }: &Completion) {
        let (depth, token) = (self.spec.depth, *token as usize);
        match result {
            Ok(size) if *size as usize == self.expected_size(token) => {}
            Ok(_) => self.failure = Some(IoError::SHORT_WRITE),
            Err(error) => self.failure = Some(*error),
        }
        let slot = token % depth;
        if let Some(file) = self.segment.filter(|_| token / depth == 1) {
            io.submit((token + depth) as u64, Op::Sync { file });
        }
        self.in_flight[slot] -= 1;
        if self.in_flight[slot] > 0 {
            return;
        }
        self.samples.push(self.started_at[slot].elapsed());
        self.free.push(slot);
    }

    /// The expected result of the operation with this token.
    fn expected_size(&self, token: usize) -> usize {
        match self.spec.work {
            DiskWorkload::Preallocate => 0,
            DiskWorkload::DirectAppend if token < self.spec.depth => BLOCK_SIZE,
            DiskWorkload::DirectAppend if token >= 2 * self.spec.depth => 0,
            _ => self.spec.size,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::io::FallbackIo;

    #[test]
    fn every_workload_stops_at_the_count_or_budget_and_leaves_no_files() {
        let directory = std::env::temp_dir().join(format!("millrace-pace-{}", std::process::id()));
        std::fs::create_dir_all(&directory).unwrap();
        let mut io = FallbackIo::new().unwrap();
        let synced = [DiskWorkload::Synced, DiskWorkload::DirectAppend];
        for work in synced.into_iter().chain([DiskWorkload::SequentialWrite, DiskWorkload::Preallocate]) {
            let spec = DiskBenchmark { work, size: 2 * BLOCK_SIZE, depth: 3, budget: Duration::from_secs(60), count_max: 10 };
            assert_eq!(measure_disk(&mut io, &directory, &spec).unwrap().samples.len(), 10);
            let no_budget = DiskBenchmark { budget: Duration::ZERO, count_max: usize::MAX, ..spec };
            assert_eq!(measure_disk(&mut io, &directory, &no_budget).unwrap().samples.len(), 3);
        }
        assert_eq!(std::fs::read_dir(&directory).unwrap().count(), 0);
        std::fs::remove_dir(&directory).unwrap();
    }
}

//! The io_uring implementation of `Io`. This file translates operations into submission entries and completions into
//! results. `ring` manages the queues and wake-ups, `in_flight` holds the data that the kernel still reads, and `writes` and
//! `direct_writes` issue the two kinds of write. Read-aheads run on worker threads.

mod direct_writes;
mod in_flight;
mod ring;
pub(in crate::io) mod setup;
#[cfg(test)]
mod tests;
mod writes;

use super::calls::{DIRECTORY_PERMISSIONS, FILE_PERMISSIONS, c_string, open_flags};
use super::check::file_of;
use super::cold::{self, Locks};
use super::direct_io::DirectDescriptors;
use super::file_table::FileTable;
use super::inline::InlineWrites;
use super::threads::{Call, Finished, Job, Pool};
use crate::io::error::checked;
use crate::io::{
    Completion, DirEntry, FileId, Io, IoError, IoResult, IoThreads, Op, OpenMode, SharedFile, Token, descriptors_max,
};
use direct_writes::BounceBuffers;
use in_flight::{InFlight, InFlightTable, Retained, Stage};
use io_uring::squeue::{Entry, Flags};
use io_uring::types::{DestinationSlot, Fd, FsyncFlags};
use io_uring::{opcode, types};
use ring::{CompletedEntry, Ring};
use std::ffi::CString;
use std::os::fd::RawFd;
use std::path::Path;
use std::time::Instant;
use writes::InlineWrite;

/// The most files in the ring's registered file table. Further files use ordinary descriptors.
const SLOTS_MAX: u32 = 4096;
const SPARE_IOVECS_MAX: usize = 64;

/// Resolves relative paths against the working directory.
const CWD: Fd = Fd(libc::AT_FDCWD);

/// How the kernel identifies an open file.
#[derive(Clone, Copy)]
enum Target {
    /// A slot in the ring's file table. It needs no process descriptor and no reference counting per operation.
    Slot(u32),
    Descriptor(RawFd),
}

/// A pending ftruncate, for kernels whose io_uring does not support it.
struct Truncation {
    token: Token,
    file: FileId,
    descriptor: RawFd,
    size: u64,
}

/// Must be used on the thread that created it, which the kernel registers as the ring's single issuer.
pub struct UringIo {
    ring: Ring,
    files: FileTable<Target>,
    free_slots: Vec<u32>,
    operations: InFlightTable,
    truncations: Vec<Truncation>,
    can_set_size: bool,
    inline: InlineWrites,
    inline_writes: Vec<InlineWrite>,
    created_at: Instant,
    pool: Pool,
    /// Jobs for the worker threads that are not flushed yet, and the number of all jobs that have not finished.
    staged_jobs: Vec<Job>,
    job_count: usize,
    finished_jobs: Vec<Finished>,
    /// Completions not yet returned to the caller.
    done: Vec<Completion>,
    reaped: Vec<CompletedEntry>,
    direct: DirectDescriptors,
    bounce_buffers: BounceBuffers,
    spare_iovecs: Vec<Vec<libc::iovec>>,
    in_flight: usize,
    locks: Locks,
    cold_calls: u64,
}

impl UringIo {
    /// Creates the ring, or returns why io_uring is unavailable on this machine.
    pub fn new() -> Result<Self, String> {
        Self::over(setup::create()?)
    }

    fn over(setup_result: setup::RingSetup) -> Result<Self, String> {
        let mut ring = Ring::new(setup_result.ring, setup_result.is_deferred)?;
        // Without ftruncate in the ring, we need ordinary descriptors that we can truncate directly.
        let slots = if setup_result.can_set_size { register_slots(&mut ring) } else { 0 };
        let pool = Pool::new(&IoThreads::default(), ring.event_fd());
        Ok(Self {
            ring,
            files: FileTable::new(),
            free_slots: (0..slots).rev().collect(),
            operations: InFlightTable::default(),
            truncations: Vec::new(),
            can_set_size: setup_result.can_set_size,
            inline: InlineWrites::new(),
            inline_writes: Vec::new(),
            created_at: Instant::now(),
            pool,
            staged_jobs: Vec::new(),
            job_count: 0,
            finished_jobs: Vec::new(),
            done: Vec::new(),
            reaped: Vec::new(),
            direct: DirectDescriptors::default(),
            bounce_buffers: BounceBuffers::default(),
            spare_iovecs: Vec::new(),
            in_flight: 0,
            locks: Locks::default(),
            cold_calls: 0,
        })
    }

    // From operations to entries.

    fn start(&mut self, token: Token, op: Op) -> IoResult<()> {
        let file = file_of(&self.files, &op)?;
        match op {
            Op::Open { path, mode } => self.start_open(token, &path, mode),
            Op::Close { file } => {
                if self.files.begin_close(file, token) {
                    self.start_close(token, file);
                }
                Ok(())
            }
            Op::Read { position, target, .. } => {
                let (pointer, size) = (target.pointer(), target.size() as u32);
                let retained = Retained { _target: Some(target), ..Retained::default() };
                // Unless it is sent to a worker, the kernel allocates pages and copies on this thread, which takes milliseconds.
                let flags = if size >= 128 << 10 { Flags::ASYNC } else { Flags::empty() };
                self.start_on(token, file, retained, |fd| {
                    opcode::Read::new(fd, pointer, size).offset(position).build().flags(flags)
                });
                Ok(())
            }
            Op::ReadAhead { file, read_ahead } => {
                let Target::Descriptor(descriptor) = self.files.target(file) else { return Err(IoError::BAD_FILE) };
                self.start_job(token, file, Call::ReadAhead { descriptor, read_ahead })
            }
            Op::Write { file, position, slices, is_durable } => self.start_write(token, file, position, slices, is_durable),
            Op::DirectWrite { file, position, slices } => self.start_direct_write(token, file, position, slices),
            Op::Sync { file: id } => {
                let flags = self.sync_flags(id);
                let entry = self.entry_for(id, |fd| opcode::Fsync::new(fd).flags(flags).build());
                self.files.begin(id);
                self.inline.sync_started();
                self.push(InFlight { token, file, stage: Stage::Syncing, retained: Retained::default() }, entry);
                Ok(())
            }
            Op::StartWriteback { position, size, .. } => {
                // The entry's size field has 32 bits. Zero means "to the end of the file", which is fine for a hint beyond 4
                // GiB.
                let size = u32::try_from(size).unwrap_or(0);
                let flags = libc::SYNC_FILE_RANGE_WRITE;
                self.start_on(token, file, Retained::default(), |fd| {
                    opcode::SyncFileRange::new(fd, size).offset(position).flags(flags).build()
                });
                Ok(())
            }
            Op::Allocate { position, size, .. } => {
                let mode = libc::FALLOC_FL_KEEP_SIZE;
                self.start_on(token, file, Retained::default(), |fd| {
                    opcode::Fallocate::new(fd, size).offset(position).mode(mode).build()
                });
                Ok(())
            }
            Op::SetSize { file: id, size } => {
                self.start_set_size(token, id, size);
                Ok(())
            }
            Op::MakeDir { path } => self.start_on_paths(token, [Some(&path), None], |[path, _]| {
                opcode::MkDirAt::new(CWD, path).mode(DIRECTORY_PERMISSIONS).build()
            }),
            Op::Rename { from, to } => self
                .start_on_paths(token, [Some(&from), Some(&to)], |[from, to]| opcode::RenameAt::new(CWD, from, CWD, to).build()),
            Op::Unlink { path } => {
                self.start_on_paths(token, [Some(&path), None], |[path, _]| opcode::UnlinkAt::new(CWD, path).build())
            }
            Op::RemoveDir { path } => self.start_on_paths(token, [Some(&path), None], |[path, _]| {
                opcode::UnlinkAt::new(CWD, path).flags(libc::AT_REMOVEDIR).build()
            }),
        }
    }

    fn start_job(&mut self, token: Token, file: FileId, call: Call) -> IoResult<()> {
        self.pool.ensure_started()?;
        self.files.begin(file);
        self.stage_job(token, file, call);
        Ok(())
    }

    fn stage_job(&mut self, token: Token, file: FileId, call: Call) {
        self.job_count += 1;
        self.staged_jobs.push(Job { token, file: Some(file), opens: None, call });
    }

    fn start_open(&mut self, token: Token, path: &Path, mode: OpenMode) -> IoResult<()> {
        let path = c_string(path)?;
        if mode == OpenMode::Direct {
            // The write-ahead journal is opened in this mode, and its small writes run on our worker threads. Start those now, so
            // that a lack of threads fails the open. If it failed a journal write later, that would stop all writing.
            self.pool.ensure_started()?;
        }
        // Writable files need an ordinary descriptor, because they may be written inline or by a worker thread.
        let is_written = matches!(mode, OpenMode::Write | OpenMode::CreateNew | OpenMode::Direct);
        let slot = if is_written { None } else { self.free_slots.pop() };
        let entry = opcode::OpenAt::new(CWD, path.as_ptr()).mode(FILE_PERMISSIONS);
        let entry = match slot {
            Some(slot) => {
                let destination = DestinationSlot::try_from_slot_target(slot).expect("the slot is within the table");
                entry.flags(open_flags(mode)).file_index(Some(destination))
            }
            None => entry.flags(open_flags(mode) | libc::O_CLOEXEC),
        };
        let (is_direct, is_directory) = (mode == OpenMode::Direct, mode == OpenMode::Directory);
        let stage = Stage::Opening { slot, is_direct, is_directory };
        let retained = Retained { _strings: [Some(path), None], ..Retained::default() };
        self.push(InFlight { token, file: None, stage, retained }, entry.build());
        Ok(())
    }

    /// Submits the close. All other operations on the file have completed.
    fn start_close(&mut self, token: Token, file: FileId) {
        let target = self.files.remove(file);
        self.direct.close(file);
        let (entry, slot) = match target {
            Target::Slot(slot) => (opcode::Close::new(types::Fixed(slot)).build(), Some(slot)),
            Target::Descriptor(fd) => (opcode::Close::new(types::Fd(fd)).build(), None),
        };
        self.push(InFlight { token, file: None, stage: Stage::Closing { slot }, retained: Retained::default() }, entry);
    }

    fn start_on(&mut self, token: Token, file: Option<FileId>, retained: Retained, entry: impl FnOnce(Fd) -> Entry) {
        let id = file.expect("a file operation has a file");
        let entry = self.entry_for(id, entry);
        self.files.begin(id);
        self.push(InFlight { token, file, stage: Stage::Plain, retained }, entry);
    }

    fn start_set_size(&mut self, token: Token, id: FileId, size: u64) {
        match self.files.target(id) {
            Target::Descriptor(descriptor) if !self.can_set_size => {
                self.files.begin(id);
                self.truncations.push(Truncation { token, file: id, descriptor, size });
            }
            _ => self.start_on(token, Some(id), Retained::default(), |fd| opcode::Ftruncate::new(fd, size).build()),
        }
    }

    fn start_on_paths(
        &mut self,
        token: Token,
        paths: [Option<&Path>; 2],
        entry: impl FnOnce([*const libc::c_char; 2]) -> Entry,
    ) -> IoResult<()> {
        let mut strings: [Option<CString>; 2] = [None, None];
        for (string, path) in strings.iter_mut().zip(paths) {
            *string = path.map(c_string).transpose()?;
        }
        let pointers = [0, 1].map(|index: usize| strings[index].as_ref().map_or(std::ptr::null(), |string| string.as_ptr()));
        let retained = Retained { _strings: strings, ..Retained::default() };
        self.push(InFlight { token, file: None, stage: Stage::Plain, retained }, entry(pointers));
        Ok(())
    }

    /// Uses a full fsync for directories, because fdatasync may not persist their entries.
    fn sync_flags(&self, id: FileId) -> FsyncFlags {
        if self.files.is_directory(id) { FsyncFlags::empty() } else { FsyncFlags::DATASYNC }
    }

    fn entry_for(&self, id: FileId, entry: impl FnOnce(Fd) -> Entry) -> Entry {
        match self.files.target(id) {
            Target::Slot(slot) => entry(Fd(slot as RawFd)).flags(Flags::FIXED_FILE),
            Target::Descriptor(fd) => entry(Fd(fd)),
        }
    }

    fn push(&mut self, operation: InFlight, entry: Entry) {
        let number = u64::from(self.operations.insert(operation));
        // SAFETY: the memory that the entry points to is in `operation.retained`, which the table holds until completion.
        unsafe { self.ring.stage(entry.user_data(number)) };
    }

    // From completions to results.

    fn reap(&mut self) {
        self.ring.collect();
        let mut reaped = std::mem::take(&mut self.reaped);
        self.ring.reap(&mut reaped);
        reaped.drain(..).for_each(|entry| self.complete(&entry));
        self.reaped = reaped;
        self.reap_jobs();
    }

    fn reap_jobs(&mut self) {
        if self.job_count == 0 {
            return;
        }
        let mut finished = std::mem::take(&mut self.finished_jobs);
        self.pool.take_finished(&mut finished);
        self.job_count -= finished.len();
        for Finished { job, result, system_calls } in finished.drain(..) {
            self.cold_calls += system_calls;
            match job.call {
                Call::Copy { .. } => self.on_copied(job.token as u32),
                _ => self.finish(job.token, job.file, result),
            }
        }
        self.finished_jobs = finished;
    }

    fn complete(&mut self, entry: &CompletedEntry) {
        let InFlight { token, file, stage, retained } = self.operations.remove(entry.number as u32);
        self.recycle(retained.iovecs);
        let written_file = || file.expect("a write has a file");
        let result = decode_result(entry.result);
        let result = match stage {
            Stage::Opening { slot, is_direct, is_directory } => self.register_opened(slot, result, is_direct, is_directory),
            Stage::Closing { slot } => {
                self.free_slots.extend(slot);
                result
            }
            Stage::Syncing => {
                self.inline.sync_ended();
                result
            }
            Stage::WritingBeforeSync { size } if result == Ok(size) => return self.sync_written(token, written_file(), size),
            Stage::SyncingWrite { size } => result.map(|_| size),
            Stage::Direct(write) => {
                let Some(result) = self.on_part_written(token, written_file(), write, result) else { return };
                result
            }
            Stage::Plain | Stage::WritingBeforeSync { .. } => result,
        };
        self.finish(token, file, result);
    }

    fn finish(&mut self, token: Token, file: Option<FileId>, result: IoResult<u64>) {
        self.done.push(Completion { token, result });
        if let Some(file) = file {
            self.end_operation(file);
        }
    }

    fn register_opened(
        &mut self,
        slot: Option<u32>,
        result: IoResult<u64>,
        is_direct: bool,
        is_directory: bool,
    ) -> IoResult<u64> {
        let descriptor = result.inspect_err(|_| self.free_slots.extend(slot))?;
        let target = slot.map_or(Target::Descriptor(descriptor as RawFd), Target::Slot);
        Ok(self.files.insert(target, is_direct, is_directory).0.into())
    }

    /// Records that an operation on the file has completed, and starts a pending Close if it was the last one.
    fn end_operation(&mut self, file: FileId) {
        if let Some(token) = self.files.end(file) {
            self.start_close(token, file);
            self.ring.flush_newest();
        }
    }

    fn recycle(&mut self, mut iovecs: Vec<libc::iovec>) {
        if iovecs.capacity() > 0 && self.spare_iovecs.len() < SPARE_IOVECS_MAX {
            iovecs.clear();
            self.spare_iovecs.push(iovecs);
        }
    }

    // Submission.

    /// Submits everything that is queued. Synced writes take longest, so they start first.
    fn send(&mut self) {
        self.send_jobs();
        self.ring.flush();
        self.run_truncations();
        self.write_inline();
        self.ring.submit();
    }

    fn send_jobs(&mut self) {
        self.pool.send(&mut self.staged_jobs);
    }

    fn run_truncations(&mut self) {
        for truncation in std::mem::take(&mut self.truncations) {
            self.cold_calls += 1;
            // SAFETY: the descriptor is open, because its Close waits for this operation.
            let result = checked(unsafe { libc::ftruncate(truncation.descriptor, truncation.size as libc::off_t) }).map(|_| 0);
            self.finish(truncation.token, Some(truncation.file), result);
        }
    }

    fn submit_or_wait(&mut self) {
        self.ring.submit();
        self.reap();
        while self.done.is_empty() {
            match (self.job_count > 0, self.ring.is_busy()) {
                (true, true) => self.wait_for_either(),
                (true, false) => self.pool.wait(),
                (false, true) => self.ring.wait(),
                (false, false) => unreachable!("an operation is in flight, but neither the ring nor a worker thread has it"),
            }
            self.reap();
        }
    }

    /// Sleeps until the ring or a worker thread has a completion. Both signal the same eventfd.
    fn wait_for_either(&mut self) {
        self.ring.submit();
        self.pool.watch(false);
        self.ring.watch(false);
        if self.ring.end_reaping() {
            self.ring.sleep();
        }
        self.ring.begin_reaping();
    }

    /// Reaps until no completions are left, and leaves eventfd signals enabled.
    fn reap_all(&mut self) {
        loop {
            self.reap();
            // Submit entries that waited for queue space or became ready while reaping, such as a pending Close.
            self.ring.submit();
            if self.ring.end_reaping() {
                return;
            }
            self.ring.begin_reaping();
        }
    }

    fn has_completions(&mut self) -> bool {
        !self.done.is_empty() || self.ring.has_completions() || (self.job_count > 0 && self.pool.has_finished())
    }

    fn deliver(&mut self, completions: &mut Vec<Completion>) {
        self.in_flight -= self.done.len();
        completions.append(&mut self.done);
    }
}

fn decode_result(result: i32) -> IoResult<u64> {
    if result < 0 { Err(IoError(-result)) } else { Ok(result as u64) }
}

/// Registers the file table, which counts against the open file limit. Returns 0 slots if that fails, which is also fine.
fn register_slots(ring: &mut Ring) -> u32 {
    let slots = descriptors_max().min(SLOTS_MAX as usize) as u32;
    if ring.register_files(slots).is_ok() { slots } else { 0 }
}

impl Io for UringIo {
    fn submit(&mut self, token: Token, op: Op) {
        self.in_flight += 1;
        if let Err(error) = self.start(token, op) {
            self.done.push(Completion { token, result: Err(error) });
        }
    }

    fn flush(&mut self) {
        self.send();
        if !self.done.is_empty() {
            self.ring.signal();
        }
    }

    fn flush_and_take(&mut self, completions: &mut Vec<Completion>) {
        self.send();
        self.deliver(completions);
    }

    fn poll(&mut self, completions: &mut Vec<Completion>) {
        // Most ticks have no disk completions. A signal that arrives after this check stays set and triggers the next tick.
        if self.has_completions() {
            self.ring.begin_reaping();
            self.reap_all();
        }
        self.deliver(completions);
    }

    fn wait(&mut self, completions: &mut Vec<Completion>) {
        if self.in_flight == 0 {
            return;
        }
        self.send_jobs();
        self.ring.flush();
        self.ring.begin_reaping();
        self.run_truncations();
        self.write_inline();
        self.submit_or_wait();
        self.ring.drain_after_wait();
        self.reap_all();
        self.deliver(completions);
    }

    fn forbid_inline_writes(&mut self) {
        self.inline.forbid();
    }

    fn share_threads(&mut self, threads: &IoThreads) {
        self.pool = Pool::new(threads, self.ring.event_fd());
    }

    fn open_shared(&mut self, path: &Path) -> Option<SharedFile> {
        SharedFile::open(path).ok()
    }

    fn in_flight(&self) -> usize {
        self.in_flight
    }

    fn wakeup_fd(&self) -> Option<RawFd> {
        self.pool.watch(false);
        Some(self.ring.watch(!self.done.is_empty()))
    }

    fn name(&self) -> &'static str {
        "uring"
    }

    fn run_delay_ms(&self) -> u64 {
        crate::io::os::affinity::run_delay_ms()
    }

    fn system_calls(&self) -> u64 {
        self.ring.system_calls + self.cold_calls
    }

    fn list(&mut self, directory: &Path) -> IoResult<Vec<DirEntry>> {
        self.cold_calls += 1;
        cold::list(directory)
    }

    fn file_size(&mut self, path: &Path) -> IoResult<Option<u64>> {
        self.cold_calls += 1;
        cold::file_size(path)
    }

    fn lock(&mut self, path: &Path) -> IoResult<()> {
        self.cold_calls += 2;
        self.locks.take(path)
    }
}

impl Drop for UringIo {
    /// Waits for all completions, even during a panic, because the kernel accesses the operations' memory until then.
    fn drop(&mut self) {
        let mut completions = Vec::new();
        while self.in_flight > 0 {
            self.wait(&mut completions);
        }
        for target in self.files.targets() {
            if let Target::Descriptor(fd) = target {
                // SAFETY: we own the descriptor and nothing uses it any more.
                unsafe { libc::close(fd) };
            }
        }
        self.ring.close_files();
    }
}

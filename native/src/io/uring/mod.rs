//! io_uring. `ring` knows entries and waking up, `in_flight` what the kernel still reads, `writes` the ways of a write, `threaded` those that threads make, this file what
//! every other operation is in entries and what their completions mean.

mod in_flight;
mod ring;
pub(super) mod setup;
#[cfg(test)]
mod tests;
mod threaded;
mod writes;

use super::around::Around;
use super::calls::{c_string, open_flags, DIRECTORY_PERMISSIONS, FILE_PERMISSIONS};
use super::check::file_of;
use super::cold::{self, Locks};
use super::file_table::FileTable;
use super::inline::InlineWrites;
use super::page_cache::Purpose;
use super::threads::{Call, Finished, Job, On};
use super::{
    descriptors_max, Completion, DirEntry, FileId, Io, IoError, IoResult, Op, OpenMode, PageCache, Piece, SharedFile, Token,
};
use in_flight::{InFlight, InFlightTable, Kept, Stage};
use io_uring::squeue::{Entry, Flags};
use io_uring::types::{DestinationSlot, Fd, FsyncFlags};
use io_uring::{opcode, types};
use ring::{CompletedEntry, Ring};
use std::collections::VecDeque;
use std::ffi::CString;
use std::os::fd::RawFd;
use std::path::Path;
use std::time::{Duration, Instant};
use threaded::Threaded;
use writes::{InlineWrite, WholeBlocks};

/// At most so many files live in the ring's own table; further ones are ordinary descriptors.
const SLOTS_MAX: u32 = 4096;
const SPARE_IOVECS_MAX: usize = 64;

/// Relative paths begin at the working directory.
const HERE: Fd = Fd(libc::AT_FDCWD);

/// Where the kernel finds an open file.
#[derive(Clone, Copy)]
enum Target {
    /// In the ring's file table: no descriptor in the process, no reference count per operation.
    Slot(u32),
    Descriptor(RawFd),
}

/// A ftruncate for kernels whose ring cannot do it.
struct Cut {
    token: Token,
    file: FileId,
    descriptor: RawFd,
    size: u64,
}

/// Lives on: the thread that made it. The kernel knows it as the ring's only issuer.
pub struct UringIo {
    ring: Ring,
    files: FileTable<Target>,
    free_slots: Vec<u32>,
    operations: InFlightTable,
    cuts: Vec<Cut>,
    can_set_size: bool,
    inline: InlineWrites,
    inline_writes: Vec<InlineWrite>,
    born: Instant,
    threaded: Threaded,
    /// Completed and not yet given to the caller.
    done: Vec<Completion>,
    reaped: Vec<CompletedEntry>,
    page_cache: PageCache,
    around: Around,
    whole_blocks: VecDeque<WholeBlocks>,
    spare_iovecs: Vec<Vec<libc::iovec>>,
    in_flight: usize,
    locks: Locks,
    cold_calls: u64,
}

impl UringIo {
    /// Or why this machine has no io_uring for us.
    pub fn new() -> Result<Self, String> {
        Self::over(setup::make()?)
    }

    /// As on a kernel of 5.15: no deferred completions, no ftruncate.
    #[cfg(test)]
    pub(super) fn on_an_old_kernel() -> Self {
        let made = setup::make_plain().expect("this machine allows io_uring");
        Self::over(setup::Made { can_set_size: false, ..made }).expect("the ring is made")
    }

    fn over(made: setup::Made) -> Result<Self, String> {
        let mut ring = Ring::new(made.ring, made.is_deferred)?;
        // Without a ftruncate in the ring we need descriptors that we can truncate ourselves.
        let slots = if made.can_set_size { register_slots(&mut ring) } else { 0 };
        let threaded = Threaded::new(ring.event_fd());
        Ok(Self {
            ring,
            files: FileTable::new(),
            free_slots: (0..slots).rev().collect(),
            operations: InFlightTable::default(),
            cuts: Vec::new(),
            can_set_size: made.can_set_size,
            inline: InlineWrites::new(),
            inline_writes: Vec::new(),
            born: Instant::now(),
            threaded,
            done: Vec::new(),
            reaped: Vec::new(),
            page_cache: PageCache::Keep,
            around: Around::default(),
            whole_blocks: VecDeque::new(),
            spare_iovecs: Vec::new(),
            in_flight: 0,
            locks: Locks::default(),
            cold_calls: 0,
        })
    }

    /// What becomes of its large buffered writes; `Keep` unless told otherwise.
    #[must_use]
    pub fn with_page_cache(mut self, page_cache: PageCache) -> Self {
        self.page_cache = page_cache;
        self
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
                self.start_on(token, file, Kept::default(), |fd| read_entry(fd, position, target));
                Ok(())
            }
            Op::Write { file, durable: Some(_), .. } | Op::Deposit { file, .. } | Op::Examine { file, .. } => {
                self.start_threaded(token, file, op)
            }
            Op::Write { file, position, pieces, durable: None } => {
                self.start_write(token, file, position, pieces, Purpose::Store);
                Ok(())
            }
            Op::Fill { position, pieces, is_awaited, .. } => {
                let purpose = Purpose::Fill { is_awaited };
                self.start_write(token, file.expect("a write names its file"), position, pieces, purpose);
                Ok(())
            }
            Op::Sync { file: id } => {
                let flags = self.sync_flags(id);
                let entry = self.on(id, |fd| opcode::Fsync::new(fd).flags(flags).build());
                self.files.begin(id);
                self.inline.sync_began();
                self.push(InFlight { token, file, stage: Stage::Syncing, kept: Kept::default() }, entry);
                Ok(())
            }
            Op::StartWriteback { position, size, .. } => {
                // The entry has 32 bits for the size, and zero means "to the end": right for a hint beyond 4 GiB.
                let size = u32::try_from(size).unwrap_or(0);
                let flags = libc::SYNC_FILE_RANGE_WRITE;
                self.start_on(token, file, Kept::default(), |fd| {
                    opcode::SyncFileRange::new(fd, size).offset(position).flags(flags).build()
                });
                Ok(())
            }
            Op::Allocate { position, size, .. } => {
                let mode = libc::FALLOC_FL_KEEP_SIZE;
                self.start_on(token, file, Kept::default(), |fd| {
                    opcode::Fallocate::new(fd, size).offset(position).mode(mode).build()
                });
                Ok(())
            }
            Op::SetSize { file: id, size } => {
                self.start_set_size(token, id, size);
                Ok(())
            }
            Op::MakeDir { path } => self.start_named(token, [Some(&path), None], |[path, _]| {
                opcode::MkDirAt::new(HERE, path).mode(DIRECTORY_PERMISSIONS).build()
            }),
            Op::Rename { from, to } => self
                .start_named(token, [Some(&from), Some(&to)], |[from, to]| opcode::RenameAt::new(HERE, from, HERE, to).build()),
            Op::Unlink { path } => {
                self.start_named(token, [Some(&path), None], |[path, _]| opcode::UnlinkAt::new(HERE, path).build())
            }
            Op::RemoveDir { path } => self.start_named(token, [Some(&path), None], |[path, _]| {
                opcode::UnlinkAt::new(HERE, path).flags(libc::AT_REMOVEDIR).build()
            }),
        }
    }

    fn start_threaded(&mut self, token: Token, file: FileId, op: Op) -> IoResult<()> {
        let Target::Descriptor(descriptor) = self.files.target(file) else { return Err(IoError::BAD_FILE) };
        let (is_direct, is_directory) = (self.files.is_direct(file), self.files.is_directory(file));
        let around = match &op {
            Op::Deposit { pieces, .. } if self.deposits() => self.around.descriptor_for(file, descriptor, pieces),
            _ => None,
        };
        let on = On { descriptor, around, is_direct, is_directory, page_cache: self.page_cache };
        let call = Call::new(op, Some(on))?;
        self.threaded.begin()?;
        self.threaded.start(token, file, call);
        self.files.begin(file);
        Ok(())
    }

    fn start_open(&mut self, token: Token, path: &Path, mode: OpenMode) -> IoResult<()> {
        let path = c_string(path)?;
        if mode == OpenMode::Direct {
            // A journal. A machine without threads for its commits has to say so now: the first one that failed would be the end of all writing.
            self.threaded.begin()?;
        }
        // What is written may be written inline or by a thread, which needs a descriptor.
        let is_written = matches!(mode, OpenMode::Write | OpenMode::CreateNew | OpenMode::Direct);
        let slot = if is_written { None } else { self.free_slots.pop() };
        let entry = opcode::OpenAt::new(HERE, path.as_ptr()).mode(FILE_PERMISSIONS);
        let entry = match slot {
            Some(slot) => {
                let destination = DestinationSlot::try_from_slot_target(slot).expect("a slot of the table");
                entry.flags(open_flags(mode)).file_index(Some(destination))
            }
            None => entry.flags(open_flags(mode) | libc::O_CLOEXEC),
        };
        let (is_direct, is_directory) = (mode == OpenMode::Direct, mode == OpenMode::Directory);
        let stage = Stage::Opening { slot, is_direct, is_directory };
        let kept = Kept { _strings: [Some(path), None], ..Kept::default() };
        self.push(InFlight { token, file: None, stage, kept }, entry.build());
        Ok(())
    }

    /// Every other operation on the file has ended.
    fn start_close(&mut self, token: Token, file: FileId) {
        let target = self.files.remove(file);
        self.around.close(file);
        let entry = match target {
            Target::Slot(slot) => opcode::Close::new(types::Fixed(slot)).build(),
            Target::Descriptor(fd) => opcode::Close::new(types::Fd(fd)).build(),
        };
        let slot = match target {
            Target::Slot(slot) => Some(slot),
            Target::Descriptor(_) => None,
        };
        self.push(InFlight { token, file: None, stage: Stage::Closing { slot }, kept: Kept::default() }, entry);
    }

    fn start_on(&mut self, token: Token, file: Option<FileId>, kept: Kept, entry: impl FnOnce(Fd) -> Entry) {
        let id = file.expect("an operation on a file names it");
        let entry = self.on(id, entry);
        self.files.begin(id);
        self.push(InFlight { token, file, stage: Stage::Plain, kept }, entry);
    }

    fn start_set_size(&mut self, token: Token, id: FileId, size: u64) {
        match self.files.target(id) {
            Target::Descriptor(descriptor) if !self.can_set_size => {
                self.files.begin(id);
                self.cuts.push(Cut { token, file: id, descriptor, size });
            }
            _ => self.start_on(token, Some(id), Kept::default(), |fd| opcode::Ftruncate::new(fd, size).build()),
        }
    }

    fn start_named(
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
        let kept = Kept { _strings: strings, ..Kept::default() };
        self.push(InFlight { token, file: None, stage: Stage::Plain, kept }, entry(pointers));
        Ok(())
    }

    /// fdatasync of a directory may leave out its entries.
    fn sync_flags(&self, id: FileId) -> FsyncFlags {
        if self.files.is_directory(id) {
            FsyncFlags::empty()
        } else {
            FsyncFlags::DATASYNC
        }
    }

    fn on(&self, id: FileId, entry: impl FnOnce(Fd) -> Entry) -> Entry {
        match self.files.target(id) {
            Target::Slot(slot) => entry(Fd(slot as RawFd)).flags(Flags::FIXED_FILE),
            Target::Descriptor(fd) => entry(Fd(fd)),
        }
    }

    fn push(&mut self, operation: InFlight, entry: Entry) {
        let number = u64::from(self.operations.insert(operation));
        // SAFETY: what the entry points to is in the table, or the submitter promised it.
        unsafe { self.ring.stage(entry.user_data(number)) };
    }

    // From completions to results.

    fn reap(&mut self) {
        self.ring.collect();
        let mut reaped = std::mem::take(&mut self.reaped);
        self.ring.reap(&mut reaped);
        reaped.drain(..).for_each(|entry| self.complete(&entry));
        self.reaped = reaped;
        self.reap_threaded();
    }

    fn reap_threaded(&mut self) {
        let mut finished = self.threaded.take_finished();
        let had_any = !finished.is_empty();
        finished.drain(..).for_each(|write| self.complete_threaded(write));
        self.threaded.recycle(finished);
        if had_any && !self.whole_blocks.is_empty() {
            self.send_threaded();
        }
    }

    fn complete_threaded(&mut self, Finished { job, result, system_calls }: Finished) {
        let Job { token, file, call, .. } = job;
        let file = file.expect("a write names its file");
        self.cold_calls += system_calls;
        // The filesystem took such a write when the way was tried, and refuses this one.
        if let (Call::WriteAround { position, pieces, .. }, Err(IoError(libc::EINVAL | libc::EOPNOTSUPP))) = (call, result) {
            self.around.refuse(file);
            return self.pass_instead(token, file, position, &pieces);
        }
        self.done.push(Completion { token, result });
        self.end(file);
    }

    fn complete(&mut self, entry: &CompletedEntry) {
        let index = entry.number as u32;
        let operation = self.operations.get_mut(index);
        let mut result = answer(entry.result);
        if let Stage::Striped(write) = &mut operation.stage {
            let Some(whole) = write.note(result) else { return };
            result = whole;
        }
        let operation = self.operations.remove(index);
        let result = match operation.stage {
            Stage::Opening { slot, is_direct, is_directory } => self.opened(slot, result, is_direct, is_directory),
            Stage::Closing { slot } => {
                self.free_slots.extend(slot);
                result
            }
            Stage::Syncing => {
                self.inline.sync_ended();
                result
            }
            Stage::Plain | Stage::Striped(_) => result,
        };
        self.recycle(operation.kept.iovecs);
        self.done.push(Completion { token: operation.token, result });
        if let Some(file) = operation.file {
            self.end(file);
        }
    }

    fn opened(&mut self, slot: Option<u32>, result: IoResult<u64>, is_direct: bool, is_directory: bool) -> IoResult<u64> {
        match (result, slot) {
            (Ok(_), Some(slot)) => Ok(u64::from(self.files.insert(Target::Slot(slot), is_direct, is_directory).0)),
            (Ok(fd), None) => Ok(u64::from(self.files.insert(Target::Descriptor(fd as RawFd), is_direct, is_directory).0)),
            (Err(error), slot) => {
                self.free_slots.extend(slot);
                Err(error)
            }
        }
    }

    /// One operation on the file less; a Close that waited for the last one goes ahead.
    fn end(&mut self, file: FileId) {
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

    // Into the kernel.

    /// Everything that was submitted. What is synced takes longest, and begins first.
    fn send(&mut self) {
        self.send_threaded();
        self.ring.flush();
        self.cut_files();
        self.write_inline();
        self.ring.submit();
    }

    fn send_threaded(&mut self) {
        self.start_whole_blocks();
        self.threaded.send();
    }

    fn cut_files(&mut self) {
        for cut in std::mem::take(&mut self.cuts) {
            self.cold_calls += 1;
            // SAFETY: the descriptor is open: its Close waits for this operation.
            let failed = unsafe { libc::ftruncate(cut.descriptor, cut.size as libc::off_t) } == -1;
            let result = if failed { Err(IoError::last()) } else { Ok(0) };
            self.done.push(Completion { token: cut.token, result });
            self.end(cut.file);
        }
    }

    fn submit_or_wait(&mut self) {
        self.ring.submit();
        self.reap();
        while self.done.is_empty() {
            match (self.threaded.is_busy(), self.ring.is_busy()) {
                (true, true) => self.wait_for_either(),
                (true, false) => self.threaded.wait(),
                (false, true) => self.ring.wait(),
                (false, false) => unreachable!("an operation is in flight that nothing will complete"),
            }
            self.reap();
        }
    }

    /// Threads and ring signal the same eventfd.
    fn wait_for_either(&mut self) {
        self.ring.submit();
        self.threaded.watch();
        self.ring.watch(false);
        if self.ring.end_reaping() {
            self.ring.sleep();
        }
        self.ring.begin_reaping();
    }

    /// Reaps until nothing is left to reap, with the signals switched on again behind it.
    fn reap_all(&mut self) {
        loop {
            self.reap();
            // What was short of room, a Close that waited, a sync to repeat.
            self.ring.submit();
            if self.ring.end_reaping() {
                return;
            }
            self.ring.begin_reaping();
        }
    }

    fn has_news(&mut self) -> bool {
        !self.done.is_empty() || self.ring.has_news() || self.threaded.have_finished()
    }

    fn give(&mut self, completions: &mut Vec<Completion>) {
        self.in_flight -= self.done.len();
        completions.append(&mut self.done);
    }
}

fn answer(result: i32) -> IoResult<u64> {
    if result < 0 {
        Err(IoError(-result))
    } else {
        Ok(result as u64)
    }
}

fn read_entry(fd: Fd, position: u64, target: Piece) -> Entry {
    opcode::Read::new(fd, target.pointer(), target.size() as u32).offset(position).build()
}

/// The table counts against the limit on open files. None at all is fine too.
fn register_slots(ring: &mut Ring) -> u32 {
    let slots = descriptors_max().min(SLOTS_MAX as usize) as u32;
    match ring.register_files(slots) {
        Ok(()) => slots,
        Err(_) => 0,
    }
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
        self.give(completions);
    }

    fn poll(&mut self, completions: &mut Vec<Completion>) {
        // Most rounds have another reason. A signal that comes behind this look stays, and begins the next one.
        if self.has_news() {
            self.ring.begin_reaping();
            self.reap_all();
        }
        self.give(completions);
    }

    fn wait(&mut self, completions: &mut Vec<Completion>) {
        if self.in_flight == 0 {
            return;
        }
        self.send_threaded();
        self.ring.flush();
        self.ring.begin_reaping();
        self.cut_files();
        self.write_inline();
        self.submit_or_wait();
        self.reap_all();
        self.give(completions);
    }

    fn keeps_filled(&self, size: u64) -> bool {
        self.page_cache.keeps_filled(size)
    }

    fn deposits(&self) -> bool {
        self.page_cache == PageCache::Direct
    }

    fn share(&mut self, path: &Path) -> Option<SharedFile> {
        SharedFile::open(path).ok()
    }

    fn in_flight(&self) -> usize {
        self.in_flight
    }

    fn wakeup_fd(&self) -> Option<RawFd> {
        self.threaded.watch();
        Some(self.ring.watch(!self.done.is_empty()))
    }

    fn name(&self) -> &'static str {
        "uring"
    }

    fn system_calls(&self) -> u64 {
        self.ring.system_calls + self.cold_calls
    }

    fn synced_time(&self) -> Duration {
        self.threaded.synced_time()
    }

    fn staged_size(&self) -> u64 {
        self.around.staged_size()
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
    /// The kernel reads and writes memory of others until the last completion, so this waits for it, even in a panic.
    fn drop(&mut self) {
        let mut completions = Vec::new();
        while self.in_flight > 0 {
            self.wait(&mut completions);
        }
        for target in self.files.targets() {
            if let Target::Descriptor(fd) = target {
                // SAFETY: ours, and nothing uses it any more.
                unsafe { libc::close(fd) };
            }
        }
        self.ring.close_files();
    }
}

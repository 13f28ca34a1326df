//! The simulator's scheduler: time, ordering and faults. Every operation waits in a queue until its simulated due time. It
//! then takes effect all at once, and its completion becomes available. All `Io`s of a disk share the queue.

use super::disk::SimOptions;
use super::faults::{Fault, FaultPlan, OpKind};
use super::file_image::Effect;
use super::file_system::{FileSystem, WriteOutcome};
use super::job::{Client, ClientId, Handle, Job, Outcome, Payload, Work};
use super::namespace::InodeId;
use super::random::Random;
use crate::io::disk::check::is_well_formed;
use crate::io::{AlignedBuffer, BLOCK_SIZE, Completion, IoError, IoResult, Op, OpenMode, ReadAheadOp, SharedSlice, Token};
use std::collections::BTreeMap;
use std::path::Path;
use std::rc::Rc;

pub(super) struct Engine {
    pub fs: FileSystem,
    pub options: SimOptions,
    pub faults: FaultPlan,
    pub(super) random: Random,
    now_ns: u64,
    /// Ordered by due time, then by submission order.
    pub(super) queue: BTreeMap<(u64, u64), Job>,
    sequence: u64,
    pub(super) clients: BTreeMap<ClientId, Client>,
    next_client: ClientId,
    pub(super) locks: BTreeMap<InodeId, ClientId>,
    pub(super) boundaries: u64,
    pub(super) crash_at: Option<u64>,
    pub(super) has_power: bool,
    /// Operations that were in flight at the power loss. Each may have reached the device wholly or partly.
    pub(super) interrupted: Vec<Job>,
    /// The number of direct writes so far.
    pub(super) direct_write_count: u64,
    pub(super) read_ahead_count: u64,
    /// Bytes read from segment files.
    pub(super) segment_read_size: u64,
    /// The changes to paths with this prefix do not complete. They wait in `held`.
    hung_prefix: Option<String>,
    pub(super) held: Vec<Job>,
    /// See `SimDisk::make_waits_instant`.
    pub(super) are_waits_instant: bool,
    /// The due time that `take_new_delay_ns` last reported.
    pub(super) reported_due_ns: Option<u64>,
}

impl Engine {
    pub fn new(options: SimOptions) -> Self {
        Self {
            fs: FileSystem::new(options.capacity),
            random: Random::new(options.seed),
            options,
            faults: FaultPlan::new(),
            now_ns: 0,
            queue: BTreeMap::new(),
            sequence: 0,
            clients: BTreeMap::new(),
            next_client: 0,
            locks: BTreeMap::new(),
            boundaries: 0,
            crash_at: None,
            has_power: true,
            interrupted: Vec::new(),
            direct_write_count: 0,
            read_ahead_count: 0,
            segment_read_size: 0,
            hung_prefix: None,
            held: Vec::new(),
            are_waits_instant: false,
            reported_due_ns: None,
        }
    }

    // Clients.

    pub fn add_client(&mut self) -> ClientId {
        self.next_client += 1;
        let client = Client { handles: BTreeMap::new(), next_file: 0, done: Vec::new(), is_alive: true, wakeup: None };
        self.clients.insert(self.next_client, client);
        self.next_client
    }

    /// Closes the files that the client left open. Its operations must have finished, through `step` or through a crash.
    pub fn remove_client(&mut self, id: ClientId) {
        let client = self.clients.remove(&id).expect("a client is removed once");
        if client.is_alive {
            client.handles.values().for_each(|handle| self.fs.drop_user(handle.inode));
            self.locks.retain(|_, owner| *owner != id);
        }
    }

    /// False if the power is off or the client was created before the last restart or kill.
    pub fn serves(&self, client: ClientId) -> bool {
        self.has_power && self.clients[&client].is_alive
    }

    pub fn take_done(&mut self, client: ClientId, completions: &mut Vec<Completion>) -> usize {
        let done = &mut self.clients.get_mut(&client).expect("a live handle").done;
        let count = done.len();
        completions.append(done);
        count
    }

    pub fn has_done(&self, client: ClientId) -> bool {
        !self.clients[&client].done.is_empty()
    }

    pub fn lock(&mut self, client: ClientId, path: &Path) -> IoResult<()> {
        let inode = match self.fs.find(path) {
            Err(IoError::NOT_FOUND) => self.fs.create(path)?,
            found => found?,
        };
        match self.locks.get(&inode) {
            Some(owner) if *owner != client => Err(IoError::WOULD_BLOCK),
            _ => {
                self.locks.insert(inode, client);
                Ok(())
            }
        }
    }

    // Time.

    pub fn now_ns(&self) -> u64 {
        self.now_ns
    }

    pub fn advance(&mut self, ns: u64) {
        let until = self.now_ns + ns;
        while self.queue.first_key_value().is_some_and(|((due, _), _)| *due <= until) {
            self.step();
        }
        self.now_ns = until;
    }

    /// Runs the next operation that is due. Returns false if the queue is empty.
    pub fn step(&mut self) -> bool {
        let Some(((due, _), job)) = self.queue.pop_first() else {
            return false;
        };
        self.now_ns = self.now_ns.max(due);
        self.fs.now_ns = self.now_ns;
        if self.hangs(&job) {
            self.held.push(job);
        } else {
            self.run(job);
        }
        true
    }

    /// Makes progress for a client that blocks. Returns false if no operation is left.
    pub fn step_for(&mut self, client: ClientId) -> bool {
        if !self.are_waits_instant {
            return self.step();
        }
        let job = match self.held.iter().position(|job| job.client == client) {
            Some(index) => Some(self.held.remove(index)),
            None => self
                .queue
                .iter()
                .find(|(_, job)| job.client == client)
                .map(|(key, _)| *key)
                .and_then(|key| self.queue.remove(&key)),
        };
        self.fs.now_ns = self.now_ns;
        job.map(|job| self.run(job)).is_some()
    }

    pub fn take_new_delay_ns(&mut self) -> Option<u64> {
        let due_ns = self.queue.first_key_value().map(|((due_ns, _), _)| *due_ns);
        let is_new = std::mem::replace(&mut self.reported_due_ns, due_ns) != due_ns;
        due_ns.filter(|_| is_new).map(|due_ns| due_ns.saturating_sub(self.now_ns))
    }

    pub fn hang(&mut self, prefix: Option<String>) {
        self.hung_prefix = prefix;
        std::mem::take(&mut self.held).into_iter().for_each(|job| self.enqueue(job));
    }

    fn hangs(&self, job: &Job) -> bool {
        self.hung_prefix.as_ref().is_some_and(|prefix| job.path.starts_with(prefix)) && self.is_boundary(job)
    }

    fn enqueue(&mut self, job: Job) {
        let (low, high) = self.options.latency_ns;
        let mut latency = self.random.between(low, high);
        if self.random.below(16) == 0 {
            latency *= 10;
        }
        self.sequence += 1;
        self.queue.insert((self.now_ns + latency, self.sequence), job);
    }

    // From submit to completion.

    pub fn submit(&mut self, client: ClientId, token: Token, op: Op, bytes: Option<Rc<[u8]>>) {
        let kind = OpKind::of(&op);
        if !self.serves(client) {
            self.complete(client, token, Err(IoError::POWER_LOST));
            return;
        }
        let job = match self.resolve(client, token, op, bytes) {
            Ok(job) => job,
            Err(error) => Job { client, token, kind, path: "".into(), inode: None, work: Work::Fail(error) },
        };
        if let Some(inode) = job.inode {
            self.fs.add_user(inode);
        }
        self.check_collisions(&job);
        if self.goes_inline(&job) {
            self.run(job);
        } else {
            self.enqueue(job);
        }
    }

    /// Randomly decides whether a buffered write completes before its flush returns.
    fn goes_inline(&mut self, job: &Job) -> bool {
        matches!(job.work, Work::Write { is_durable: false, is_direct: false, .. })
            && self.random.below(2) == 0
            && !self.hangs(job)
    }

    /// Panics if a direct write overlaps another operation in flight. Direct I/O is not ordered against the page cache, so a
    /// concurrent buffered read or write of the same block may see stale bytes and leave them cached for later readers.
    /// Linux warns about this as a collision.
    fn check_collisions(&self, job: &Job) {
        let blocks = job.blocks();
        let collides = |other: &&Job| {
            let other_blocks = other.blocks();
            other.inode == job.inode
                && (job.is_direct() || other.is_direct())
                && blocks.start < other_blocks.end
                && other_blocks.start < blocks.end
        };
        if let Some(other) = self.queue.values().filter(|_| job.inode.is_some()).find(collides) {
            let (kind, path) = (job.kind, &job.path);
            panic!(
                "{path}: {kind:?} of blocks {blocks:?} collides with a {:?} of {:?}, and one of them uses direct I/O",
                other.kind,
                other.blocks()
            );
        }
    }

    pub(super) fn complete(&mut self, client: ClientId, token: Token, result: IoResult<u64>) {
        let client = self.clients.get_mut(&client).expect("a client outlives its operations");
        client.done.push(Completion { token, result });
        if let Some(wakeup) = &client.wakeup {
            wakeup.signal();
        }
    }

    fn resolve(&mut self, client: ClientId, token: Token, op: Op, bytes: Option<Rc<[u8]>>) -> IoResult<Job> {
        let kind = OpKind::of(&op);
        let since = self.fs.effect();
        let handle = self.handle_of(client, &op)?;
        let named = match &op {
            Op::Open { path, .. } | Op::MakeDir { path } | Op::Unlink { path } | Op::RemoveDir { path } => Some(path.clone()),
            Op::Rename { to, .. } => Some(to.clone()),
            _ => None,
        };
        let path: Rc<str> = match (&handle, named) {
            (Some(handle), _) => Rc::clone(&handle.path),
            (None, named) => named.unwrap_or_default().to_string_lossy().into(),
        };
        let work = match op {
            Op::Open { path, mode } => Work::Open { path, mode },
            Op::Close { file } => {
                // The file id is invalid from now on. The file itself is released once this and all other operations in
                // flight have completed.
                self.clients.get_mut(&client).expect("a live client").handles.remove(&file.0);
                Work::Close
            }
            Op::Read { position, target, .. } => Work::Read { position, target },
            Op::ReadAhead { read_ahead: request, .. } => Work::ReadAhead(request),
            Op::Write { position, slices, is_durable, .. } => {
                let bytes = bytes.expect("a write carries its bytes");
                Work::Write { position, payload: Payload { bytes, memory: slices }, is_durable, is_direct: false }
            }
            Op::DirectWrite { position, slices, .. } => {
                let payload = Payload { bytes: bytes.expect("a write carries its bytes"), memory: slices };
                Work::Write { position, payload, is_durable: false, is_direct: true }
            }
            Op::Sync { .. } => Work::Sync { since },
            Op::StartWriteback { .. } => Work::StartWriteback,
            Op::Allocate { position, size, .. } => Work::Allocate { position, size },
            Op::SetSize { size, .. } => Work::SetSize { size },
            Op::MakeDir { path } => Work::MakeDir { path },
            Op::Rename { from, to } => Work::Rename { from, to },
            Op::Unlink { path } => Work::Unlink { path },
            Op::RemoveDir { path } => Work::RemoveDir { path },
        };
        Ok(Job { client, token, kind, path, inode: handle.map(|handle| handle.inode), work })
    }

    /// Looks up the operation's file handle and checks that its mode allows the operation.
    fn handle_of(&self, client: ClientId, op: &Op) -> IoResult<Option<Handle>> {
        let Some(file) = op.file() else { return Ok(None) };
        let handle = self.clients[&client].handles.get(&file.0).cloned().ok_or(IoError::BAD_FILE)?;
        if !is_well_formed(handle.mode == OpenMode::Direct, op) {
            return Err(IoError::INVALID);
        }
        match op {
            Op::Read { .. } if handle.mode == OpenMode::Directory => Err(IoError(libc::EISDIR)),
            Op::Write { .. } | Op::DirectWrite { .. } | Op::Allocate { .. } if !handle.is_writable() => Err(IoError::BAD_FILE),
            Op::SetSize { .. } if !handle.is_writable() => Err(IoError::INVALID),
            _ => Ok(Some(handle)),
        }
    }

    fn run(&mut self, job: Job) {
        let is_boundary = self.is_boundary(&job);
        if is_boundary && self.reaches_crash() {
            self.interrupt_all(Some(job));
            return;
        }
        let outcome = self.effect(&job);
        if is_boundary && self.reaches_crash() {
            // The operation took effect, but its success is never reported.
            self.complete(job.client, job.token, Err(IoError::POWER_LOST));
            self.lose_power();
            return;
        }
        match outcome {
            Outcome::Continue(work) => self.enqueue(Job { work, kind: OpKind::Sync, ..job }),
            Outcome::Later => self.enqueue(job),
            Outcome::Done(result) => {
                if let Some(inode) = job.inode {
                    self.fs.drop_user(inode);
                }
                self.complete(job.client, job.token, result);
            }
        }
    }

    /// Applies open faults to a directory listing. Listing is immediate, but needs a descriptor like any other open.
    pub fn open_to_list(&mut self, directory: &Path) -> IoResult<()> {
        match self.faults.draw(OpKind::Open, &directory.to_string_lossy(), &mut self.random) {
            Some(Fault::Error(error)) => Err(error),
            _ => Ok(()),
        }
    }

    fn effect(&mut self, job: &Job) -> Outcome {
        let fault = match job.work {
            Work::Fail(error) => return Outcome::Done(Err(error)),
            _ => self.faults.draw(job.kind, &job.path, &mut self.random),
        };
        match fault {
            Some(Fault::Error(error)) => return Outcome::Done(Err(error)),
            Some(Fault::Late) => return Outcome::Later,
            _ => {}
        }
        match &job.work {
            Work::Read { position, target } if !self.faults.is_readable(&job.path, *position, target.size() as u64) => {
                Outcome::Done(Err(IoError::MEDIA))
            }
            Work::Read { position, target } => {
                let result = self.read(job.file(), *position, target.clone(), fault);
                if job.path.ends_with(".log") {
                    self.segment_read_size += result.unwrap_or(0);
                }
                Outcome::Done(result)
            }
            Work::ReadAhead(request) => Outcome::Done(self.read_ahead(job, request, fault).map(|()| 0)),
            Work::Write { position, payload, is_durable, .. } => self.write(job, *position, payload, *is_durable, fault),
            Work::SyncWrite { payload, since, .. } => {
                self.check_memory(job, payload);
                Outcome::Done(self.sync(job.file(), *since, fault).map(|()| payload.bytes.len() as u64))
            }
            Work::Sync { since } => Outcome::Done(self.sync(job.file(), *since, fault).map(|()| 0)),
            Work::Open { path, mode } => Outcome::Done(self.open(job.client, path, *mode)),
            // Release the handle's reference to the file. This job's own reference is released when it completes.
            Work::Close => {
                self.fs.drop_user(job.file());
                Outcome::Done(Ok(0))
            }
            other => Outcome::Done(self.change(other, job.inode).map(|()| 0)),
        }
    }

    /// Applies a metadata change. The only fault that affects these is a plain error.
    pub(super) fn change(&mut self, work: &Work, inode: Option<InodeId>) -> IoResult<()> {
        let file = || inode.expect("a file operation has an inode");
        match work {
            Work::Allocate { position, size } => self.fs.allocate(file(), *position, *size),
            Work::SetSize { size } => {
                self.fs.set_size(file(), *size);
                Ok(())
            }
            Work::MakeDir { path } => self.fs.make_dir(path),
            Work::Rename { from, to } => self.fs.rename(from, to),
            Work::Unlink { path } => {
                self.fs.unlink(path)?;
                self.faults.on_file_deleted(&path.to_string_lossy());
                Ok(())
            }
            Work::RemoveDir { path } => self.fs.remove_dir(path),
            _ => Ok(()),
        }
    }

    fn open(&mut self, client: ClientId, path: &Path, mode: OpenMode) -> IoResult<u64> {
        let creates = matches!(mode, OpenMode::Write | OpenMode::CreateNew | OpenMode::Direct);
        let inode = match self.fs.find(path) {
            Ok(_) if mode == OpenMode::CreateNew => return Err(IoError::EXISTS),
            Err(IoError::NOT_FOUND) if creates => self.fs.create(path)?,
            found => found?,
        };
        match self.fs.is_directory(inode) {
            true if creates => return Err(IoError(libc::EISDIR)),
            false if mode == OpenMode::Directory => return Err(IoError(libc::ENOTDIR)),
            _ => {}
        }
        self.fs.add_user(inode);
        let client = self.clients.get_mut(&client).expect("a client outlives its operations");
        let file = client.next_file;
        client.next_file += 1;
        let mode = if self.fs.is_directory(inode) { OpenMode::Directory } else { mode };
        client.handles.insert(file, Handle { inode, mode, path: path.to_string_lossy().into() });
        Ok(u64::from(file))
    }

    fn read(&mut self, inode: InodeId, position: u64, target: SharedSlice, fault: Option<Fault>) -> IoResult<u64> {
        let mut size = target.size();
        if fault == Some(Fault::Short) && size > 1 {
            size = self.random.between(1, size as u64 - 1) as usize;
        }
        let mut bytes = vec![0; size];
        let count = self.fs.file(inode).cached().read(position, &mut bytes);
        if fault == Some(Fault::BitFlip) && count > 0 {
            flip_any_bit(&mut bytes[..count], &mut self.random);
        }
        // SAFETY: the target of a read belongs to that read until it completes.
        unsafe {
            target.write(0, &bytes[..count]);
        }
        Ok(count as u64)
    }

    /// Feeds the verifier one block at a time, so that batches and their headers arrive split across chunks.
    fn read_ahead(&mut self, job: &Job, request: &ReadAheadOp, fault: Option<Fault>) -> IoResult<()> {
        self.read_ahead_count += 1;
        let ReadAheadOp { range, .. } = request;
        let buffer = AlignedBuffer::new((range.end - range.start).max(1) as usize);
        let count = self.read(job.file(), range.start, buffer.io_slice(0, (range.end - range.start) as usize), fault)?;
        for (block, position) in buffer.bytes()[..count as usize].chunks(BLOCK_SIZE).zip((range.start..).step_by(BLOCK_SIZE)) {
            if !self.faults.is_readable(&job.path, position, block.len() as u64) {
                return Err(IoError::MEDIA);
            }
            if !request.feed(block) {
                break;
            }
        }
        Ok(())
    }

    fn write(&mut self, job: &Job, position: u64, payload: &Payload, is_durable: bool, fault: Option<Fault>) -> Outcome {
        self.check_memory(job, payload);
        let file_size = self.fs.file(job.file()).size();
        if !self.faults.is_writable(&job.path, position, payload.bytes.len() as u64, file_size) {
            return Outcome::Done(Err(IoError::MEDIA));
        }
        let mut bytes = Rc::clone(&payload.bytes);
        let mut write_outcome = WriteOutcome::Whole;
        match fault {
            Some(Fault::Short) if bytes.len() > 1 => {
                bytes = bytes[..self.random.between(1, bytes.len() as u64 - 1) as usize].into();
            }
            Some(Fault::BitFlip) if !bytes.is_empty() => {
                let mut flipped = bytes.to_vec();
                flip_any_bit(&mut flipped, &mut self.random);
                bytes = flipped.into();
            }
            Some(Fault::Torn) => write_outcome = WriteOutcome::Torn,
            Some(Fault::Lost) => write_outcome = WriteOutcome::Lost,
            _ => {}
        }
        let written = self.fs.write(job.file(), position, &bytes, write_outcome, &mut self.random);
        if let (Ok((effect, _)), true) = (written, job.is_direct()) {
            self.direct_write_count += 1;
            self.fs.file_mut(job.file()).record_direct_write(effect);
        }
        match (written, is_durable) {
            (Err(error), _) => Outcome::Done(Err(error)),
            (Ok(_), _) if write_outcome == WriteOutcome::Torn => Outcome::Done(Err(IoError::MEDIA)),
            // A short write cancels its sync.
            (Ok((since, size)), true) if size == payload.bytes.len() => {
                Outcome::Continue(Work::SyncWrite { position, payload: payload.clone(), since })
            }
            (Ok((_, size)), _) => Outcome::Done(Ok(size as u64)),
        }
    }

    /// Makes durable everything that took effect before the sync started, plus a random prefix of what took effect since.
    fn sync(&mut self, inode: InodeId, since: Effect, fault: Option<Fault>) -> IoResult<()> {
        match fault {
            Some(Fault::SyncLies) => return Ok(()),
            Some(Fault::SyncDropsDirty) => {
                if !self.fs.is_directory(inode) {
                    self.fs.file_mut(inode).fail_sync(&mut self.random);
                }
                return Err(IoError::MEDIA);
            }
            _ => {}
        }
        let until = self.random.between(since, self.fs.effect());
        self.fs.sync(inode, until);
        Ok(())
    }

    fn check_memory(&self, job: &Job, payload: &Payload) {
        if !self.options.check_memory {
            return;
        }
        let mut at = 0;
        for slice in &payload.memory {
            let submitted = &payload.bytes[at..at + slice.size()];
            if slice.bytes() != submitted {
                let same = slice.bytes().iter().zip(submitted).take_while(|(now, then)| now == then).count();
                panic!(
                    "the memory of a write changed between submit and completion: {} token {}, byte {} of the write",
                    job.path,
                    job.token,
                    at + same
                );
            }
            at += slice.size();
        }
    }
}

fn flip_any_bit(bytes: &mut [u8], random: &mut Random) {
    let at = random.below(bytes.len() as u64) as usize;
    bytes[at] ^= 1 << random.below(8);
}

//! A small async executor for multi-step file procedures over an `Io`, such as "create these directories" or "sync these
//! files, then write that record", without blocking the thread. A task is a future that owns its inputs, touches only files
//! and returns a value, which the spawner applies. No state is shared across an await.
//!
//! ```text
//!   spawn(future) ─► runs until its first await ─► its operations are submitted to the Io
//!   complete(token, result) ─► the waiting task resumes ─► … ─► `take_finished` returns its output
//! ```
//! Tasks are independent of each other. Within a task, `call` awaits one operation and `all` awaits many concurrently. There
//! is no waker: the completion token identifies the task to resume.

use crate::io::os::affinity::unpin_from_core;
use crate::io::{AlignedBuffer, FileId, IOV_MAX, Io, IoError, IoResult, Op, OpenMode, SharedSlice, Token, take_front};
use std::cell::RefCell;
use std::collections::{HashMap, VecDeque};
use std::future::Future;
use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, Waker};
use std::thread::JoinHandle;

type TaskId = u64;

#[derive(Default)]
struct Shared {
    /// Operations that tasks have requested and that are not submitted yet.
    unsubmitted: Vec<(u64, Op)>,
    /// The waiting task for each operation.
    waiting: HashMap<u64, TaskId>,
    results: HashMap<u64, IoResult<u64>>,
    operation_next: u64,
    running: TaskId,
    /// The tasks in `Files::pause`, oldest first.
    paused: Vec<TaskId>,
    awaits_computations: bool,
}

/// A task's handle for file operations. Cheap to clone and confined to one thread.
#[derive(Clone)]
pub struct Files {
    shared: Rc<RefCell<Shared>>,
}

/// Runs tasks that return a `T`. `token_base` separates its tokens from those of other users of the same `Io`.
pub struct Tasks<T> {
    shared: Rc<RefCell<Shared>>,
    tasks: HashMap<TaskId, Pin<Box<dyn Future<Output = T>>>>,
    task_next: TaskId,
    token_base: Token,
    finished: Vec<T>,
}

impl<T> Tasks<T> {
    #[must_use]
    pub fn new(token_base: Token) -> Self {
        let shared = Rc::new(RefCell::new(Shared::default()));
        Self { shared, tasks: HashMap::new(), task_next: 0, token_base, finished: Vec::new() }
    }

    /// Makes `Files::compute` pause once and then block until its thread has finished, so that simulations are deterministic.
    #[must_use]
    pub fn awaiting_computations(self, awaits_computations: bool) -> Self {
        self.shared.borrow_mut().awaits_computations = awaits_computations;
        self
    }

    #[must_use]
    pub fn files(&self) -> Files {
        Files { shared: self.shared.clone() }
    }

    /// The number of unfinished tasks.
    #[must_use]
    pub fn count(&self) -> usize {
        self.tasks.len()
    }

    pub fn spawn(&mut self, io: &mut dyn Io, future: impl Future<Output = T> + 'static) {
        let id = self.task_next;
        self.task_next += 1;
        self.tasks.insert(id, Box::pin(future));
        self.run(io, id);
    }

    /// Hands a completed operation to its task. `token` is the one that the Io returned.
    pub fn complete(&mut self, io: &mut dyn Io, token: Token, result: IoResult<u64>) {
        let operation = token - self.token_base;
        let task = {
            let mut shared = self.shared.borrow_mut();
            shared.results.insert(operation, result);
            shared.waiting.remove(&operation)
        };
        if let Some(task) = task {
            self.run(io, task);
        }
    }

    /// Whether `resume_paused` must be called soon, even if no operation completes.
    #[must_use]
    pub fn has_paused(&self) -> bool {
        !self.shared.borrow().paused.is_empty()
    }

    pub fn resume_paused(&mut self, io: &mut dyn Io) {
        let paused = std::mem::take(&mut self.shared.borrow_mut().paused);
        paused.into_iter().for_each(|task| self.run(io, task));
    }

    pub fn take_finished(&mut self) -> Vec<T> {
        std::mem::take(&mut self.finished)
    }

    fn run(&mut self, io: &mut dyn Io, id: TaskId) {
        let Some(task) = self.tasks.get_mut(&id) else { return };
        self.shared.borrow_mut().running = id;
        let mut context = Context::from_waker(Waker::noop());
        if let Poll::Ready(output) = task.as_mut().poll(&mut context) {
            self.tasks.remove(&id);
            self.finished.push(output);
        }
        let unsubmitted = std::mem::take(&mut self.shared.borrow_mut().unsubmitted);
        for (operation, op) in unsubmitted {
            io.submit(self.token_base + operation, op);
        }
    }
}

/// Runs one task to completion, blocking the thread. For startup, recovery and verification.
pub fn block_on<T: 'static, F: Future<Output = T> + 'static>(io: &mut dyn Io, start: impl FnOnce(Files) -> F) -> T {
    assert_eq!(io.in_flight(), 0, "blocking use of an Io that has operations in flight");
    let mut tasks = Tasks::new(0);
    let files = tasks.files();
    tasks.spawn(io, start(files));
    let mut completions = Vec::new();
    loop {
        if let Some(output) = tasks.take_finished().pop() {
            return output;
        }
        assert!(io.in_flight() > 0, "a task is pending but has no operation in flight");
        io.wait(&mut completions);
        for completion in completions.drain(..) {
            tasks.complete(io, completion.token, completion.result);
        }
    }
}

/// A future for a group of operations. Ready when all of them have completed.
pub struct Group {
    shared: Rc<RefCell<Shared>>,
    ops: Vec<Op>,
    /// Ids of the operations, in request order.
    operations: Vec<u64>,
    results: Vec<Option<IoResult<u64>>>,
    left: usize,
}

impl Group {
    fn enqueue(&mut self) {
        let mut shared = self.shared.borrow_mut();
        for op in self.ops.drain(..) {
            let operation = shared.operation_next;
            shared.operation_next += 1;
            let task = shared.running;
            shared.waiting.insert(operation, task);
            shared.unsubmitted.push((operation, op));
            self.operations.push(operation);
        }
    }
}

impl Future for Group {
    type Output = Vec<IoResult<u64>>;

    fn poll(mut self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<Self::Output> {
        self.enqueue();
        let this = &mut *self;
        let mut shared = this.shared.borrow_mut();
        for (at, operation) in this.operations.iter().enumerate() {
            if this.results[at].is_none() {
                this.results[at] = shared.results.remove(operation);
                this.left -= usize::from(this.results[at].is_some());
            }
        }
        if this.left > 0 {
            return Poll::Pending;
        }
        Poll::Ready(this.results.iter_mut().map(|result| result.take().expect("all completed")).collect())
    }
}

/// A thread that is joined when its task is dropped, so that it cannot outlive the library.
struct Computation<T>(Option<JoinHandle<T>>);

impl<T> Drop for Computation<T> {
    fn drop(&mut self) {
        drop(self.0.take().map(JoinHandle::join));
    }
}

/// The most operations that one `all` keeps in flight: enough to saturate a device, few enough to be fair to other work.
const GROUP_MAX: usize = 64;

impl Files {
    pub async fn call(&self, op: Op) -> IoResult<u64> {
        self.group(vec![op]).await.pop().expect("one operation yields one result")
    }

    /// Waits for the next `Tasks::resume_paused`.
    pub async fn pause(&self) {
        let task = self.shared.borrow().running;
        self.shared.borrow_mut().paused.push(task);
        let mut is_resumed = false;
        std::future::poll_fn(|_| if std::mem::replace(&mut is_resumed, true) { Poll::Ready(()) } else { Poll::Pending }).await;
    }

    /// Runs a long computation on a new thread, or on this one if the system has no thread to spare. The caller limits how many
    /// run at once.
    pub async fn compute<T: Send + 'static>(&self, job: impl FnOnce() -> T + Clone + Send + 'static) -> T {
        let copy = job.clone();
        let spawned = std::thread::Builder::new().name("compute".to_owned()).spawn(move || {
            unpin_from_core();
            copy()
        });
        let Ok(thread) = spawned else { return job() };
        let mut computation = Computation(Some(thread));
        loop {
            self.pause().await;
            if let Some(thread) = computation.0.take_if(|thread| self.shared.borrow().awaits_computations || thread.is_finished())
            {
                return thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic));
            }
        }
    }

    fn group(&self, ops: Vec<Op>) -> Group {
        let count = ops.len();
        Group { shared: self.shared.clone(), ops, operations: Vec::new(), results: vec![None; count], left: count }
    }

    /// Starts operations without awaiting them; they are submitted at the task's next await. The task must await the group
    /// before it finishes, or their results are never collected.
    #[must_use]
    pub fn begin(&self, ops: Vec<Op>) -> Group {
        let mut group = self.group(ops);
        group.enqueue();
        group
    }

    /// Runs all the operations, a bounded number at a time, and returns their results in order.
    pub async fn all(&self, ops: Vec<Op>) -> Vec<IoResult<u64>> {
        let mut results = Vec::with_capacity(ops.len());
        let mut ops = ops.into_iter();
        loop {
            let group: Vec<Op> = ops.by_ref().take(GROUP_MAX).collect();
            if group.is_empty() {
                return results;
            }
            results.extend(self.group(group).await);
        }
    }

    /// Like `all`, but returns the first error if there is one.
    pub async fn all_ok(&self, ops: Vec<Op>) -> IoResult<Vec<u64>> {
        self.all(ops).await.into_iter().collect()
    }

    pub async fn open(&self, path: &Path, mode: OpenMode) -> IoResult<FileId> {
        let path: PathBuf = path.to_owned();
        self.call(Op::Open { path, mode }).await.map(|id| FileId(id as u32))
    }

    pub async fn close(&self, file: FileId) -> IoResult<()> {
        self.call(Op::Close { file }).await.map(drop)
    }

    pub async fn sync(&self, file: FileId) -> IoResult<()> {
        self.call(Op::Sync { file }).await.map(drop)
    }

    /// Opens a file for the duration of `work`, and closes it even if `work` fails. An error from closing takes precedence.
    pub async fn with_file<T, E: From<IoError>>(
        &self,
        path: &Path,
        mode: OpenMode,
        work: impl AsyncFnOnce(FileId) -> Result<T, E>,
    ) -> Result<T, E> {
        let file = self.open(path, mode).await?;
        let result = work(file).await;
        self.close(file).await?;
        result
    }

    pub async fn sync_path(&self, path: &Path, mode: OpenMode) -> IoResult<()> {
        self.with_file(path, mode, async |file| self.sync(file).await).await
    }

    pub async fn sync_directory(&self, path: &Path) -> IoResult<()> {
        self.sync_path(path, OpenMode::Directory).await
    }

    /// Creates the directory. Succeeds if it already exists.
    pub async fn make_directory(&self, path: &Path) -> IoResult<()> {
        match self.call(Op::MakeDir { path: path.to_owned() }).await {
            Ok(_) | Err(IoError::EXISTS) => Ok(()),
            Err(error) => Err(error),
        }
    }

    /// Reads until the target is full or the file ends; returns the bytes read.
    pub async fn read(&self, file: FileId, position: u64, target: SharedSlice) -> IoResult<usize> {
        let mut done = 0;
        while done < target.size() {
            let rest = target.sub_slice(done, target.size() - done);
            let count = self.call(Op::Read { file, position: position + done as u64, target: rest }).await? as usize;
            if count == 0 {
                break;
            }
            done += count;
        }
        Ok(done)
    }

    /// Writes all the slices consecutively, or fails.
    pub async fn write(&self, file: FileId, position: u64, slices: &[SharedSlice]) -> IoResult<()> {
        self.write_all(file, position, slices, false).await
    }

    /// Like `write`, and syncs the file.
    pub async fn write_durably(&self, file: FileId, position: u64, slices: &[SharedSlice]) -> IoResult<()> {
        self.write_all(file, position, slices, true).await
    }

    /// Continues after a short write, so that a full disk surfaces as an error.
    async fn write_all(&self, file: FileId, mut position: u64, slices: &[SharedSlice], is_durable: bool) -> IoResult<()> {
        let mut rest: VecDeque<SharedSlice> = slices.iter().filter(|slice| !slice.is_empty()).cloned().collect();
        loop {
            let slices = rest.iter().take(IOV_MAX).cloned().collect();
            let count = self.call(Op::Write { file, position, slices, is_durable }).await?;
            take_front(&mut rest, count as usize);
            position += count;
            if rest.is_empty() {
                return Ok(());
            }
            if count == 0 {
                return Err(IoError::SHORT_WRITE);
            }
        }
    }

    /// Writes a small file in place and syncs it. The caller must sync the directory entry.
    pub async fn write_file(&self, path: &Path, bytes: &[u8]) -> IoResult<()> {
        let write = async |file| self.write_durably(file, 0, &[SharedSlice::copy_of(bytes)]).await;
        self.with_file(path, OpenMode::Write, write).await
    }

    /// Reads a small file completely. Returns `None` if it does not exist.
    pub async fn read_file(&self, path: &Path) -> IoResult<Option<Vec<u8>>> {
        const CHUNK: usize = 256 * 1024;
        let file = match self.open(path, OpenMode::Read).await {
            Ok(file) => file,
            Err(IoError::NOT_FOUND) => return Ok(None),
            Err(error) => return Err(error),
        };
        let buffer = AlignedBuffer::new(CHUNK);
        let mut bytes = Vec::new();
        let mut last = 0;
        let outcome = loop {
            match self.read(file, bytes.len() as u64, buffer.io_slice(0, CHUNK)).await {
                Ok(count) => bytes.extend_from_slice(&buffer.bytes()[..count]),
                Err(error) => break Err(error),
            }
            // `read` is short only at the end of the file.
            if bytes.len() % CHUNK != 0 || bytes.len() == last {
                break Ok(Some(bytes));
            }
            last = bytes.len();
        };
        self.close(file).await?;
        outcome
    }

    /// Removes a file. Succeeds if it does not exist.
    pub async fn remove_file(&self, path: &Path) -> IoResult<()> {
        match self.call(Op::Unlink { path: path.to_owned() }).await {
            Ok(_) | Err(IoError::NOT_FOUND) => Ok(()),
            Err(error) => Err(error),
        }
    }
}

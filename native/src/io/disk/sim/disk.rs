use super::engine::Engine;
use super::faults::FaultPlan;
use super::power::Image;
use crate::io::BLOCK_SIZE;
use std::cell::{RefCell, RefMut};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::rc::Rc;

/// Settings of a simulated disk. The seed determines all random behaviour.
#[derive(Clone, Debug)]
pub struct SimOptions {
    pub seed: u64,
    /// The device's atomic write size. With `None`, each restart picks 512 or 4096.
    pub sector_size: Option<usize>,
    /// Capacity in bytes, or `None` for unlimited.
    pub capacity: Option<u64>,
    /// Minimum and maximum time from submission to effect. One operation in sixteen takes ten times as long.
    pub latency_ns: (u64, u64),
    /// Panic when the memory of a write changes between submit and completion.
    pub check_memory: bool,
}

impl SimOptions {
    #[must_use]
    pub fn seeded(seed: u64) -> Self {
        Self { seed, sector_size: None, capacity: None, latency_ns: (10_000, 500_000), check_memory: true }
    }
}

/// Handle to a simulated disk; clones refer to the same disk. The disk survives crashes, but its `SimIo`s do not: after a
/// restart or kill, all their operations fail with `IoError::POWER_LOST`.
///
/// To test every crash point, run the workload once and read `boundaries`. Then, for each `n` below that count, create the
/// disk from the same seed, call `crash_after(n)`, run the workload until it gets POWER_LOST, call `restart(seed)` and open
/// the result. A `snapshot` after the crash allows many restarts, or crashes during recovery, without rerunning the
/// workload.
#[derive(Clone)]
pub struct SimDisk {
    pub(super) engine: Rc<RefCell<Engine>>,
}

/// A point-in-time copy of the disk. Cheap, because unchanged sectors are shared. Confined to one thread.
#[derive(Clone)]
pub struct DiskSnapshot {
    image: Image,
}

impl SimDisk {
    #[must_use]
    pub fn new(options: SimOptions) -> Self {
        Self { engine: Rc::new(RefCell::new(Engine::new(options))) }
    }

    #[must_use]
    pub fn seeded(seed: u64) -> Self {
        Self::new(SimOptions::seeded(seed))
    }

    pub(super) fn engine(&self) -> RefMut<'_, Engine> {
        self.engine.borrow_mut()
    }

    // Time.

    #[must_use]
    pub fn now_ns(&self) -> u64 {
        self.engine().now_ns()
    }

    /// Advances simulated time and runs the operations that become due.
    pub fn advance(&self, ns: u64) {
        self.engine().advance(ns);
    }

    /// Advances to the next event on this disk, for any of its `Io`s. Returns false if nothing is in flight.
    pub fn step(&self) -> bool {
        self.engine().step()
    }

    /// Makes an `Io` that blocks complete its own operations at once, even on a disk that hangs. The disk's time then moves only
    /// with `advance`, so that it can follow a clock that many disks share.
    pub fn make_waits_instant(&self) {
        self.engine().are_waits_instant = true;
    }

    /// The time until the next operation is due, unless the last call has already reported that operation.
    #[must_use]
    pub fn take_new_delay_ns(&self) -> Option<u64> {
        self.engine().take_new_delay_ns()
    }

    // Faults.

    /// Holds back the writes, syncs and metadata changes of all paths that start with `prefix`. `None` lets them continue.
    pub fn hang(&self, prefix: Option<String>) {
        self.engine().hang(prefix);
    }

    /// Replaces the fault plan. Its counters start at zero.
    pub fn set_faults(&self, plan: FaultPlan) {
        self.engine().faults = plan;
    }

    pub fn set_capacity(&self, capacity: Option<u64>) {
        self.engine().fs.capacity = capacity;
    }

    /// Changes one stored bit, in the cache and on the medium.
    pub fn flip_bit(&self, path: &Path, position: u64, bit: u8) {
        let mut engine = self.engine();
        let inode = engine.fs.find(path).expect("the file exists");
        assert!(position < engine.fs.file(inode).size(), "position {position} is beyond the end");
        engine.fs.file_mut(inode).flip_bit(position, bit);
    }

    /// Durably truncates or extends a file.
    pub fn set_file_size(&self, path: &Path, size: u64) {
        let mut engine = self.engine();
        let inode = engine.fs.find(path).expect("the file exists");
        engine.fs.set_size(inode, size);
        let effect = engine.fs.effect();
        engine.fs.sync(inode, effect);
    }

    /// The number of direct writes since the disk was created.
    #[must_use]
    pub fn direct_writes(&self) -> u64 {
        self.engine().direct_write_count
    }

    /// Bytes read from segment files.
    #[must_use]
    pub fn segment_read_size(&self) -> u64 {
        self.engine().segment_read_size
    }

    #[must_use]
    pub fn read_aheads(&self) -> u64 {
        self.engine().read_ahead_count
    }

    // Crashes.

    /// The number of crash points passed since the last restart. There is one before and one after every write, sync and
    /// metadata change, so a durable write has four.
    #[must_use]
    pub fn boundaries(&self) -> u64 {
        self.engine().boundaries()
    }

    /// Cuts the power after `count` more crash points. 0 is just before the next operation takes effect; 1 is just after
    /// that, before its completion is seen.
    pub fn crash_after(&self, count: u64) {
        self.engine().crash_after(Some(count));
    }

    pub fn crash_never(&self) {
        self.engine().crash_after(None);
    }

    /// Cuts the power now.
    pub fn cut_power(&self) {
        self.engine().lose_power();
    }

    #[must_use]
    pub fn has_power(&self) -> bool {
        self.engine().has_power()
    }

    /// Cuts the power if it is on, then restarts with one legal durable image chosen by the seed, containing any subset of
    /// the unsynced changes. Time and randomness continue from the seed. Faults and capacity are unchanged.
    pub fn restart(&self, seed: u64) {
        self.engine().restart(seed);
    }

    /// Simulates a process kill. The page cache survives, and each operation in flight may or may not take effect.
    pub fn kill(&self) {
        self.engine().kill();
    }

    /// Takes a snapshot. It includes the operations in flight only if it is taken after a crash.
    #[must_use]
    pub fn snapshot(&self) -> DiskSnapshot {
        DiskSnapshot { image: self.engine().image() }
    }

    /// Restores a snapshot. Invalidates every `Io` of this disk and clears the faults.
    pub fn restore(&self, snapshot: &DiskSnapshot) {
        self.engine().restore(&snapshot.image);
    }

    // Direct access to the contents, bypassing `Io`, for test setup and assertions.

    /// Durably creates or replaces a file, including its parent directories.
    pub fn put_file(&self, path: &Path, bytes: &[u8]) {
        self.put_dir(path.parent().expect("a file has a name"));
        let mut engine = self.engine();
        let fs = &mut engine.fs;
        let inode = fs.find(path).unwrap_or_else(|_| fs.create(path).expect("the parent exists"));
        fs.set_size(inode, 0);
        let effect = fs.next_effect();
        fs.file_mut(inode).write(effect, 0, bytes, || true, false);
        fs.sync_all();
    }

    /// Durably removes a file.
    pub fn remove_file(&self, path: &Path) {
        let mut engine = self.engine();
        engine.fs.unlink(path).expect("the file exists");
        engine.fs.sync_all();
    }

    /// Durably creates a directory and its parents.
    pub fn put_dir(&self, path: &Path) {
        let mut engine = self.engine();
        let mut above: Vec<&Path> = path.ancestors().collect();
        while let Some(path) = above.pop() {
            if engine.fs.find(path).is_err() {
                engine.fs.make_dir(path).expect("the parent exists");
            }
        }
        engine.fs.sync_all();
    }

    #[must_use]
    pub fn is_directory(&self, path: &Path) -> bool {
        let engine = self.engine();
        engine.fs.find(path).is_ok_and(|inode| engine.fs.is_directory(inode))
    }

    /// The bytes that files take up, including preallocated space.
    #[must_use]
    pub fn used_size(&self) -> u64 {
        self.engine().fs.used_blocks() * BLOCK_SIZE as u64
    }

    /// The file's contents as reads see them now. `None` if it does not exist.
    #[must_use]
    pub fn file(&self, path: &Path) -> Option<Vec<u8>> {
        let engine = self.engine();
        let inode = engine.fs.find(path).ok()?;
        (!engine.fs.is_directory(inode)).then(|| engine.fs.file(inode).cached().bytes())
    }

    /// The contents that are certain to survive a power cut: synced data under a synced name.
    #[must_use]
    pub fn durable_file(&self, path: &Path) -> Option<Vec<u8>> {
        self.engine().fs.durable_bytes(path)
    }

    #[must_use]
    pub fn has_unsynced(&self, path: &Path) -> bool {
        let engine = self.engine();
        engine.fs.find(path).is_ok_and(|inode| engine.fs.has_unsynced(inode))
    }

    /// All files and their contents, as reads see them. Use it to compare two disks.
    #[must_use]
    pub fn files(&self) -> BTreeMap<PathBuf, Vec<u8>> {
        let mut files = BTreeMap::new();
        let mut directories = vec![PathBuf::from("/")];
        while let Some(directory) = directories.pop() {
            let entries = self.engine().fs.list(&directory).expect("it was listed");
            for entry in entries {
                let path = directory.join(&entry.name);
                if entry.is_dir {
                    directories.push(path);
                } else {
                    let bytes = self.file(&path).expect("it was listed");
                    files.insert(path, bytes);
                }
            }
        }
        files
    }
}

//! Simulated power cuts, process kills and restarts.

use super::engine::Engine;
use super::faults::FaultPlan;
use super::file_system::{FileSystem, WriteOutcome};
use super::job::{Job, Work};
use super::random::Random;
use crate::io::{BLOCK_SIZE, IoError, OpenMode};

/// The engine state stored in a snapshot. It holds no clients, no queue and no references to caller memory.
#[derive(Clone)]
pub(super) struct Image {
    fs: FileSystem,
    random: Random,
    has_power: bool,
    interrupted: Vec<Job>,
}

impl Image {
    /// A disk that lost power while these jobs were in flight.
    pub fn without_power(fs: FileSystem, interrupted: Vec<Job>) -> Self {
        Self { fs, random: Random::new(0), has_power: false, interrupted }
    }
}

impl Engine {
    pub fn boundaries(&self) -> u64 {
        self.boundaries
    }

    pub fn crash_after(&mut self, boundaries: Option<u64>) {
        self.crash_at = boundaries.map(|count| self.boundaries + count);
    }

    pub fn has_power(&self) -> bool {
        self.has_power
    }

    /// Whether the job has crash points before and after it. Writes, syncs and metadata changes do.
    pub(super) fn is_boundary(&self, job: &Job) -> bool {
        match &job.work {
            Work::Fail(_) | Work::Close | Work::Read { .. } | Work::ReadAhead(_) | Work::StartWriteback => false,
            Work::Open { path, mode } => {
                matches!(mode, OpenMode::Write | OpenMode::CreateNew | OpenMode::Direct) && self.fs.find(path).is_err()
            }
            _ => true,
        }
    }

    pub(super) fn reaches_crash(&mut self) -> bool {
        if self.crash_at == Some(self.boundaries) {
            return true;
        }
        self.boundaries += 1;
        false
    }

    /// Cuts the power: nothing more reaches the device, and all operations in flight fail.
    pub fn lose_power(&mut self) {
        self.interrupt_all(None);
    }

    pub(super) fn interrupt_all(&mut self, current: Option<Job>) {
        if !self.has_power {
            return;
        }
        self.has_power = false;
        self.crash_at = None;
        let mut jobs: Vec<Job> = current.into_iter().chain(std::mem::take(&mut self.queue).into_values()).collect();
        jobs.append(&mut self.held);
        for mut job in jobs {
            self.complete(job.client, job.token, Err(IoError::POWER_LOST));
            // The caller may now reuse its memory, so keep only the copy.
            match &mut job.work {
                Work::Write { payload, .. } => payload.memory.clear(),
                Work::Open { .. } | Work::Allocate { .. } | Work::SetSize { .. } | Work::MakeDir { .. } => {}
                Work::Rename { .. } | Work::Unlink { .. } | Work::RemoveDir { .. } => {}
                _ => continue,
            }
            self.interrupted.push(job);
        }
    }

    pub fn restart(&mut self, seed: u64) {
        self.lose_power();
        self.random = Random::new(seed);
        self.apply_interrupted(CrashKind::PowerCut);
        let sector_size = self.options.sector_size.unwrap_or(if self.random.coin() { 512 } else { 4096 });
        self.fs.cut_power(&mut self.random, sector_size);
        self.start_new_run();
    }

    /// Kills the process while the machine keeps running. The page cache survives.
    pub fn kill(&mut self) {
        assert!(self.has_power, "cannot kill a process while the power is off; call restart instead");
        self.lose_power();
        self.apply_interrupted(CrashKind::Kill);
        self.fs.drop_all_users();
        self.start_new_run();
    }

    fn start_new_run(&mut self) {
        self.clients.values_mut().for_each(|client| client.is_alive = false);
        self.locks.clear();
        self.boundaries = 0;
        self.crash_at = None;
        self.has_power = true;
    }

    /// Applies a random subset of the interrupted operations, in random order.
    fn apply_interrupted(&mut self, crash: CrashKind) {
        let mut jobs = std::mem::take(&mut self.interrupted);
        while !jobs.is_empty() {
            let job = jobs.swap_remove(self.random.below(jobs.len() as u64) as usize);
            if self.random.coin() {
                self.apply(&job, crash);
            }
        }
    }

    /// Errors are ignored, because there is no caller left to receive them.
    fn apply(&mut self, job: &Job, crash: CrashKind) {
        let _ = match &job.work {
            Work::Open { path, mode: OpenMode::Write | OpenMode::CreateNew | OpenMode::Direct } => self.fs.create(path).map(drop),
            Work::Write { position, payload, is_direct: true, .. } => {
                let outcome = if crash == CrashKind::Kill { WriteOutcome::Whole } else { WriteOutcome::Torn };
                let written = self.fs.write(job.file(), *position, &payload.bytes, outcome, &mut self.random);
                written.map(|(effect, _)| self.fs.file_mut(job.file()).record_direct_write(effect))
            }
            Work::Write { position, payload, .. } => {
                let pages = self.random.below(payload.bytes.len() as u64 / BLOCK_SIZE as u64 + 2);
                let size = size_up_to_page(*position, pages).min(payload.bytes.len());
                let bytes = &payload.bytes[..size];
                self.fs.write(job.file(), *position, bytes, WriteOutcome::Whole, &mut self.random).map(drop)
            }
            other => self.change(other, job.inode),
        };
    }

    // Snapshots.

    /// Takes a snapshot. Operations in flight are included only if the power is already off.
    pub fn image(&self) -> Image {
        Image {
            fs: self.fs.clone(),
            random: self.random.clone(),
            has_power: self.has_power,
            interrupted: self.interrupted.clone(),
        }
    }

    pub fn restore(&mut self, image: &Image) {
        self.lose_power();
        self.start_new_run();
        let image = image.clone();
        (self.fs, self.random) = (image.fs, image.random);
        (self.has_power, self.interrupted) = (image.has_power, image.interrupted);
        self.faults = FaultPlan::new();
    }
}

/// How the process stopped, which determines what happens to direct writes in flight. After a power cut, the device keeps an
/// arbitrary subset of their sectors. After a kill, it completes everything that it was given.
#[derive(Clone, Copy, PartialEq, Eq)]
enum CrashKind {
    PowerCut,
    Kill,
}

/// The size of an interrupted buffered write. The kernel copies page by page, so the write either is complete or ends at a
/// page boundary.
fn size_up_to_page(position: u64, pages: u64) -> usize {
    let block = BLOCK_SIZE as u64;
    ((position / block + pages) * block).saturating_sub(position) as usize
}

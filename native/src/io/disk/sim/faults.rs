use super::random::Random;
use crate::io::{BLOCK_SIZE, IoError, Op};

/// The kinds of operation that a fault can target. A durable write counts as a `Write` followed, if that succeeds, by a
/// separate `Sync`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum OpKind {
    Open,
    Close,
    Read,
    Write,
    Sync,
    StartWriteback,
    Allocate,
    SetSize,
    MakeDir,
    Rename,
    Unlink,
    RemoveDir,
}

impl OpKind {
    #[must_use]
    pub fn of(op: &Op) -> Self {
        match op {
            Op::Open { .. } => Self::Open,
            Op::Close { .. } => Self::Close,
            Op::Read { .. } | Op::ReadAhead { .. } => Self::Read,
            Op::Write { .. } | Op::DirectWrite { .. } => Self::Write,
            Op::Sync { .. } => Self::Sync,
            Op::StartWriteback { .. } => Self::StartWriteback,
            Op::Allocate { .. } => Self::Allocate,
            Op::SetSize { .. } => Self::SetSize,
            Op::MakeDir { .. } => Self::MakeDir,
            Op::Rename { .. } => Self::Rename,
            Op::Unlink { .. } => Self::Unlink,
            Op::RemoveDir { .. } => Self::RemoveDir,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// Fails with this error and has no effect.
    Error(IoError),
    /// A short read or write: it transfers at least one byte, and at least one byte less than requested.
    Short,
    /// A write that stores a random subset of its sectors and fails with EIO.
    Torn,
    /// A write that is visible to reads but that no sync makes durable. It is lost on power loss.
    Lost,
    /// Flips one bit: transiently for a read, persistently for a write.
    BitFlip,
    /// A sync that fails with EIO and, like Linux, marks the unwritten pages as clean.
    SyncDropsDirty,
    /// A sync that reports success and makes nothing durable.
    SyncLies,
    /// Delays the operation by another latency period. Use it only with a probability, or the operation never completes.
    Late,
}

#[derive(Clone, Debug)]
enum Trigger {
    Chance(f64),
    /// The n-th matching operation, counting from 1.
    Nth(u64),
    From(u64),
}

#[derive(Clone, Debug)]
struct Rule {
    kind: OpKind,
    path_contains: String,
    trigger: Trigger,
    fault: Fault,
    seen: u64,
}

/// Defines which operations fail and how. The first rule that fires wins, but every rule counts every operation that it
/// matches. An empty `path_contains` matches all paths. A file is matched by the path that it was opened with.
#[derive(Clone, Debug, Default)]
pub struct FaultPlan {
    rules: Vec<Rule>,
    /// Unreadable blocks, each as a path substring and a file position.
    bad_blocks: Vec<(String, u64)>,
}

impl FaultPlan {
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Injects the fault into each matching operation with this probability.
    #[must_use]
    pub fn chance(self, kind: OpKind, path_contains: &str, probability: f64, fault: Fault) -> Self {
        self.rule(kind, path_contains, Trigger::Chance(probability), fault)
    }

    /// Injects the fault into the n-th matching operation from now on, counting from 1.
    #[must_use]
    pub fn nth(self, kind: OpKind, path_contains: &str, n: u64, fault: Fault) -> Self {
        self.rule(kind, path_contains, Trigger::Nth(n), fault)
    }

    /// Injects the fault into the n-th matching operation and all later ones.
    #[must_use]
    pub fn from_nth(self, kind: OpKind, path_contains: &str, n: u64, fault: Fault) -> Self {
        self.rule(kind, path_contains, Trigger::From(n), fault)
    }

    #[must_use]
    pub fn always(self, kind: OpKind, path_contains: &str, fault: Fault) -> Self {
        self.from_nth(kind, path_contains, 1, fault)
    }

    /// Makes the block at this position unreadable until the file is deleted.
    #[must_use]
    pub fn bad_block(mut self, path_contains: &str, position: u64) -> Self {
        self.bad_blocks.push((path_contains.to_owned(), position));
        self
    }

    pub(super) fn is_readable(&self, path: &str, position: u64, size: u64) -> bool {
        let overlaps = |bad: u64| bad < position + size && position < bad + BLOCK_SIZE as u64;
        !self.bad_blocks.iter().any(|(part, bad)| path.contains(part) && overlaps(*bad))
    }

    /// A write that partly covers a bad block fails, because the kernel must read the rest of the block first.
    pub(super) fn is_writable(&self, path: &str, position: u64, size: u64, file_size: u64) -> bool {
        let ends = [position, position + size].map(|end| end / BLOCK_SIZE as u64 * BLOCK_SIZE as u64);
        let is_needed =
            |start: u64, end: u64| start < end && start < file_size && !self.is_readable(path, start, BLOCK_SIZE as u64);
        !is_needed(ends[0], position) && !is_needed(ends[1], position + size)
    }

    /// Forgets the bad blocks of a deleted file. A new file with the same name uses different blocks.
    pub(super) fn on_file_deleted(&mut self, path: &str) {
        self.bad_blocks.retain(|(part, _)| !path.contains(part));
    }

    fn rule(mut self, kind: OpKind, path_contains: &str, trigger: Trigger, fault: Fault) -> Self {
        self.rules.push(Rule { kind, path_contains: path_contains.to_owned(), trigger, fault, seen: 0 });
        self
    }

    pub(super) fn draw(&mut self, kind: OpKind, path: &str, random: &mut Random) -> Option<Fault> {
        let mut fired = None;
        for rule in self.rules.iter_mut().filter(|rule| rule.kind == kind && path.contains(&rule.path_contains)) {
            rule.seen += 1;
            let fires = match rule.trigger {
                Trigger::Chance(probability) => random.chance(probability),
                Trigger::Nth(n) => rule.seen == n,
                Trigger::From(n) => rule.seen >= n,
            };
            if fires && fired.is_none() {
                fired = Some(rule.fault);
            }
        }
        fired
    }
}

use super::random::Random;
use crate::io::{IoError, Op, BLOCK_SIZE};

/// The kinds of operations that a fault can be aimed at. A durable write is a `Write` and, if that went well, a
/// `Sync` of its own.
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
            Op::Read { .. } | Op::Examine { .. } => Self::Read,
            Op::Write { .. } | Op::Fill { .. } | Op::Deposit { .. } => Self::Write,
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
    /// Fails with this error and does nothing.
    Error(IoError),
    /// A read or a write that ends early: at least one byte less than asked, and at least one byte.
    Short,
    /// A write that puts any subset of its sectors in place and fails with EIO.
    Torn,
    /// A write that reads see and that no sync makes durable: the device forgets it when the power goes.
    Lost,
    /// One bit of what is read (this once) or written (stored) is wrong.
    BitFlip,
    /// A sync that fails with EIO and, as Linux does, marks clean what it did not write.
    SyncDropsDirty,
    /// A sync that reports success and makes nothing durable.
    SyncLies,
    /// Not now: it takes its time once more. By chance: else it would be for ever.
    Late,
}

#[derive(Clone, Debug)]
enum Trigger {
    Chance(f64),
    /// The n-th matching operation, the first being 1.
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

/// Which operations fail and how. The first rule that fires decides; every rule counts every operation it matches.
/// An empty `path_contains` matches all. The path is the one that the file was opened by.
#[derive(Clone, Debug, Default)]
pub struct FaultPlan {
    rules: Vec<Rule>,
    /// Part of a path, and a position in the file.
    bad_blocks: Vec<(String, u64)>,
}

impl FaultPlan {
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Each matching operation with this probability.
    #[must_use]
    pub fn chance(self, kind: OpKind, path_contains: &str, probability: f64, fault: Fault) -> Self {
        self.rule(kind, path_contains, Trigger::Chance(probability), fault)
    }

    /// The n-th matching operation from now on, the first being 1.
    #[must_use]
    pub fn nth(self, kind: OpKind, path_contains: &str, n: u64, fault: Fault) -> Self {
        self.rule(kind, path_contains, Trigger::Nth(n), fault)
    }

    /// The n-th matching operation and all after it.
    #[must_use]
    pub fn from_nth(self, kind: OpKind, path_contains: &str, n: u64, fault: Fault) -> Self {
        self.rule(kind, path_contains, Trigger::From(n), fault)
    }

    #[must_use]
    pub fn always(self, kind: OpKind, path_contains: &str, fault: Fault) -> Self {
        self.from_nth(kind, path_contains, 1, fault)
    }

    /// No read gets the block at this position any more, as long as the file is there.
    #[must_use]
    pub fn bad_block(mut self, path_contains: &str, position: u64) -> Self {
        self.bad_blocks.push((path_contains.to_owned(), position));
        self
    }

    pub(super) fn is_readable(&self, path: &str, position: u64, size: u64) -> bool {
        let is_met = |bad: u64| bad < position + size && position < bad + BLOCK_SIZE as u64;
        !self.bad_blocks.iter().any(|(part, bad)| path.contains(part) && is_met(*bad))
    }

    /// Of a block that a write covers in part the kernel needs the rest first.
    pub(super) fn is_writable(&self, path: &str, position: u64, size: u64, file_size: u64) -> bool {
        let ends = [position, position + size].map(|end| end / BLOCK_SIZE as u64 * BLOCK_SIZE as u64);
        let is_needed =
            |start: u64, end: u64| start < end && start < file_size && !self.is_readable(path, start, BLOCK_SIZE as u64);
        !is_needed(ends[0], position) && !is_needed(ends[1], position + size)
    }

    /// Its successor has other blocks.
    pub(super) fn file_is_gone(&mut self, path: &str) {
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

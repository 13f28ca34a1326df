//! The simulated directory tree: the visible entries, the durable entries, and the pending changes between them. A change
//! becomes durable when a directory that it touches is synced. A power cut keeps any subset of the pending changes in which
//! changes to the same name stay in order. A rename is a single atomic change.

use super::file_image::Effect;
use super::random::Random;
use std::collections::{BTreeMap, BTreeSet};

pub(super) type InodeId = u64;
pub(super) const ROOT: InodeId = 1;

/// A name in a directory.
pub(super) type Name = (InodeId, String);
type Entries = BTreeMap<Name, InodeId>;

#[derive(Clone)]
struct Change {
    effect: Effect,
    /// The new target of each name: an inode, or `None` if the name is removed.
    edits: Vec<(Name, Option<InodeId>)>,
}

impl Change {
    fn touches(&self, directory: InodeId) -> bool {
        self.edits.iter().any(|((parent, _), _)| *parent == directory)
    }

    fn shares_a_name_with(&self, names: &BTreeSet<Name>) -> bool {
        self.edits.iter().any(|(name, _)| names.contains(name))
    }

    fn names(&self) -> impl Iterator<Item = Name> + '_ {
        self.edits.iter().map(|(name, _)| name.clone())
    }

    fn apply(&self, entries: &mut Entries) {
        for (name, inode) in &self.edits {
            match inode {
                Some(inode) => entries.insert(name.clone(), *inode),
                None => entries.remove(name),
            };
        }
    }
}

#[derive(Clone, Default)]
pub(super) struct Namespace {
    visible: Entries,
    durable: Entries,
    changes: Vec<Change>,
}

impl Namespace {
    pub fn find(&self, directory: InodeId, name: &str) -> Option<InodeId> {
        self.visible.get(&(directory, name.to_owned())).copied()
    }

    pub fn find_durable(&self, directory: InodeId, name: &str) -> Option<InodeId> {
        self.durable.get(&(directory, name.to_owned())).copied()
    }

    /// Sorted by name.
    pub fn entries(&self, directory: InodeId) -> impl Iterator<Item = (&str, InodeId)> {
        let all = self.visible.range((directory, String::new())..(directory + 1, String::new()));
        all.map(|((_, name), inode)| (name.as_str(), *inode))
    }

    /// Every inode that has a name now.
    pub fn named(&self) -> BTreeSet<InodeId> {
        self.visible.values().copied().collect()
    }

    pub fn edit(&mut self, effect: Effect, edits: Vec<(Name, Option<InodeId>)>) {
        let change = Change { effect, edits };
        change.apply(&mut self.visible);
        self.changes.push(change);
    }

    /// fsync of a directory: persists its changes up to `until`, and the changes that they depend on.
    pub fn sync(&mut self, directory: InodeId, until: Effect) {
        let mut names = BTreeSet::new();
        let mut chosen = vec![false; self.changes.len()];
        for (index, change) in self.changes.iter().enumerate().rev() {
            if change.effect <= until && change.touches(directory) || change.shares_a_name_with(&names) {
                chosen[index] = true;
                names.extend(change.names());
            }
        }
        self.persist(|index, _| chosen[index]);
    }

    pub fn sync_all(&mut self) {
        self.persist(|_, _| true);
    }

    pub fn cut_power(&mut self, random: &mut Random) {
        let last = self.changes.last().map_or(0, |change| change.effect);
        let first = self.changes.first().map_or(0, |change| change.effect);
        match random.below(4) {
            0 => {}
            1 => self.persist(|_, _| true),
            2 => {
                let until = random.between(first, last);
                self.persist(|_, change| change.effect <= until);
            }
            _ => self.persist(|_, _| random.coin()),
        }
        self.changes.clear();
        self.visible = self.durable.clone();
    }

    /// Every inode that has a name now or could have one after a power cut.
    pub fn reachable(&self) -> BTreeSet<InodeId> {
        let changed = self.changes.iter().flat_map(|change| change.edits.iter().filter_map(|(_, inode)| *inode));
        self.visible.values().chain(self.durable.values()).copied().chain(changed).chain([ROOT]).collect()
    }

    fn persist(&mut self, mut choose: impl FnMut(usize, &Change) -> bool) {
        let mut kept_names = BTreeSet::new();
        let mut kept = Vec::new();
        for (index, change) in std::mem::take(&mut self.changes).into_iter().enumerate() {
            if choose(index, &change) && !change.shares_a_name_with(&kept_names) {
                change.apply(&mut self.durable);
            } else {
                kept_names.extend(change.names());
                kept.push(change);
            }
        }
        self.changes = kept;
    }
}

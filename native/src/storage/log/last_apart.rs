//! An ordered map whose last entry lies apart from its tree.
//!
//! Most partitions have one producer, or one that is newer than all others and writes. Its appends follow no pointer here: with thousands of
//! partitions each would be a wait for memory (docs/decisions/0041-appends-are-prefetched-in-groups.md).

use std::collections::BTreeMap;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct LastApart<V> {
    /// Its key is above all others; None only if there are none.
    last: Option<(i64, V)>,
    others: BTreeMap<i64, V>,
}

impl<V> LastApart<V> {
    pub const fn new() -> Self {
        Self { last: None, others: BTreeMap::new() }
    }

    pub fn len(&self) -> usize {
        self.others.len() + usize::from(self.last.is_some())
    }

    pub fn last(&self) -> Option<(i64, &V)> {
        self.last.as_ref().map(|(key, value)| (*key, value))
    }

    pub fn get(&self, key: i64) -> Option<&V> {
        match &self.last {
            Some((last, value)) if *last == key => Some(value),
            _ => self.others.get(&key),
        }
    }

    pub fn get_mut(&mut self, key: i64) -> Option<&mut V> {
        match &mut self.last {
            Some((last, value)) if *last == key => Some(value),
            _ => self.others.get_mut(&key),
        }
    }

    pub fn insert(&mut self, key: i64, value: V) {
        if self.last().is_some_and(|(last, _)| key < last) {
            self.others.insert(key, value);
        } else if let Some((before, value)) = self.last.replace((key, value)).filter(|(before, _)| *before != key) {
            self.others.insert(before, value);
        }
    }

    /// In place of what `from` had.
    pub fn replace(&mut self, from: i64, key: i64, value: V) {
        if self.last().is_some_and(|(last, _)| last == from && from <= key) {
            self.last = Some((key, value));
        } else {
            self.remove(from);
            self.insert(key, value);
        }
    }

    pub fn remove(&mut self, key: i64) {
        if self.last().is_some_and(|(last, _)| last == key) {
            self.last = self.others.pop_last();
        } else {
            self.others.remove(&key);
        }
    }

    pub fn pop_first(&mut self) -> Option<V> {
        self.others.pop_first().or_else(|| self.last.take()).map(|(_, value)| value)
    }

    pub fn retain(&mut self, mut is_kept: impl FnMut(&V) -> bool) {
        self.others.retain(|_, value| is_kept(value));
        self.last = self.last.take().filter(|(_, value)| is_kept(value)).or_else(|| self.others.pop_last());
    }

    pub fn descending(&self) -> impl Iterator<Item = (i64, &V)> {
        self.last().into_iter().chain(self.others.iter().rev().map(|(key, value)| (*key, value)))
    }

    pub fn ascending_mut(&mut self) -> impl Iterator<Item = (i64, &mut V)> {
        let others = self.others.iter_mut().map(|(key, value)| (*key, value));
        others.chain(self.last.as_mut().map(|(key, value)| (*key, value)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn it_is_an_ordered_map(steps in prop::collection::vec((0u8..7, 0i64..8, 0i64..8, 0u8..4), 0..60)) {
            let (mut map, mut model) = (LastApart::new(), BTreeMap::new());
            for (step, key, other, value) in steps {
                match step {
                    0 => {
                        map.remove(key);
                        model.remove(&key);
                    }
                    1 => {
                        map.replace(other, key, value);
                        model.remove(&other);
                        model.insert(key, value);
                    }
                    2 => prop_assert_eq!(map.pop_first(), model.pop_first().map(|(_, value)| value)),
                    3 => {
                        map.retain(|kept| *kept != value);
                        model.retain(|_, kept| *kept != value);
                    }
                    _ => {
                        map.insert(key, value);
                        model.insert(key, value);
                    }
                }
                prop_assert_eq!((map.len(), map.get(other)), (model.len(), model.get(&other)));
                prop_assert_eq!(map.get_mut(other), model.get_mut(&other));
                prop_assert_eq!(map.last(), model.last_key_value().map(|(key, value)| (*key, value)));
                prop_assert!(map.descending().eq(model.iter().rev().map(|(key, value)| (*key, value))));
                prop_assert!(map.ascending_mut().eq(model.iter_mut().map(|(key, value)| (*key, value))));
            }
        }
    }
}

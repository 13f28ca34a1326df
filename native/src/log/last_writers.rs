//! Producers of a partition in the order in which they last wrote.

use std::collections::BTreeMap;

/// Producer ids by the last offset of their last batch. Mostly the same one writes again: it lies apart, so that its appends touch no tree.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct LastWriters {
    /// Behind all others; None only if there are none.
    newest: Option<(i64, i64)>,
    older: BTreeMap<i64, i64>,
}

impl LastWriters {
    pub fn insert(&mut self, last_offset: i64, producer_id: i64) {
        let added = (last_offset, producer_id);
        let newest = self.newest.get_or_insert(added);
        let (offset, id) = added.min(*newest);
        *newest = added.max(*newest);
        if offset != newest.0 {
            self.older.insert(offset, id);
        }
    }

    /// The producer that ended at `from` has written behind all others.
    pub fn renew(&mut self, from: i64, to: i64, producer_id: i64) {
        if self.newest == Some((from, producer_id)) {
            self.newest = Some((to, producer_id));
        } else {
            self.remove(from);
            self.insert(to, producer_id);
        }
    }

    pub fn remove(&mut self, last_offset: i64) {
        if self.newest.is_some_and(|(offset, _)| offset == last_offset) {
            self.newest = self.older.pop_last();
        } else {
            self.older.remove(&last_offset);
        }
    }

    /// The id of who wrote longest ago.
    pub fn pop_oldest(&mut self) -> Option<i64> {
        self.older.pop_first().or_else(|| self.newest.take()).map(|(_, id)| id)
    }

    /// Last offsets and ids.
    pub fn newest_first(&self) -> impl Iterator<Item = (i64, i64)> + '_ {
        self.newest.into_iter().chain(self.older.iter().rev().map(|(offset, id)| (*offset, *id)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn it_is_a_map_by_offset(steps in prop::collection::vec((0..4u8, 0..12i64), 0..60)) {
            let (mut writers, mut model) = (LastWriters::default(), BTreeMap::new());
            for ((kind, number), id) in steps.into_iter().zip(0..) {
                let known = model.iter().rev().nth(number as usize % 3).map(|(offset, id)| (*offset, *id));
                match (kind, known) {
                    (0, Some((from, id))) => {
                        let to = model.last_key_value().map_or(0, |(offset, _)| offset + 1);
                        writers.renew(from, to, id);
                        model.remove(&from);
                        model.insert(to, id);
                    }
                    (1, Some((offset, _))) => {
                        writers.remove(offset);
                        model.remove(&offset);
                    }
                    (2, _) => prop_assert_eq!(writers.pop_oldest(), model.pop_first().map(|(_, id)| id)),
                    _ => writers.insert(number, *model.entry(number).or_insert(id)),
                }
                prop_assert!(writers.newest_first().eq(model.iter().rev().map(|(offset, id)| (*offset, *id))));
            }
        }
    }
}

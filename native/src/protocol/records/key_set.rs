//! A set of record keys, given as exact keys and key prefixes.

/// The longest exact key in a set. packages/protocol/src/record-filter.ts rejects longer ones.
pub const KEY_SIZE_MAX: usize = 1024;

/// Both lists are sorted, and no prefix starts with another.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeySet {
    keys: Vec<Box<[u8]>>,
    prefixes: Vec<Box<[u8]>>,
}

impl KeySet {
    #[must_use]
    pub fn new(mut keys: Vec<Box<[u8]>>, mut prefixes: Vec<Box<[u8]>>) -> Self {
        keys.sort_unstable();
        prefixes.sort_unstable();
        prefixes.dedup_by(|later, kept| later.starts_with(kept));
        Self { keys, prefixes }
    }

    #[must_use]
    pub fn keys(&self) -> &[Box<[u8]>] {
        &self.keys
    }

    #[must_use]
    pub fn prefixes(&self) -> &[Box<[u8]>] {
        &self.prefixes
    }

    /// The result is the same if the key is cut off after `KEY_SIZE_MAX + 1` bytes.
    #[must_use]
    pub fn contains(&self, key: &[u8]) -> bool {
        // Only the last prefix that sorts before the key can match, because a later one would start with it.
        let before = &self.prefixes[..self.prefixes.partition_point(|prefix| **prefix <= *key)];
        before.last().is_some_and(|prefix| key.starts_with(prefix))
            || (key.len() <= KEY_SIZE_MAX && self.keys.binary_search_by(|each| (**each).cmp(key)).is_ok())
    }

    /// An estimate that includes the allocator's overhead.
    #[must_use]
    pub fn memory_size(&self) -> usize {
        self.keys.iter().chain(&self.prefixes).map(|each| each.len() + 40).sum()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::collection::vec;
    use proptest::prelude::*;

    fn key() -> impl Strategy<Value = Box<[u8]>> {
        vec(prop::sample::select(&[0, b'a', 0xff][..]), 0..4).prop_map(Vec::into_boxed_slice)
    }

    proptest! {
        #[test]
        fn agrees_with_a_linear_search(keys in vec(key(), 0..6), prefixes in vec(key(), 0..4), key in key()) {
            let expected = keys.contains(&key) || prefixes.iter().any(|prefix| key.starts_with(prefix));
            prop_assert_eq!(KeySet::new(keys, prefixes).contains(&key), expected);
        }
    }
}

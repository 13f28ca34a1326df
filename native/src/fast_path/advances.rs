use rustc_hash::FxHashMap;

/// New partition end offsets that JavaScript has not collected yet. JavaScript never sees fast-path appends, so it updates
/// its cached end offsets from here. Partitions are identified by handle.
#[derive(Default)]
pub struct Advances {
    ends: FxHashMap<u32, u64>,
    /// The number of watchers of each partition. JavaScript is woken when a watched partition advances, unless its only
    /// watcher is served natively.
    watchers: FxHashMap<u32, u32>,
    is_wakeup_due: bool,
}

impl Advances {
    /// Records a new end offset. `has_native_feed` means that one of the watchers is served without JavaScript.
    pub fn record(&mut self, partition: u32, end: u64, has_native_feed: bool) {
        let known = self.ends.entry(partition).or_insert(0);
        *known = end.max(*known);
        self.is_wakeup_due |= self.watchers.get(&partition).is_some_and(|count| *count > u32::from(has_native_feed));
    }

    /// Whether a partition with a watcher in JavaScript has advanced since the last `take`.
    #[must_use]
    pub fn is_wakeup_due(&self) -> bool {
        self.is_wakeup_due
    }

    /// Removes and returns up to `count_max` partitions, each with its new end offset.
    pub fn take(&mut self, count_max: usize) -> Vec<(u32, u64)> {
        self.is_wakeup_due = false;
        if self.ends.len() <= count_max {
            return self.ends.drain().collect();
        }
        let taken: Vec<(u32, u64)> = self.ends.iter().take(count_max).map(|(handle, end)| (*handle, *end)).collect();
        for (handle, _) in &taken {
            self.ends.remove(handle);
        }
        taken
    }

    /// Sets the number of the partition's watchers.
    pub fn watch(&mut self, partition: u32, watchers_count: u32) {
        if watchers_count > 0 {
            self.watchers.insert(partition, watchers_count);
        } else {
            self.watchers.remove(&partition);
        }
    }
}

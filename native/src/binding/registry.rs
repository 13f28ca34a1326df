//! Shares objects between threads by numeric id. An id can be sent in a `MessagePort` message and, unlike a pointer or a
//! descriptor, cannot dangle. An object is dropped with its last holder, and its id is never reused.

use crate::io::lock;
use std::collections::HashMap;
use std::sync::{Arc, Mutex, Weak};

pub(super) struct Registry<T> {
    shared: Mutex<Numbered<T>>,
}

struct Numbered<T> {
    last: u32,
    by_number: HashMap<u32, Weak<T>>,
}

impl<T> Default for Registry<T> {
    fn default() -> Self {
        Self { shared: Mutex::new(Numbered { last: 0, by_number: HashMap::new() }) }
    }
}

impl<T> Registry<T> {
    pub fn add(&self, shared: &Arc<T>) -> u32 {
        let mut numbered = lock(&self.shared);
        if numbered.by_number.len() == numbered.by_number.capacity() {
            numbered.by_number.retain(|_, shared| shared.strong_count() > 0);
        }
        numbered.last += 1;
        let number = numbered.last;
        numbered.by_number.insert(number, Arc::downgrade(shared));
        number
    }

    pub fn get(&self, number: u32) -> Option<Arc<T>> {
        lock(&self.shared).by_number.get(&number).and_then(Weak::upgrade)
    }

    pub fn all(&self) -> Vec<Arc<T>> {
        lock(&self.shared).by_number.values().filter_map(Weak::upgrade).collect()
    }
}

//! A set of partition handles that keeps their order of insertion, so that runs are deterministic.

#[derive(Default)]
pub struct HandleSet {
    members: Vec<u32>,
    /// Indexed by handle.
    is_member: Vec<bool>,
}

impl HandleSet {
    pub fn is_empty(&self) -> bool {
        self.members.is_empty()
    }

    pub fn insert(&mut self, handle: u32) {
        let index = handle as usize;
        if index >= self.is_member.len() {
            self.is_member.resize(index + 1, false);
        }
        if !std::mem::replace(&mut self.is_member[index], true) {
            self.members.push(handle);
        }
    }

    /// Empties the set and returns its members.
    pub fn drain(&mut self) -> impl Iterator<Item = u32> + '_ {
        self.members.iter().for_each(|handle| self.is_member[*handle as usize] = false);
        self.members.drain(..)
    }
}

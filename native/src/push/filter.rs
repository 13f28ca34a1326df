//! Selects records by key and by header. packages/protocol/src/record-filter.ts checks and normalizes the filters.
//!
//! A subscription's filter lists keys and key prefixes, of which a record must match one, and headers, of which it must have all.
//! A header is compared as a *term*, one string with its name and value. The header `region` = `eu/west` gives the terms
//! `6:regioneu/west` and, for filters on the part before the first slash, `6/regioneu`. The 6 is the length of the name.
//!
//! `Filter::matches` tests one filter, for a scan of the log on behalf of one client. `FilterIndex` finds all filters that a new
//! record matches, for the matcher that serves a partition's live subscribers (`matcher.rs`).

use super::walk::Record;
use crate::protocol::records::key_set::{KEY_SIZE_MAX, KeySet};
use rustc_hash::FxHashMap;
use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet, HashMap};

/// A filter is compared with only this many headers of a record, which can have millions.
const RECORD_HEADERS_MAX: usize = 1024;
/// A header whose name or value is longer than this matches no filter.
const HEADER_SIZE_MAX: usize = 1024;

/// A header's name and value in one string, as `headerTerm` in record-filter.ts makes it.
pub type Term = Box<[u8]>;

pub struct Filter {
    /// `None` matches every key, and records without one.
    pub keys: Option<KeySet>,
    /// A record must have all of these. They are distinct and sorted.
    pub headers: Vec<Term>,
}

impl Filter {
    #[must_use]
    pub fn matches_key(&self, key: Option<&[u8]>) -> bool {
        self.keys.as_ref().is_none_or(|keys| key.is_some_and(|key| keys.contains(key)))
    }

    /// The number of keys and prefixes.
    #[must_use]
    pub fn terms_count(&self) -> usize {
        self.keys.as_ref().map_or(0, |keys| keys.keys().len() + keys.prefixes().len())
    }

    #[must_use]
    pub fn matches(&self, candidate: &Candidate) -> bool {
        self.matches_key(candidate.record.key) && self.headers.iter().all(|term| candidate.terms().binary_search(term).is_ok())
    }
}

/// Which records a subscription wants, and how often. A thread's subscriptions with the same selection share their pushes.
pub struct Selection {
    /// Unique within the node.
    pub id: u64,
    pub filter: Filter,
    /// Equal selections have the same name, on every node.
    pub name: String,
    /// The least time between messages. It is only for a *table*, a subscription to the latest record (*row*) of each key.
    pub interval_ms: u64,
    /// A table loads only this many of the most recent rows, or all if it is 0.
    pub last: usize,
}

/// A record whose headers are parsed only if a filter needs them.
pub struct Candidate<'record> {
    record: &'record Record<'record>,
    terms: OnceCell<(Vec<Term>, usize)>,
}

impl<'record> Candidate<'record> {
    #[must_use]
    pub fn new(record: &'record Record) -> Self {
        Self { record, terms: OnceCell::new() }
    }

    /// The cost of parsing the headers, if they were needed.
    #[must_use]
    pub fn cost(&self) -> usize {
        self.terms.get().map_or(0, |(_, count)| 4 * count)
    }

    fn terms(&self) -> &[Term] {
        &self.terms.get_or_init(|| terms_of(self.record)).0
    }
}

/// The record's distinct terms in sort order, and the number of headers that were read.
pub fn terms_of(record: &Record) -> (Vec<Term>, usize) {
    let (mut terms, mut count) = (Vec::<Term>::new(), 0);
    for (name, value) in record.headers().take(RECORD_HEADERS_MAX) {
        count += 1;
        let Some(value) = value.filter(|value| value.len().max(name.len()) <= HEADER_SIZE_MAX) else { continue };
        let length = name.len().to_string();
        terms.push([length.as_bytes(), b":", name, value].concat().into());
        if let Some(slash_at) = value.iter().position(|byte| *byte == b'/') {
            terms.push([length.as_bytes(), b"/", name, &value[..slash_at]].concat().into());
        }
    }
    terms.sort_unstable();
    terms.dedup();
    (terms, count)
}

/// The selections whose filters have the same key or prefix, and the headers on the path to this node.
#[derive(Default)]
struct Node {
    selections: BTreeSet<u64>,
    /// The selections that need further headers, by the first of those.
    by_header: Nodes,
}

#[derive(Default)]
struct Nodes(HashMap<Box<[u8]>, Node>);

impl Nodes {
    fn change(&mut self, term: &[u8], headers: &[Term], selection: u64, is_added: bool) {
        let node = self.0.entry(term.into()).or_default();
        match headers {
            [first, rest @ ..] => node.by_header.change(first, rest, selection, is_added),
            [] if is_added => drop(node.selections.insert(selection)),
            [] => drop(node.selections.remove(&selection)),
        }
        if node.selections.is_empty() && node.by_header.0.is_empty() {
            self.0.remove(term);
        }
    }

    /// Returns the number of map accesses.
    fn collect(&self, term: &[u8], candidate: &Candidate, found: &mut Vec<u64>) -> usize {
        let Some(node) = self.0.get(term) else { return usize::from(!self.0.is_empty()) };
        found.extend(&node.selections);
        let terms = if node.by_header.0.is_empty() { &[] } else { candidate.terms() };
        1 + terms.iter().map(|term| node.by_header.collect(term, candidate, found)).sum::<usize>()
    }
}

/// Finds the filters that a record matches, without testing the others. A lookup costs one map access for the key, one for each
/// distinct prefix length, and one step for each match. One index serves all partitions of a topic, so that keys are stored once.
#[derive(Default)]
pub struct FilterIndex {
    by_key: Nodes,
    /// By the length of the prefixes.
    by_prefix: BTreeMap<usize, Nodes>,
    /// The filters without keys, under the empty string.
    any_key: Nodes,
    /// How often each selection has been added and not removed.
    counts: FxHashMap<u64, usize>,
}

impl FilterIndex {
    pub fn add(&mut self, selection: &Selection) {
        let count = self.counts.entry(selection.id).or_default();
        *count += 1;
        if *count == 1 {
            self.change(selection, true);
        }
    }

    pub fn remove(&mut self, selection: &Selection) {
        let count = self.counts.get_mut(&selection.id).expect("the selection was added");
        *count -= 1;
        if *count == 0 {
            self.counts.remove(&selection.id);
            self.change(selection, false);
            self.by_prefix.retain(|_, nodes| !nodes.0.is_empty());
        }
    }

    fn change(&mut self, Selection { id, filter, .. }: &Selection, is_added: bool) {
        let change = |nodes: &mut Nodes, term: &[u8]| nodes.change(term, &filter.headers, *id, is_added);
        let Some(keys) = &filter.keys else { return change(&mut self.any_key, &[]) };
        keys.keys().iter().for_each(|key| change(&mut self.by_key, key));
        keys.prefixes().iter().for_each(|prefix| change(self.by_prefix.entry(prefix.len()).or_default(), prefix));
    }

    /// Appends the id of each selection that matches, once. Returns the cost.
    pub fn find(&self, record: &Record, found: &mut Vec<u64>) -> usize {
        let candidate = Candidate::new(record);
        let mut cost = self.any_key.collect(&[], &candidate, found);
        if let Some(key) = record.key {
            // No filter names a key above `KEY_SIZE_MAX`, so one byte more is enough to miss, and a huge key is not hashed.
            cost += self.by_key.collect(&key[..key.len().min(KEY_SIZE_MAX + 1)], &candidate, found);
            for (length, nodes) in self.by_prefix.range(..=key.len()) {
                cost += nodes.collect(&key[..*length], &candidate, found);
            }
        }
        cost + candidate.cost()
    }
}

//! Keeps the newest records of a topic in memory, so that its streams need not each read the log. A *stream* sends a client the
//! newest records that match a filter (its *load*), and then every later one.
//!
//! A *view* is the node's copy in memory of a topic. Most views keep only the latest record of each key. A view for streams keeps
//! every record instead, but only the last few megabytes. It has a *suffix* of each partition, such as offsets 900 to 1000. It
//! gives the records sequence numbers as they arrive, and drops them in that order.
//!
//! A stream that asks for the newest 50 records gets those that are certainly among them. Say 20 records in memory match its
//! filter, and the partition's offsets below 900 have been dropped. The load then has those 20, and says where they start. The
//! client reads the other 30 from the log.

use super::Sequence;
use super::rows::{Key, row_of};
use super::view::View;
use crate::protocol::websocket::write_stream_load;
use crate::push::filter::{Filter, Term, terms_of};
use crate::push::walk::Record;
use crate::storage::types::Offset;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap, HashMap, VecDeque};
use std::ops::Bound::{Included, Unbounded};

/// The memory of a record apart from its bytes.
const ENTRY_OVERHEAD: usize = 192;
const TERM_OVERHEAD: usize = 32;
/// A load is one message. It ends at this size.
const LOAD_SIZE_MAX: usize = 256 << 10;

/// The records that a stream loads.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct Newest {
    pub count: usize,
    /// If not 0, older records are left out.
    pub window_ms: i64,
    /// If not 0, the load has only the first record of each key and partition in each interval of this length.
    pub sample_ms: i64,
}

struct Entry {
    partition: u32,
    offset: Offset,
    timestamp: i64,
    /// The latest timestamp of this record and of all that arrived before it.
    timestamp_max: i64,
    key: Option<Key>,
    /// The record's headers, sorted, in the form that a filter compares.
    terms: Vec<Term>,
    encoded: Box<[u8]>,
}

impl Entry {
    fn matches(&self, filter: &Filter) -> bool {
        filter.matches_key(self.key.as_deref()) && filter.headers.iter().all(|term| self.terms.binary_search(term).is_ok())
    }

    fn size(&self) -> usize {
        let terms_size: usize = self.terms.iter().map(|term| TERM_OVERHEAD + term.len()).sum();
        ENTRY_OVERHEAD + self.key.as_ref().map_or(0, |key| key.len()) + terms_size + self.encoded.len()
    }
}

/// The part of one partition that is in memory.
#[derive(Clone, Copy, Default)]
struct Suffix {
    start: Offset,
    /// The timestamp at `start`. No earlier record of the partition counts as newer, whatever its own timestamp. A client that
    /// reads the log gets the same order (ts/gateway/tables/history.ts).
    start_timestamp: Option<i64>,
    /// An estimate of the latest timestamp before `start`. It covers the records that were dropped. The view never saw the
    /// records before its first offset, so the first records that it has read stand in for them.
    older_timestamp_max: Option<i64>,
}

#[derive(Default)]
pub struct RecentRecords {
    /// Oldest first. The first has the sequence number after `forgotten`.
    entries: VecDeque<Entry>,
    by_key: BTreeMap<Key, VecDeque<Sequence>>,
    suffixes: HashMap<u32, Suffix>,
    size: usize,
    forgotten: Sequence,
}

impl RecentRecords {
    /// Returns an empty store, for a view that has dropped all changes up to `forgotten`.
    pub fn after(forgotten: Sequence) -> Self {
        Self { forgotten, ..Self::default() }
    }

    pub fn size(&self) -> usize {
        self.size
    }

    pub fn forgotten(&self) -> Sequence {
        self.forgotten
    }

    fn last_sequence(&self) -> Sequence {
        Sequence(self.forgotten.0 + self.entries.len() as u64)
    }

    /// Starts the partition's suffix again at this offset. Its earlier records are left out of later loads.
    pub fn start_at(&mut self, partition: u32, start: Offset) {
        self.suffixes.insert(partition, Suffix { start, ..Suffix::default() });
    }

    /// Adds a record, and returns the bytes that it takes. `is_history` is set if it was in the log before the view opened.
    pub fn push(&mut self, partition: u32, record: &Record, is_history: bool) -> usize {
        let (&Record { offset, timestamp, .. }, suffix) = (record, self.suffixes.entry(partition).or_default());
        if suffix.start_timestamp.is_none() || is_history {
            suffix.start_timestamp.get_or_insert(timestamp);
            suffix.older_timestamp_max = suffix.older_timestamp_max.max(Some(timestamp));
        }
        let (key, sequence) = (record.row_key().map(Key::from), Sequence(self.last_sequence().0 + 1));
        key.iter().for_each(|key| self.by_key.entry(Key::clone(key)).or_default().push_back(sequence));
        let timestamp_max = self.entries.back().map_or(timestamp, |last| last.timestamp_max.max(timestamp));
        let (terms, encoded) = (terms_of(record).0, row_of(partition, key.as_deref(), record));
        let entry = Entry { partition, offset, timestamp, timestamp_max, key, terms, encoded };
        let size = entry.size();
        self.size += size;
        self.entries.push_back(entry);
        size
    }

    /// Drops the oldest records until at most this many bytes are left.
    pub fn shrink_to(&mut self, size_max: usize) {
        while self.size > size_max {
            let entry = self.entries.pop_front().expect("only records take memory");
            self.size -= entry.size();
            self.forgotten.0 += 1;
            if let Some(key) = &entry.key {
                let sequences = self.by_key.get_mut(key).expect("every key is listed");
                sequences.pop_front();
                if sequences.is_empty() {
                    self.by_key.remove(key);
                }
            }
            let suffix = self.suffixes.get_mut(&entry.partition).expect("every record has a suffix");
            if entry.offset >= suffix.start {
                (suffix.start, suffix.start_timestamp) = (entry.offset + 1, Some(entry.timestamp));
                suffix.older_timestamp_max = suffix.older_timestamp_max.max(Some(entry.timestamp));
            }
        }
    }

    fn at(&self, sequence: Sequence) -> &Entry {
        &self.entries[(sequence.0 - self.forgotten.0 - 1) as usize]
    }

    /// Each later record's sequence number, oldest first, with its encoded row if it matches.
    pub fn changes_after<'a>(&'a self, since: Sequence, filter: &'a Filter) -> impl Iterator<Item = (Sequence, &'a [u8])> {
        let row_at = |sequence| Some(self.at(sequence)).filter(|entry| entry.matches(filter)).map(|entry| &*entry.encoded);
        (since.0 + 1..=self.last_sequence().0).map(Sequence).map(move |at| (at, row_at(at).unwrap_or_default()))
    }

    /// The records that have one of the filter's keys, last arrival first.
    fn candidates(&self, filter: &Filter) -> Box<dyn Iterator<Item = Sequence>> {
        let Some(set) = &filter.keys else {
            return Box::new((self.forgotten.0 + 1..=self.last_sequence().0).rev().map(Sequence));
        };
        let of_prefixes = set.prefixes().iter().flat_map(|prefix| {
            let later = self.by_key.range::<[u8], _>((Included(&**prefix), Unbounded));
            later.take_while(|(key, _)| key.starts_with(prefix)).map(|(_, sequences)| sequences)
        });
        let of_keys = set.keys().iter().filter_map(|key| self.by_key.get(&**key));
        let mut sequences: Vec<Sequence> = of_prefixes.chain(of_keys).flatten().copied().collect();
        sequences.sort_unstable();
        Box::new(sequences.into_iter().rev())
    }

    /// Returns up to `count + 1` matches, newest first, and the number of records that were visited. A match is (time, partition,
    /// sequence number). Its time is its timestamp, lowered if need be to that of the partition's next match, so that each
    /// partition stays in offset order. Timestamps 5, 9, 7 thus count as 5, 7, 7. ts/gateway/tables/history.ts does the same.
    fn rank(&self, view: &View, filter: &Filter, count: usize, from_ms: i64) -> (Vec<(i64, u32, Sequence)>, usize) {
        let (mut times, mut visited_count) = (vec![i64::MAX; view.offsets().count()], 0);
        let mut ranked = BinaryHeap::<Reverse<(i64, u32, Sequence)>>::new();
        for sequence in self.candidates(filter) {
            let entry @ &Entry { partition, offset, timestamp, timestamp_max, .. } = self.at(sequence);
            let needed_ms = ranked.peek().filter(|_| ranked.len() > count).map_or(from_ms, |Reverse((time, ..))| *time);
            if timestamp_max < needed_ms {
                break;
            }
            visited_count += 1;
            let start = self.suffixes[&partition].start.max(view.log_start(partition));
            if offset >= start && timestamp >= from_ms && entry.matches(filter) {
                let time = &mut times[partition as usize];
                *time = timestamp.min(*time);
                ranked.push(Reverse((*time, partition, sequence)));
                if ranked.len() > count + 1 {
                    ranked.pop();
                }
            }
        }
        (ranked.into_sorted_vec().into_iter().map(|Reverse(rank)| rank).collect(), visited_count)
    }

    /// Returns the body of a load, and the number of records that were visited.
    pub fn load(
        &self,
        view: &View,
        filter: &Filter,
        Newest { count, window_ms, sample_ms }: Newest,
        now_ms: i64,
    ) -> (Vec<u8>, usize) {
        let from_ms = if window_ms == 0 { i64::MIN } else { now_ms - window_ms };
        // Partitions that are only partly in memory may have older matches in the log. `floor` is the highest (time, partition)
        // that such a match could have. Only the matches at or above it are certainly among the newest.
        let partial = self.suffixes.iter().filter(|(partition, suffix)| suffix.start > view.log_start(**partition));
        let bounds = partial.map(|(partition, suffix)| {
            let bound_ms = if window_ms == 0 { suffix.start_timestamp } else { suffix.older_timestamp_max };
            (bound_ms.unwrap_or(i64::MAX), *partition)
        });
        let floor = bounds.max().filter(|(bound_ms, _)| *bound_ms >= from_ms);
        let (ranked, visited_count) = self.rank(view, filter, count, from_ms);
        let certain = ranked.iter().take(count).take_while(|(time, partition, _)| Some((*time, *partition)) >= floor);
        let (mut starts, mut taken_count, mut size): (Vec<Offset>, _, _) = (view.offsets().collect(), 0, 0);
        let (mut rows, mut sample_rows) = (Vec::<&[u8]>::new(), HashMap::new());
        for entry in certain.map(|(.., sequence)| self.at(*sequence)) {
            // With `sample_ms`, only the first record of each key, partition and interval is kept. The matches come newest first,
            // so each one replaces the one that was kept for its interval.
            let sample = entry.timestamp.checked_div_euclid(sample_ms).map(|interval| (entry.partition, &entry.key, interval));
            let index = sample.map_or(rows.len(), |sample| *sample_rows.entry(sample).or_insert(rows.len()));
            size = size + entry.encoded.len() - rows.get(index).map_or(0, |row| row.len());
            if size > LOAD_SIZE_MAX {
                break;
            }
            rows.resize(rows.len().max(index + 1), &[]);
            (rows[index], starts[entry.partition as usize]) = (&entry.encoded, entry.offset);
            taken_count += 1;
        }
        rows.reverse();
        let mut body = rows.concat();
        write_stream_load(starts.iter().map(|start| start.0), floor.is_some() || taken_count < ranked.len(), &mut body);
        (body, visited_count)
    }
}

//! Who reads a segment file from one end to the other gets a scout: it has what comes next brought into the page cache and checked, so that
//! the reader finds it there and can be lent it, and lets go what nobody else has asked for (docs/decisions/0044-scouts-go-ahead-of-readers.md).
//! Decisions alone; `store/scouting.rs` acts on them.
//!
//! ```text
//!   position ──────────┬───────────────┬─────────┬───────────────┬────────────────┬──►
//!              spent   │ in page cache │ reader  │ checked       │ next errand    │
//!                  fresh_from                                 checked
//! ```

use super::open_files::FileKey;
use super::verified::{BatchStart, Step};
use std::collections::BTreeMap;
use std::ops::Range;

/// Each keeps about three strides in the page cache. Further readers read as those do who read here and there.
const SCOUTS_MAX: usize = 128;
/// Whose reader has not asked for so long gives way to another.
const IDLE_MS: u64 = 5000;
/// Behind a sign that memory is short, no further scout begins for so long.
const SHORTAGE_MS: u64 = 60_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ScoutId {
    pub key: FileKey,
    number: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    /// Until its reader comes near.
    Resting,
    /// On an errand, or in line for one. It has a lease on its file.
    Out,
    /// It could not get past the batch at `checked`, and rests until its reader has.
    Stuck,
}

struct Scout {
    /// Where its reader began, and what it has had last.
    began_at: u64,
    reader: Range<u64>,
    checked: BatchStart,
    /// From here up to `checked` nobody had been before.
    fresh_from: Option<u64>,
    state: State,
    used_ms: u64,
    /// Its reader had not asked for long before it did last.
    has_paused: bool,
}

pub struct Scouts {
    scouts: BTreeMap<ScoutId, Scout>,
    stride: u64,
    last: u64,
    short_until_ms: u64,
}

impl Scouts {
    /// `stride`: of an errand. Errands end, and pages are let go, at multiples of its half.
    #[must_use]
    pub fn new(stride: u64) -> Self {
        Self { scouts: BTreeMap::new(), stride, last: 0, short_until_ms: 0 }
    }

    /// Somebody has had these batches. Its scout, if it has one.
    pub fn follow(&mut self, key: FileKey, step: Step, now_ms: u64) -> Option<ScoutId> {
        let is_near = |scout: &Scout| (scout.reader.start..=scout.checked.position).contains(&step.from.position);
        let near = self.scouts.range_mut(ids_of(key)).filter(|(_, scout)| is_near(scout));
        let (id, scout) = near.max_by_key(|(_, scout)| scout.reader.start)?;
        scout.has_paused = scout.used_ms + IDLE_MS <= now_ms;
        (scout.reader, scout.used_ms) = (step.from.position..step.to.position, now_ms);
        if step.to.position > scout.checked.position {
            scout.checked = step.to;
            if scout.state == State::Stuck {
                scout.state = State::Resting;
            }
        }
        Some(*id)
    }

    /// Somebody without a scout had to read these batches, and may go on behind them.
    pub fn begin(&mut self, key: FileKey, step: Step, now_ms: u64) {
        if now_ms < self.short_until_ms || (self.scouts.len() >= SCOUTS_MAX && !self.make_room(now_ms)) {
            return;
        }
        self.last += 1;
        let (began_at, reader) = (step.from.position, step.from.position..step.to.position);
        let scout = Scout {
            began_at,
            reader,
            checked: step.to,
            fresh_from: None,
            state: State::Resting,
            used_ms: now_ms,
            has_paused: false,
        };
        self.scouts.insert(ScoutId { key, number: self.last }, scout);
    }

    fn make_room(&mut self, now_ms: u64) -> bool {
        let idle = self.scouts.iter().filter(|(_, scout)| scout.state != State::Out && scout.used_ms + IDLE_MS <= now_ms);
        let longest = idle.min_by_key(|(_, scout)| scout.used_ms).map(|(id, _)| *id);
        longest.is_some_and(|id| self.scouts.remove(&id).is_some())
    }

    /// From where, and up to which position, it is to check next, if it is time. `size`: of the file; `is_growing`: so far.
    #[must_use]
    pub fn due(&self, id: ScoutId, size: u64, is_growing: bool) -> Option<(BatchStart, u64)> {
        let scout = self.scouts.get(&id)?;
        let from = scout.checked;
        let goes_on = scout.reader.start - scout.began_at >= self.stride / 8;
        let is_near = from.position - scout.reader.end < self.stride;
        // Who follows a writer closely needs no thread's help for each of its writes.
        let left_min = if is_growing { self.stride / 4 } else { 1 };
        let is_due = scout.state == State::Resting && goes_on && is_near && from.position + left_min <= size;
        is_due.then(|| (from, size.min((from.position + self.stride).next_multiple_of(self.stride / 2))))
    }

    /// What it has brought that its reader has not had yet, if that is much and it is not out.
    #[must_use]
    pub fn lead(&self, id: ScoutId) -> Option<Range<u64>> {
        let scout = self.scouts.get(&id).filter(|scout| scout.state != State::Out)?;
        Some(scout.reader.end..scout.checked.position).filter(|lead| lead.end - lead.start >= self.stride / 2)
    }

    /// Its lead has left memory unread. Unless its reader took its time, there are more scouts than memory has room for: all would be read twice.
    pub fn dismiss(&mut self, id: ScoutId, now_ms: u64) {
        if self.scouts.remove(&id).is_some_and(|scout| !scout.has_paused) {
            self.short_until_ms = now_ms + SHORTAGE_MS;
        }
    }

    /// Up to there all is checked and in memory: somebody else's, so it stays.
    pub fn skip(&mut self, id: ScoutId, to: BatchStart) {
        let scout = self.scout(id);
        (scout.checked, scout.fresh_from) = (to, None);
    }

    /// It goes on the errand that was due. `is_fresh`: nobody has been there; what is read twice may well be read a third time, and stays.
    /// Answers what is spent: fresh, and so far behind its reader that no socket holds it and who reads beside that one has had it too.
    pub fn set_out(&mut self, id: ScoutId, is_fresh: bool) -> Range<u64> {
        let block = self.stride / 2;
        let scout = self.scout(id);
        scout.state = State::Out;
        let from = scout.fresh_from.unwrap_or(scout.checked.position / block * block);
        let until = from.max(scout.reader.start.saturating_sub(block) / block * block);
        scout.fresh_from = is_fresh.then_some(until);
        from..until
    }

    /// Its errand has ended: `whole` is the end of the batches that it found whole, if there were any.
    pub fn come_back(&mut self, id: ScoutId, whole: Option<BatchStart>) {
        let scout = self.scout(id);
        scout.state = if whole.is_some() { State::Resting } else { State::Stuck };
        scout.checked = whole.filter(|whole| whole.position > scout.checked.position).unwrap_or(scout.checked);
    }

    /// The one that is out for the batch at this offset.
    #[must_use]
    pub fn out_for(&self, key: FileKey, offset: u64) -> Option<ScoutId> {
        let is_out = |scout: &Scout| scout.state == State::Out && scout.checked.offset == offset;
        self.scouts.range(ids_of(key)).find(|(_, scout)| is_out(scout)).map(|(id, _)| *id)
    }

    /// Of files that go or change. None of those is out: that would hold a lease.
    pub fn forget(&mut self, is_meant: impl Fn(FileKey) -> bool) {
        self.scouts.retain(|id, _| !is_meant(id.key));
    }

    fn scout(&mut self, id: ScoutId) -> &mut Scout {
        self.scouts.get_mut(&id).expect("a scout that is due or out")
    }
}

fn ids_of(key: FileKey) -> Range<ScoutId> {
    ScoutId { key, number: 0 }..ScoutId { key, number: u64::MAX }
}

#[cfg(test)]
mod tests {
    use super::*;

    const KEY: FileKey = FileKey { partition: 1, base: 0 };
    const STRIDE: u64 = 400;
    const SIZE: u64 = 10_000;

    fn at(position: u64) -> BatchStart {
        BatchStart { offset: position * 10, position }
    }

    fn step(from: u64, to: u64) -> Step {
        Step { from: at(from), to: at(to) }
    }

    /// Whose reader has read twice, up to 190.
    fn one() -> (Scouts, ScoutId) {
        let mut scouts = Scouts::new(STRIDE);
        scouts.begin(KEY, step(0, 100), 0);
        let id = scouts.follow(KEY, step(100, 190), 0).expect("it goes on");
        (scouts, id)
    }

    /// All errands that are due: up to where each went, and what it let go.
    fn errands(scouts: &mut Scouts, id: ScoutId, is_fresh: bool) -> Vec<(u64, Range<u64>)> {
        let mut all = Vec::new();
        while let Some((_, until)) = scouts.due(id, SIZE, false) {
            all.push((until, scouts.set_out(id, is_fresh)));
            // The last batch goes on behind it.
            scouts.come_back(id, Some(at(if until == SIZE { SIZE } else { until - 10 })));
        }
        all
    }

    #[test]
    fn who_reads_here_and_there_has_nothing_read_for_it() {
        let mut scouts = Scouts::new(STRIDE);
        scouts.begin(KEY, step(1000, 1100), 0);
        let id = scouts.follow(KEY, step(1000, 1100), 0).expect("the same again");
        assert_eq!(scouts.due(id, SIZE, false), None);
        assert_eq!(scouts.follow(KEY, step(1101, 1200), 0), None);
        assert_eq!(scouts.follow(KEY, step(900, 1000), 0), None);
        assert_eq!(scouts.follow(FileKey { base: 7, ..KEY }, step(1100, 1200), 0), None);
    }

    #[test]
    fn it_keeps_between_one_stride_and_two_ahead_and_lets_go_all_that_is_well_behind() {
        let (mut scouts, id) = one();
        let (mut checked, mut spent) = (0, STRIDE / 2);
        for reader in (190..SIZE - 100).step_by(50) {
            assert_eq!(scouts.follow(KEY, step(reader, reader + 50), 0), Some(id));
            for (until, range) in errands(&mut scouts, id, true) {
                assert!(until.is_multiple_of(STRIDE / 2) && range.end.is_multiple_of(STRIDE / 2));
                assert!(range.start == spent && (range.is_empty() || range.end + STRIDE / 2 <= reader), "{range:?} at {reader}");
                (checked, spent) = (until, range.end);
            }
            assert!(checked == SIZE || (STRIDE..=2 * STRIDE + 10).contains(&(checked - reader - 50)), "{checked} at {reader}");
        }
        assert!(spent >= SIZE - 4 * STRIDE, "{spent}");
    }

    #[test]
    fn what_others_have_had_stays() {
        let (mut scouts, id) = one();
        for reader in (190..5000).step_by(50) {
            scouts.follow(KEY, step(reader, reader + 50), 0);
            assert!(errands(&mut scouts, id, false).iter().all(|(_, spent)| spent.is_empty()));
        }
        let (mut scouts, id) = one();
        errands(&mut scouts, id, true);
        scouts.skip(id, at(3000));
        scouts.follow(KEY, step(2900, 3000), 0);
        assert_eq!(errands(&mut scouts, id, true), [(3400, 3000..3000), (3800, 3000..3000)]);
    }

    #[test]
    fn it_is_awaited_only_while_it_is_out_and_only_for_what_it_brings_first() {
        let (mut scouts, id) = one();
        assert_eq!(scouts.out_for(KEY, 1900), None);
        scouts.set_out(id, true);
        assert_eq!((scouts.out_for(KEY, 1900), scouts.out_for(KEY, 1800)), (Some(id), None));
        assert_eq!(scouts.due(id, SIZE, false), None, "one errand at a time");
        // A reader who does not wait has got further meanwhile.
        scouts.follow(KEY, step(190, 900), 0);
        scouts.come_back(id, Some(at(590)));
        assert_eq!(scouts.due(id, SIZE, false), Some((at(900), 1400)));
    }

    #[test]
    fn one_that_is_stuck_waits_until_its_reader_is_past() {
        let (mut scouts, id) = one();
        scouts.set_out(id, true);
        scouts.come_back(id, None);
        scouts.follow(KEY, step(100, 190), 0);
        assert_eq!((scouts.due(id, SIZE, false), scouts.out_for(KEY, 1900)), (None, None));
        scouts.follow(KEY, step(190, 1000), 0);
        assert_eq!(scouts.due(id, SIZE, false), Some((at(1000), 1400)));
    }

    #[test]
    fn the_last_bytes_are_worth_an_errand_only_if_no_more_will_come() {
        let (scouts, id) = one();
        assert_eq!(scouts.due(id, 200, true), None);
        assert_eq!(scouts.due(id, 200, false), Some((at(190), 200)));
        assert_eq!(scouts.due(id, 300, true), Some((at(190), 300)));
        assert_eq!(scouts.due(id, 190, false), None);
    }

    #[test]
    fn where_leads_leave_memory_before_quick_readers_get_there_none_begins_for_a_while() {
        for (now_ms, is_short) in [(10, true), (IDLE_MS, false)] {
            let (mut scouts, id) = one();
            assert_eq!(scouts.lead(id), None);
            errands(&mut scouts, id, true);
            scouts.follow(KEY, step(190, 290), now_ms);
            assert_eq!(scouts.lead(id), Some(290..590));
            scouts.dismiss(id, now_ms);
            scouts.begin(KEY, step(290, 390), now_ms);
            assert_eq!(scouts.follow(KEY, step(390, 490), now_ms).is_none(), is_short);
            scouts.begin(KEY, step(2000, 2100), now_ms + SHORTAGE_MS);
            assert!(scouts.follow(KEY, step(2100, 2200), now_ms + SHORTAGE_MS).is_some());
            scouts.forget(|key| key == KEY);
            assert!(scouts.scouts.is_empty());
        }
    }

    #[test]
    fn they_are_few_and_only_one_that_is_idle_and_not_out_gives_way() {
        let (mut scouts, id) = one();
        scouts.set_out(id, true);
        let key = |base| FileKey { base, ..KEY };
        (1..1000).for_each(|base| scouts.begin(key(base), step(0, 100), base));
        assert_eq!((scouts.scouts.len(), scouts.follow(key(999), step(100, 200), 1000)), (SCOUTS_MAX, None));
        scouts.begin(key(999), step(0, 100), IDLE_MS + 1000);
        assert!(scouts.follow(key(999), step(100, 200), 0).is_some() && scouts.follow(key(1), step(100, 200), 0).is_none());
        assert_eq!((scouts.scouts.len(), scouts.out_for(KEY, 1900)), (SCOUTS_MAX, Some(id)));
    }
}

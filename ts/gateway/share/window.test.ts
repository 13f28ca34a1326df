import type { Offset } from '@millrace/protocol/offset';
import { acknowledgeTypes } from '@millrace/protocol/shares';
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import type { Acknowledgement, DeliveredRange } from '../../model/groups/share-records.js';
import type { ArchiveCause, ShareState } from '../../model/groups/share-requests.js';
import {
  type BatchSpan,
  type Claim,
  InFlightWindow,
  type Lock,
  type Skipped,
  unfinishedMax,
  type WindowPorts,
  type WindowRules,
} from './window.js';

const empty: ShareState = { nextOffset: 0 as Offset, unfinished: [] };
const rules: WindowRules = { shareDeliveryCountLimit: 3, sharePartitionMaxRecordLocks: 100, deadLetterTopic: undefined };
const clockAt = (monotonicMs: number, wallMs = 0) => ({ monotonicMs: () => monotonicMs, wallMs: () => wallMs });
const ports: WindowPorts = { errors: { length: 0 }, clock: clockAt(0), count: () => undefined, onSkipped: () => undefined };
const batch = (first: number, last: number): BatchSpan => ({ first, last, isDeliverable: true });
const ack = (first: number, last: number, type: Acknowledgement['type']) => ({ first, last, type }) as Acknowledgement;
const lockOf = (memberId: string, endMs = 10): Lock => ({ memberId, endMs });
const claim = (memberId: string, recordsMax = 1000, isRecordsMaxStrict = false): Claim => ({
  recordsMax,
  isRecordsMaxStrict,
  lock: lockOf(memberId),
});

/** One entry per offset. */
const expand = (ranges: readonly DeliveredRange[]) =>
  ranges.flatMap(({ first, last, deliveryCount }) =>
    Array.from({ length: last - first + 1 }, (_, at) => [first + at, deliveryCount]),
  );

test('many small batches become one range', () => {
  const window = new InFlightWindow(empty, ports);
  const batches = Array.from({ length: 50 }, (_, offset) => batch(offset, offset));
  expect(window.acquire(0, batches, claim('a'), rules)).toEqual([{ first: 0, last: 49, deliveryCount: 1 }]);
  expect(window.state).toEqual({ nextOffset: 50, unfinished: [{ first: 0, last: 49, deliveryCount: 0 }] });
});

test('a member that fell silent can still accept its records, once, but cannot release or reject them', () => {
  const window = new InFlightWindow(empty, ports);
  window.acquire(0, [batch(0, 0)], claim('a'), rules);
  window.release('a', rules, true);
  window.acquire(0, [batch(0, 0)], claim('b'), rules);
  const outcomes = (['release', 'reject', 'renew', 'accept', 'accept'] as const).map((type) =>
    window.acknowledge([ack(0, 0, type)], lockOf('a'), rules),
  );
  expect([outcomes, window.heldBy('b')]).toEqual([[0, 0, 0, undefined, 0], []]);
});

test("a worker's error is part of the stored state, and its memory is returned when the window closes", () => {
  const errors = { length: 0 };
  const window = new InFlightWindow(empty, { ...ports, errors });
  window.acquire(0, [batch(0, 1)], claim('a'), rules);
  window.acknowledge([{ ...ack(0, 1, 'reject'), error: 'boom' }], lockOf('a'), { ...rules, deadLetterTopic: 'dlq.t' });
  expect([new InFlightWindow(window.state, ports).archiving, errors.length]).toMatchObject([[{ error: 'boom' }], 8]);
  window.close();
  expect(errors.length).toBe(0);
});

test('the record limit ends with a whole batch unless it is strict, and the lock limit is always strict', () => {
  const window = new InFlightWindow(empty, ports);
  const batches = [batch(0, 9), batch(10, 999)];
  expect(window.acquire(0, batches, claim('a', 3, true), rules)).toEqual([{ first: 0, last: 2, deliveryCount: 1 }]);
  expect(window.acquire(3, batches, claim('b', 3), rules)).toEqual([{ first: 3, last: 9, deliveryCount: 1 }]);
  expect(window.acquire(10, batches.slice(1), claim('c', 3), rules)).toEqual([{ first: 10, last: 99, deliveryCount: 1 }]);
  expect(window.firstAvailable(1000, rules)).toBeUndefined();
  window.acknowledge([ack(50, 59, 'accept')], lockOf('c'), rules);
  expect(window.acquire(100, batches.slice(1), claim('c'), rules)).toEqual([{ first: 100, last: 109, deliveryCount: 1 }]);
});

test('the last attempt delivers one record alone, so a record that crashes its consumer is the only one discarded', () => {
  const window = new InFlightWindow(empty, ports);
  const accepted: number[] = [];
  for (let from = window.firstAvailable(5, rules); from !== undefined; from = window.firstAvailable(5, rules)) {
    const offsets = expand(window.acquire(from, [batch(0, 4)], claim('a'), rules)).map(([offset]) => offset as number);
    if (offsets.includes(2)) window.release('a', rules);
    else
      for (const offset of offsets)
        if (!window.acknowledge([ack(offset, offset, 'accept')], lockOf('a'), rules)) accepted.push(offset);
  }
  expect(accepted).toEqual([0, 1, 3, 4]);
  expect(window.state).toEqual({ nextOffset: 5, unfinished: [] });
});

test('postponed records use no locks, and at the limit on unfinished records only earlier ones are delivered', () => {
  let nowMs = 0;
  const window = new InFlightWindow(empty, { ...ports, clock: { monotonicMs: () => nowMs, wallMs: () => 0 } });
  const acquire = () => window.acquire(window.firstAvailable(20_000, rules) ?? 0, [batch(0, 19_999)], claim('a'), rules);
  for (let first = 0; first < unfinishedMax; first += 100) {
    expect(acquire()).toEqual([{ first, last: first + 99, deliveryCount: 1 }]);
    window.acknowledge([{ ...ack(first, first + 99, 'release'), delayMs: 1000 }], lockOf('a'), rules);
  }
  expect([window.isFull, window.firstAvailable(20_000, rules), window.state.unfinished.length]).toEqual([true, undefined, 1]);
  nowMs = 1000;
  window.expire(rules);
  expect(acquire()).toEqual([{ first: 0, last: 99, deliveryCount: 2 }]);
  window.acknowledge([ack(0, 0, 'accept')], lockOf('a'), rules);
  expect(window.isFull).toBe(false);
});

test.each([
  ['agrees', 20_000, 40_000],
  ['is a year behind', -3e10, 60_000],
  ['is a year ahead', 3e10, Number.POSITIVE_INFINITY],
])("a delay never grows when the new leader's clock %s", (_name, elapsedMs, dueMs) => {
  const window = new InFlightWindow(empty, { ...ports, clock: clockAt(5000, 1e12) });
  window.acquire(0, [batch(0, 0)], claim('a'), rules);
  window.acknowledge([{ ...ack(0, 0, 'release'), delayMs: 60_000 }], lockOf('a'), rules);
  const next = new InFlightWindow(window.state, { ...ports, clock: clockAt(0, 1e12 + elapsedMs) });
  expect([next.nextExpiryMs, next.firstAvailable(1, rules)]).toEqual([dueMs, Number.isFinite(dueMs) ? undefined : 0]);
});

test('deleting the log skips and reports the unfinished and undelivered records, but not the locked and archiving ones', () => {
  const skipped: Skipped[] = [];
  const window = new InFlightWindow(empty, { ...ports, onSkipped: (each) => skipped.push(each) });
  window.acquire(0, [batch(0, 4)], claim('a'), rules);
  const outcomes = [ack(0, 0, 'release'), { ...ack(1, 1, 'release'), delayMs: 500 }, ack(2, 2, 'reject'), ack(3, 3, 'accept')];
  window.acknowledge(outcomes, lockOf('a'), { ...rules, deadLetterTopic: 'dlq.t' });
  window.skipDeleted(0, 10);
  expect(skipped).toEqual([{ offset: 0, count: 7, reason: 'deleted' }]);
  expect(window.state.unfinished.map(({ first }) => first)).toEqual([2, 4]);
});

interface ModelRecord {
  isFinished: boolean;
  dueMs?: number | undefined;
  archiveCause?: ArchiveCause | undefined;
  deliveryCount: number;
  lock: Lock | undefined;
}

/** The same rules, one offset at a time. `records` has an entry for each offset below the next one. */
class Model {
  records: ModelRecord[] = [];
  nowMs = 0;
  readonly skipped: string[] = [];
  readonly rules: WindowRules;

  constructor(rules: WindowRules) {
    this.rules = rules;
  }

  isAvailable(offset: number): boolean {
    const record = this.records[offset];
    if (this.records.filter(({ lock }) => lock !== undefined).length >= this.rules.sharePartitionMaxRecordLocks) return false;
    if (record === undefined) return offset === this.records.length;
    return !record.isFinished && (record.lock ?? record.dueMs ?? record.archiveCause) === undefined;
  }

  recordAt(offset: number): ModelRecord {
    this.records[offset] ??= { isFinished: false, deliveryCount: 0, lock: undefined };
    return this.records[offset];
  }

  skip(first: number, last: number): void {
    for (let offset = first; offset <= last; offset++)
      this.recordAt(offset).isFinished ||= (this.recordAt(offset).lock ?? this.recordAt(offset).archiveCause) === undefined;
  }

  acquire(from: number, batches: readonly BatchSpan[], { recordsMax, isRecordsMaxStrict, lock }: Claim): number[][] {
    const acquired: number[][] = [];
    const limit = this.rules.shareDeliveryCountLimit;
    let at = from;
    for (const { first, last, isDeliverable } of batches) {
      this.skip(at, isDeliverable ? first - 1 : last);
      for (let offset = Math.max(at, first); isDeliverable && offset <= last; offset++) {
        if (!this.isAvailable(offset)) continue;
        const record = this.recordAt(offset);
        const isLast = limit > 2 && record.deliveryCount === limit - 1;
        if (isLast && acquired.length > 0) return acquired;
        record.lock = lock;
        acquired.push([offset, ++record.deliveryCount]);
        if (isLast || (isRecordsMaxStrict && acquired.length === recordsMax)) return acquired;
      }
      if (isDeliverable && (acquired.length >= recordsMax || this.records.length <= last)) break;
      at = last + 1;
    }
    return acquired;
  }

  acknowledge(acknowledgements: readonly Acknowledgement[], lock: Lock): number | undefined {
    const each = acknowledgements.flatMap(({ first, last, type, delayMs }) =>
      Array.from({ length: last - first + 1 }, (_, at) => ({ offset: first + at, type, delayMs })),
    );
    const notHeld = each.find(({ offset }) => this.records[offset]?.lock?.memberId !== lock.memberId);
    if (notHeld !== undefined) return notHeld.offset;
    for (const { offset, type, delayMs } of each) {
      if (type === 'release') this.unlock(this.recordAt(offset), delayMs);
      else if (type === 'reject') this.giveUp(this.recordAt(offset), 'rejected');
      else Object.assign(this.recordAt(offset), type === 'renew' ? { lock } : { lock: undefined, isFinished: true });
    }
    return undefined;
  }

  unlock(record: ModelRecord, delayMs = 0): void {
    record.lock = undefined;
    if (record.deliveryCount >= this.rules.shareDeliveryCountLimit) this.giveUp(record, 'delivery-limit');
    else if (delayMs > 0) record.dueMs = this.nowMs + delayMs;
  }

  giveUp(record: ModelRecord, cause: ArchiveCause): void {
    record.lock = undefined;
    record.isFinished = this.rules.deadLetterTopic === undefined;
    if (record.isFinished) this.skipped.push(`${this.records.indexOf(record)} ${cause}`);
    else record.archiveCause = cause;
  }

  /** The state from which a new leader would continue. */
  get durable(): ModelRecord[] {
    return this.records.map((each) => ({ ...each, deliveryCount: each.deliveryCount - (each.lock ? 1 : 0), lock: undefined }));
  }
}

const member = fc.constantFrom('a', 'b');
const small = (min: number, max: number) => fc.integer({ min, max });
const kind = <K extends string>(name: K) => fc.constant(name);
const step = fc.oneof(
  {
    weight: 5,
    arbitrary: fc.record({
      kind: kind('acquire'),
      member,
      batchesCount: small(1, 4),
      recordsMax: small(1, 9),
      isStrict: fc.boolean(),
    }),
  },
  {
    weight: 8,
    arbitrary: fc.record({
      kind: kind('acknowledge'),
      member,
      pick: fc.nat(),
      ranges: fc.array(
        fc.record({
          gap: small(0, 1),
          size: small(1, 3),
          type: fc.constantFrom(...acknowledgeTypes),
          delayMs: fc.constantFrom(0, 300, 1200),
        }),
        {
          minLength: 1,
          maxLength: 2,
        },
      ),
    }),
  },
  { weight: 2, arbitrary: fc.record({ kind: kind('release'), member }) },
  { weight: 2, arbitrary: fc.record({ kind: kind('time'), ms: small(1, 8).map((count) => 100 * count) }) },
  { weight: 1, arbitrary: fc.record({ kind: kind('archive'), rangesCount: small(1, 3) }) },
  { weight: 1, arbitrary: fc.record({ kind: kind('failover') }) },
  { weight: 2, arbitrary: fc.record({ kind: kind('compact'), pick: fc.nat() }) },
);
const scenario = fc.record({
  rules: fc.record({
    shareDeliveryCountLimit: small(2, 4),
    sharePartitionMaxRecordLocks: small(3, 15),
    deadLetterTopic: fc.constantFrom(undefined, 'dlq.t'),
  }),
  shapes: fc.array(
    fc.record({ gap: fc.constantFrom(0, 0, 0, 2), size: small(1, 6), isDeliverable: fc.constantFrom(true, true, true, false) }),
    { minLength: 15, maxLength: 15 },
  ),
  steps: fc.array(step, { minLength: 20, maxLength: 60 }),
});

/** Lays ranges out one after the other. */
function placed<T extends { readonly gap: number; readonly size: number }>(start: number, shapes: readonly T[]) {
  let next = start;
  return shapes.map((shape) => {
    next += shape.gap + shape.size;
    return { ...shape, first: (next - shape.size) as Offset, last: (next - 1) as Offset };
  });
}

test('the window agrees with a model of single records, and its version changes whenever a record is finished, unlocked or given up', async () => {
  const seen = new Set<string>();
  const property = fc.property(scenario, ({ rules, shapes, steps }) => {
    const log = placed(0, shapes);
    const end = (log.at(-1)?.last ?? 0) + 1;
    const model = new Model(rules);
    const count = (event: string, size: number) => void (size > 0 && seen.add(event));
    const outcomes = () =>
      JSON.stringify(
        model.durable.flatMap((each, offset) =>
          each.isFinished || each.deliveryCount > 0 ? [offset, { ...each, dueMs: undefined }] : [],
        ),
      );
    const skipped: string[] = [];
    const onSkipped = ({ offset, count, reason }: Skipped) =>
      skipped.push(...Array.from({ length: count }, (_, at) => `${offset + at} ${reason}`));
    const ports = {
      errors: { length: 0 },
      count,
      onSkipped,
      clock: { monotonicMs: () => model.nowMs, wallMs: () => 1e12 + model.nowMs },
    };
    let window = new InFlightWindow(empty, ports);
    for (const each of steps) {
      const before = { version: window.version, outcomes: outcomes() };
      const from = window.firstAvailable(end, rules);
      expect(from).toBe(Array.from({ length: end }, (_, offset) => offset).find((offset) => model.isAvailable(offset)));
      if (each.kind === 'acquire' && from !== undefined) {
        const batches = log.filter(({ last }) => last >= from).slice(0, each.batchesCount);
        const wanted = { ...claim(each.member, each.recordsMax, each.isStrict), lock: lockOf(each.member, model.nowMs + 1000) };
        expect(expand(window.acquire(from, batches, wanted, rules))).toEqual(model.acquire(from, batches, wanted));
      } else if (each.kind === 'acknowledge') {
        const locked = model.records.flatMap(({ lock }, offset) => (lock === undefined ? [] : [offset]));
        const [ranges, lock] = [
          placed(locked[each.pick % locked.length] ?? 0, each.ranges),
          lockOf(each.member, model.nowMs + 1000),
        ];
        expect(window.acknowledge(ranges, lock, rules)).toBe(model.acknowledge(ranges, lock));
      } else if (each.kind === 'release') {
        window.release(each.member, rules);
        for (const record of model.records) if (record.lock?.memberId === each.member) model.unlock(record);
      } else if (each.kind === 'time') {
        model.nowMs += each.ms;
        window.expire(rules);
        for (const record of model.records) {
          if (record.lock !== undefined && record.lock.endMs <= model.nowMs) model.unlock(record);
          if (record.dueMs !== undefined && record.dueMs <= model.nowMs) record.dueMs = undefined;
        }
      } else if (each.kind === 'archive' && window.archiving.length > 0) {
        const written = window.archiving.slice(0, each.rangesCount);
        window.finishArchiving(written, 'dead-lettered');
        for (const [offset] of expand(written as unknown as DeliveredRange[])) {
          expect(model.recordAt(offset as number).archiveCause).toBeDefined();
          model.recordAt(offset as number).isFinished = true;
        }
      } else if (each.kind === 'compact') {
        // Removes a batch that has been delivered, whose records may be locked. The last batch always stays.
        const delivered = log.slice(0, -1).filter(({ first }) => first < model.records.length);
        if (delivered.length > 0) log.splice(each.pick % delivered.length, 1);
      } else if (each.kind === 'failover') {
        window = new InFlightWindow(window.state, ports);
        model.records = model.durable;
      }
      const { nextOffset, unfinished } = window.state;
      const expected = model.durable.flatMap(({ isFinished, deliveryCount, dueMs, archiveCause }, offset) =>
        isFinished ? [] : [[offset, deliveryCount, dueMs && dueMs - model.nowMs, archiveCause]],
      );
      const stored = unfinished.flatMap((range) =>
        expand([range]).map((record) => [...record, range.delayMs, range.archiveCause]),
      );
      const expiryMs = Math.min(
        ...model.records.flatMap(({ isFinished, lock, dueMs }) => (isFinished ? [] : (lock?.endMs ?? dueMs ?? []))),
      );
      const isChanged = each.kind !== 'failover' && window.version > before.version;
      expect(JSON.stringify([nextOffset, stored, window.nextExpiryMs, isChanged, skipped])).toBe(
        JSON.stringify([model.records.length, expected, expiryMs, outcomes() !== before.outcomes, model.skipped]),
      );
    }
  });
  await fc.assert(property, { numRuns: 200 });
  expect([...seen].sort()).toEqual(['accepted', 'acquired', 'dead-lettered', 'discarded', 'expired', 'rejected', 'released']);
});

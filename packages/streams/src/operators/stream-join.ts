import type { StoreEntry } from '../contract.js';
import type { TaskContext } from '../graph/context.js';
import type { StoreDefinition } from '../graph/definitions.js';
import type { Handler, Operator } from '../graph/node.js';
import type { KeyCodec } from '../serde.js';
import { Counter } from './store-layout.js';
import { TimeIndex, Timeline } from './timeline.js';
import { WindowClock } from './window-clock.js';

// The operator that joins two streams: records match if they have the same key and are close in event time.
//
// Each side keeps its recent records in a `Timeline`, a store ordered by key and time. A new record is stored on its own side,
// and joined with each match on the other. With `beforeMs` 5 and `afterMs` 10, a left record at time 100 matches the right
// records from 95 to 110. In a left or outer join, a record without a match waits in a `TimeIndex`. It is joined with null once
// stream time, the highest event time seen, has passed the end of its window (110 here) plus `graceMs`.

export type JoinKind = 'inner' | 'left' | 'outer';
export type Joiner = (left: unknown, right: unknown, key: unknown) => unknown;

export interface StreamJoin {
  readonly name: string;
  readonly kind: JoinKind;
  readonly joiner: Joiner;
  readonly stores: readonly [StoreDefinition, StoreDefinition];
  /** A left record at time t matches the right records in [t - beforeMs, t + afterMs]. */
  readonly beforeMs: number;
  readonly afterMs: number;
  readonly graceMs: number;
}

interface Side {
  readonly isLeft: boolean;
  readonly keys: KeyCodec;
  readonly records: Timeline;
  /** The records that have no match yet. Undefined if the join drops this side's unmatched records. */
  readonly unmatched: TimeIndex | undefined;
  /** How far before and after a record of this side its matches lie. */
  readonly beforeMs: number;
  readonly afterMs: number;
}

export function streamJoin(join: StreamJoin): Operator {
  return (context, forward) => new WindowedJoin(join, context, forward).handlers;
}

class WindowedJoin {
  readonly handlers: readonly Handler[];
  readonly #join: StreamJoin;
  readonly #context: TaskContext;
  readonly #forward: Handler;
  readonly #sides: readonly [Side, Side];
  readonly #retentionMs: number;
  readonly #clock: WindowClock;
  readonly #streamTime: Counter;
  /** Numbers the records, because several can have the same key and time. */
  readonly #sequence: Counter;

  constructor(join: StreamJoin, context: TaskContext, forward: Handler) {
    const { kind, stores, beforeMs, afterMs, graceMs } = join;
    this.#join = join;
    this.#context = context;
    this.#forward = forward;
    // Kafka Streams keeps before + after + grace, which is 1 ms too short if either is 0.
    this.#retentionMs = Math.max(beforeMs + afterMs, Math.max(beforeMs, afterMs) + 1) + graceMs;
    const sideOf = (definition: StoreDefinition, isLeft: boolean): Side => {
      const { store, keys } = context.open(definition);
      const unmatched = kind === 'outer' || (kind === 'left' && isLeft) ? new TimeIndex(store) : undefined;
      const records = new Timeline(context, store, this.#retentionMs);
      return { isLeft, keys, records, unmatched, beforeMs: isLeft ? beforeMs : afterMs, afterMs: isLeft ? afterMs : beforeMs };
    };
    const left = sideOf(stores[0], true);
    const right = sideOf(stores[1], false);
    this.#sides = [left, right];
    const { store } = context.open(stores[0]);
    this.#streamTime = new Counter(context, store, 'time');
    this.#clock = new WindowClock(context, join.name, store, (time) => this.#forwardClosed(this.#streamTime.raise(time)));
    this.#sequence = new Counter(context, store, 'sequence');
    this.handlers = [
      (key, value, time) => this.#receive(left, right, key, value, time),
      (key, value, time) => this.#receive(right, left, key, value, time),
    ];
  }

  #receive(side: Side, other: Side, key: unknown, value: unknown, time: number): void {
    const streamTime = this.#streamTime.raise(this.#clock.observe(time));
    this.#forwardClosed(streamTime);
    if (value == null || key == null) {
      if (value != null && side.unmatched) this.#emit(side, key, value, null, time);
      else this.#context.host.dropped('null', this.#join.name);
      return;
    }
    const slot = { key: side.keys.encode(key), time, suffix: this.#sequence.raise(this.#sequence.value + 1) };
    const isKept = time >= this.#firstKept(side);
    if (isKept) side.records.put(slot, { value, timestamp: time });
    else this.#context.host.dropped('late', this.#join.name);
    side.records.expire(this.#firstKept(side));
    const matches = other.records.fetch(slot.key, Math.max(time - side.beforeMs, this.#firstKept(other)), time + side.afterMs);
    for (const match of matches) {
      other.unmatched?.remove(match);
      this.#emit(side, key, value, match.entry.value, Math.max(time, match.time));
    }
    if (matches.length > 0 || side.unmatched === undefined) return;
    if (time + side.afterMs < streamTime) this.#emit(side, key, value, null, time);
    else side.unmatched.add(slot);
  }

  #firstKept(side: Side): number {
    return Math.min(side.records.latest, this.#streamTime.value) - this.#retentionMs + 1;
  }

  /** Forwards the unmatched records whose windows have closed, oldest first. */
  #forwardClosed(streamTime: number): void {
    const [left, right] = this.#sides;
    const closeTime = streamTime - this.#join.graceMs;
    for (;;) {
      const leftSlot = left.unmatched?.peek(closeTime - left.afterMs);
      const rightSlot = right.unmatched?.peek(closeTime - right.afterMs);
      const slot = (rightSlot?.time ?? Infinity) < (leftSlot?.time ?? Infinity) ? rightSlot : leftSlot;
      if (slot === undefined) return;
      const side = slot === leftSlot ? left : right;
      side.unmatched?.remove(slot);
      this.#emit(side, side.keys.decode(slot.key), (side.records.get(slot) as StoreEntry).value, null, slot.time);
    }
  }

  /** Emits one joined pair. If the user's joiner throws, the error policy applies to that pair only. */
  #emit({ isLeft }: Side, key: unknown, own: unknown, other: unknown, time: number): void {
    const { joiner, name } = this.#join;
    try {
      this.#forward(key, isLeft ? joiner(own, other, key) : joiner(other, own, key), time);
    } catch (error) {
      this.#context.fail(name, error);
    }
  }
}

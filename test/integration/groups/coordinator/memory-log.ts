import { failed, ok, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import { type Offset, offset } from '@millrace/protocol/offset';
import type { ProducerIdentity } from '@millrace/protocol/records/marker';
import { Replay } from '../../../../ts/coordinator/groups/replay.js';
import type { CoordinatorLog, LogMarker, LogRecord } from '../../../../ts/model/groups/group-ports.js';

interface Append {
  readonly records: readonly LogRecord[];
  readonly done: (result: Result<Offset, Failure>) => void;
  readonly producerId?: number | undefined;
  /** Set instead of records. */
  readonly marker?: Pick<LogMarker, 'producerId' | 'isCommit'>;
}

type Entry = LogRecord | LogMarker;
const isMarker = (entry: Entry): entry is LogMarker => 'isCommit' in entry;

const injected: Failure = { error: 'storage-failed', message: 'injected failure' };
const failure = failed(injected);

/** An in-memory log whose disk the test controls. Appends become durable, fail or are lost when the test says so. */
export class MemoryLog implements CoordinatorLog {
  /** All durable records, including those that compaction has removed. */
  readonly records: LogRecord[] = [];
  /** The producers whose transactional appends are accepted. A marker ends that. */
  readonly verified = new Set<number>();
  /** The markers that follow the first so many records. */
  readonly #markers = new Map<number, LogMarker[]>();
  readonly #removed = new Set<Entry>();
  #onMarker: ((marker: LogMarker) => void) | undefined;
  appends = 0;
  isLoadHeld = false;
  isClosed = false;
  #pending: Append[] = [];
  #held: (() => void)[] = [];
  #isBroken = false;

  append(records: readonly LogRecord[], done: Append['done'], transaction?: ProducerIdentity): void {
    this.appends += 1;
    if (this.#isBroken) queueMicrotask(() => done(failure));
    else this.#pending.push({ records, done, producerId: transaction?.producerId });
  }

  /** Adds a marker to the pending appends, by default after all of them. */
  mark(producerId: number, isCommit: boolean, index = this.#pending.length): void {
    this.#pending.splice(index, 0, { records: [], done: () => undefined, marker: { producerId, isCommit } });
  }

  load(...[onChunk, done, onMarker]: Parameters<CoordinatorLog['load']>): void {
    this.#onMarker = undefined;
    const run = () => {
      this.#isBroken = false;
      for (const entry of this.#entries()) {
        if (isMarker(entry)) onMarker?.(entry);
        else onChunk([entry]);
      }
      this.#onMarker = onMarker;
      done(ok(offset(0)));
    };
    if (this.isLoadHeld) this.#held.push(run);
    else queueMicrotask(run);
  }

  close(): void {
    this.isClosed = true;
  }

  releaseLoads(): void {
    this.isLoadHeld = false;
    for (const run of this.#held.splice(0)) run();
  }

  get pending(): number {
    return this.#pending.length;
  }

  /** Makes the oldest `count` pending appends durable and completes them. */
  settle(count = Number.POSITIVE_INFINITY): void {
    for (let left = count; left > 0; left--) {
      const append = this.#pending.shift();
      if (append === undefined) return;
      const result = this.#store(append);
      if (append.marker !== undefined) this.#onMarker?.({ ...append.marker, producerEpoch: 0, offset: offset(0) });
      append.done(result);
    }
  }

  /** Fails all pending appends. The first `storedCount` are stored anyway, without the caller knowing. */
  fail(storedCount: number, error: Failure = injected): void {
    this.#isBroken = true;
    const pending = this.#pending.splice(0);
    for (const append of pending.slice(0, storedCount)) this.#store(append);
    for (const { done } of pending) done(failed(error));
  }

  /** Simulates a power loss: stores the first `storedCount` pending appends and runs no callback. */
  cutPower(storedCount: number): void {
    for (const append of this.#pending.splice(0).slice(0, storedCount)) this.#store(append);
    this.#isBroken = false;
  }

  /** The number of records and markers that compaction has removed. */
  get removedCount(): number {
    return this.#removed.size;
  }

  /** Keeps only the last committed record of each key below the last stable offset, and the markers that those need. */
  compact(): void {
    const entries = this.#entries();
    const markerOf = ({ producerId }: LogRecord, at: number) =>
      entries.find((each, index): each is LogMarker => index > at && isMarker(each) && each.producerId === producerId);
    const latest = new Map<string, readonly [LogRecord, LogMarker | undefined]>();
    const stable: Entry[] = [];
    for (const [at, entry] of entries.entries()) {
      if (!isMarker(entry)) {
        const marker = entry.producerId === undefined ? undefined : markerOf(entry, at);
        if (entry.producerId !== undefined && marker === undefined) break;
        if (marker?.isCommit !== false) latest.set(entry.key.join(), [entry, marker]);
      }
      stable.push(entry);
    }
    const kept = new Set([...latest.values()].filter(([{ value }]) => value !== undefined).flat());
    for (const entry of stable) if (!kept.has(entry)) this.#removed.add(entry);
  }

  /** Replays the log, by default as compaction has left it. */
  replay(entries = this.#entries()): Replay {
    const replay = new Replay();
    for (const entry of entries) {
      if (isMarker(entry)) replay.applyMarker(entry);
      else replay.applyAll([entry]);
    }
    return replay;
  }

  /** Everything that was ever stored, in order. */
  get history(): readonly Entry[] {
    const markersAfter = (count: number) => this.#markers.get(count) ?? [];
    return [...markersAfter(0), ...this.records.flatMap((record, index) => [record, ...markersAfter(index + 1)])];
  }

  #entries(): readonly Entry[] {
    return this.history.filter((entry) => !this.#removed.has(entry));
  }

  #store({ records, producerId, marker }: Append): Result<Offset, Failure> {
    const base = offset(this.records.length);
    if (marker !== undefined) {
      this.verified.delete(marker.producerId);
      this.#markers.set(base, [...(this.#markers.get(base) ?? []), { ...marker, producerEpoch: 0, offset: base }]);
    } else if (producerId === undefined) this.records.push(...records);
    else if (this.verified.has(producerId)) this.records.push(...records.map((record) => ({ ...record, producerId })));
    else return failed({ error: 'no-transaction' });
    return ok(base);
  }
}

/** Converts a replay's result to plain, sorted values for comparison. */
export function toPlainState(replay: Replay): unknown {
  return Array.from(replay.groups, ({ groupId, metadata, offsets }) => ({
    groupId,
    metadata,
    offsets: [...offsets].map(([topic, partitions]) => [topic, [...partitions].sort(([a], [b]) => a - b)] as const).sort(byFirst),
  })).sort((a, b) => (a.groupId < b.groupId ? -1 : 1));
}

const byFirst = ([a]: readonly [string, unknown], [b]: readonly [string, unknown]) => (a < b ? -1 : 1);

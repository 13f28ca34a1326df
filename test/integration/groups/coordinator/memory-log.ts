import { Replay } from '../../../../ts/coordinator/replay.js';
import type { Failure } from '../../../../ts/model/errors.js';
import type { CoordinatorLog, LogRecord } from '../../../../ts/model/group-ports.js';
import { type Offset, offset } from '../../../../ts/model/offset.js';
import { failed, ok, type Result } from '../../../../ts/model/result.js';

interface Append {
  readonly records: readonly LogRecord[];
  readonly done: (result: Result<Offset, Failure>) => void;
}

const injected: Failure = { error: 'storage-failed', message: 'injected failure' };
const failure = failed(injected);

/** An in-memory log whose disk the test controls. Appends become durable, fail or are lost when the test says so. */
export class MemoryLog implements CoordinatorLog {
  /** All durable records, including those below the log start offset. */
  readonly records: LogRecord[] = [];
  logStart = 0;
  appends = 0;
  isLoadHeld = false;
  isClosed = false;
  #pending: Append[] = [];
  #held: (() => void)[] = [];
  #isBroken = false;

  append(records: readonly LogRecord[], done: Append['done']): void {
    this.appends += 1;
    if (this.#isBroken) queueMicrotask(() => done(failure));
    else this.#pending.push({ records, done });
  }

  load(onChunk: (records: readonly LogRecord[]) => void, done: (result: Result<Offset, Failure>) => void): void {
    const run = () => {
      this.#isBroken = false;
      for (let at = this.logStart; at < this.records.length; at += 7)
        onChunk(this.records.slice(at, Math.min(at + 7, this.records.length)));
      done(ok(offset(this.logStart)));
    };
    if (this.isLoadHeld) this.#held.push(run);
    else queueMicrotask(run);
  }

  trim(to: Offset, done: (result: Result<void, Failure>) => void): void {
    this.logStart = to;
    queueMicrotask(() => done(ok(undefined)));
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
      const base = this.#store(append);
      append.done(ok(base));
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

  replay(from = this.logStart): Replay {
    const replay = new Replay();
    replay.applyAll(this.records.slice(from));
    return replay;
  }

  #store({ records }: Append): Offset {
    const base = offset(this.records.length);
    this.records.push(...records);
    return base;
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

import { failed, ok, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import type { Offset } from '@millrace/protocol/offset';
import type { Appended, AppendSubmitStatus, ShardPort, SubmitStatus } from '../../../ts/model/ports.js';
import { MemoryShard, type StoredBatch } from './memory-shard.js';

type Done<T> = (result: Result<T, Failure>) => void;
type ArgumentsOf<Name extends Exclude<keyof ShardPort, 'transactions'>> = Parameters<ShardPort[Name]>;

const notLeader = failed<Failure>({ error: 'not-leader' });

interface Leadership {
  /** Batches above the high watermark, which a new leader has but may not serve yet. */
  withheld: readonly StoredBatch[];
  /** Set once another leader is elected. This one then commits nothing more, although it does not know why. */
  isDeposed: boolean;
  readonly heldAppends: Done<Appended>[];
}

/** An in-memory shard that responds as a replica does: only while it leads, and only with what is below its high watermark. */
export class ReplicaShard extends MemoryShard {
  readonly #led = new Map<number, Leadership>();

  /** Starts to lead with a copy of `log`, whose last `lagCount` batches are above the high watermark. */
  lead(handle: number, leaderEpoch: number, log: readonly StoredBatch[], lagCount: number): void {
    const committedCount = Math.max(0, log.length - lagCount);
    Object.assign(this.partition(handle), { leaderEpoch, batches: log.slice(0, committedCount) });
    this.#led.set(handle, { withheld: log.slice(committedCount), isDeposed: false, heldAppends: [] });
  }

  /** Returns the whole log. */
  depose(handle: number): readonly StoredBatch[] {
    const leadership = this.#led.get(handle);
    if (leadership !== undefined) leadership.isDeposed = true;
    return this.logOf(handle);
  }

  resign(handle: number): void {
    const held = this.#led.get(handle)?.heldAppends ?? [];
    this.#led.delete(handle);
    for (const done of held) done(failed({ error: 'leader-changed' }));
  }

  logOf(handle: number): readonly StoredBatch[] {
    return [...this.partition(handle).batches, ...(this.#led.get(handle)?.withheld ?? [])];
  }

  /** Advances the high watermark to the log end. */
  commit(handle: number): void {
    const leadership = this.#led.get(handle);
    if (leadership === undefined || leadership.isDeposed) return;
    this.partition(handle).batches.push(...leadership.withheld);
    leadership.withheld = [];
    this.notifyTail(handle);
  }

  override append(handle: number, batch: Uint8Array, done: Done<Appended>): AppendSubmitStatus {
    const bytes = batch.slice();
    return this.#later('append', () => {
      const leadership = this.#led.get(handle);
      if (leadership === undefined) return done(notLeader);
      if (leadership.isDeposed) return void leadership.heldAppends.push(done);
      this.commit(handle);
      done(this.appendNow(handle, bytes));
    });
  }

  override read(...[handle, offset, sizeMax, done, ...options]: ArgumentsOf<'read'>): SubmitStatus {
    const onRead: typeof done = (result) => {
      const { ends } = this.partition(handle);
      const isWithheld = offset > ends.highWatermark && offset <= this.#logEnd(handle);
      this.#ifLeader(handle, done, isWithheld ? ok(ends) : result);
    };
    return super.read(handle, offset, sizeMax, onRead, ...options);
  }

  override epochEnd(...[handle, leaderEpoch, done]: ArgumentsOf<'epochEnd'>): SubmitStatus {
    return this.#later('epochEnd', () => {
      const last = this.logOf(handle).findLast((batch) => batch.leaderEpoch <= leaderEpoch);
      this.#ifLeader(handle, done, ok({ leaderEpoch: last?.leaderEpoch ?? 0, end: (last?.next ?? 0) as Offset }));
    });
  }

  override describe(...[handle, done]: ArgumentsOf<'describe'>): SubmitStatus {
    return super.describe(handle, (result) => {
      if (!result.ok) return done(result);
      const logEnd = this.#logEnd(handle);
      const replication = { logEnd, followers: [{ nodeId: 9, end: 0 as Offset }] };
      const isHighWatermarkKnown = logEnd === result.value.highWatermark;
      this.#ifLeader(handle, done, ok({ ...result.value, logEnd, isHighWatermarkKnown, replication }));
    });
  }

  override watch(...[handle, tail, done]: ArgumentsOf<'watch'>): SubmitStatus {
    return super.watch(handle, tail, (result) => {
      if (!this.#led.has(handle)) this.unwatch(handle);
      this.#ifLeader(handle, done, result);
    });
  }

  #logEnd(handle: number): Offset {
    return (this.logOf(handle).at(-1)?.next ?? 0) as Offset;
  }

  #ifLeader<T>(handle: number, done: Done<T>, result: Result<T, Failure>): void {
    done(this.#led.has(handle) ? result : notLeader);
  }

  #later(kind: string, run: () => void): SubmitStatus {
    this.pending.push({ kind, run });
    this.onPending();
    return 'accepted';
  }
}

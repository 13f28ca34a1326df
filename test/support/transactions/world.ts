import { setImmediate } from 'node:timers/promises';
import { failed, ok, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import { offset } from '@millrace/protocol/offset';
import type { CoordinatorLog, LogRecord } from '../../../ts/model/groups/group-ports.js';
import { Process, Scheduler, SeededRandom } from '../control-plane/scheduler.js';
import { ModelPartition } from './model-partition.js';

export type Done<T = unknown> = (result: Result<T, Failure>) => void;

export interface Leadership {
  readonly leader: number;
  readonly leaderEpoch: number;
}

/** The leaders of the partitions of `__transaction_state` and of the data topic. */
export interface Leaders {
  readonly state: readonly Leadership[];
  readonly data: readonly Leadership[];
}

/** The longest delay of a message that is not late. */
const delayMsMax = 300;
const timeoutMs = 3000;

/** What outlives the nodes: time, the network, the true leaders and the replicated logs. */
export class World {
  readonly scheduler = new Scheduler();
  readonly random: SeededRandom;
  readonly clock = this.newProcess();
  readonly partitions = [new ModelPartition(), new ModelPartition(), new ModelPartition()];
  readonly logs: LogRecord[][] = [[], []];
  leaders: Leaders = {
    state: [0, 1].map((leader) => ({ leader, leaderEpoch: 0 })),
    data: [0, 1, 2].map((leader) => ({ leader, leaderEpoch: 0 })),
  };
  isHealed = false;
  lastProducerId = 100;
  #hasRun = false;

  constructor(seed: number) {
    this.random = new SeededRandom(seed);
  }

  get nowMs(): number {
    return this.scheduler.nowMs;
  }

  newProcess(): Process {
    return new Process(this.scheduler, () => {
      this.#hasRun = true;
    });
  }

  /** Advances time, and lets microtasks run after each millisecond in which something happened. */
  async run(durationMs: number): Promise<void> {
    for (let leftMs = durationMs; leftMs > 0; leftMs--) {
      this.scheduler.advance(1);
      if (!this.#hasRun) continue;
      this.#hasRun = false;
      await setImmediate();
    }
  }

  /** True once in `count` times, until the world has healed. */
  fails(count: number): boolean {
    return !this.isHealed && this.random.below(count) === 0;
  }

  delayMs(): number {
    return 1 + this.random.below(this.fails(12) ? delayMsMax : 8);
  }

  sleep(durationMs: number): Promise<void> {
    return new Promise((resolve) => void this.clock.after(durationMs, resolve));
  }

  /**
   * Sends a request whose message or response may be lost, which `done` sees as a timeout. With `mayBeLate`, the request may
   * also arrive twice, or long after that timeout.
   */
  call<T>(from: Process, mayBeLate: boolean, serve: (respond: Done<T>) => void, done: Done<T>): void {
    let isDone = false;
    const finish: Done<T> = (result) => {
      if (isDone) return;
      isDone = true;
      cancel();
      done(result);
    };
    const cancel = from.after(timeoutMs, () => finish(failed({ error: 'coordinator-not-available' })));
    const respond: Done<T> = (result) => {
      if (!this.fails(150)) from.after(this.delayMs(), () => finish(result));
    };
    if (!this.fails(150)) this.clock.after(this.delayMs(), () => serve(respond));
    if (mayBeLate && this.fails(6)) this.clock.after(this.random.below(this.random.pick([60, 500, 6000])), () => serve(respond));
  }

  /** The log of one coordinator. Its appends succeed while its epoch lasts, and a failed one may still have been stored. */
  openLog(process: Process, partition: number, leaderEpoch: number): CoordinatorLog {
    const records = this.logs[partition] ?? [];
    const isLeader = () => this.leaders.state[partition]?.leaderEpoch === leaderEpoch;
    let lastMs = 0;
    let failure: Failure | undefined;
    let isStoring = true;
    const inOrder = (action: () => void) => {
      lastMs = Math.max(lastMs, this.nowMs + this.delayMs());
      process.after(lastMs - this.nowMs, action);
    };
    return {
      append: (appended, done) =>
        inOrder(() => {
          if (!isLeader()) failure = { error: 'leader-changed' };
          else if (this.fails(120)) failure ??= { error: 'not-enough-replicas-after-append' };
          isStoring &&= isLeader() && (failure === undefined || this.random.below(2) === 0);
          const base = offset(records.length);
          if (isStoring) records.push(...appended);
          done(failure === undefined ? ok(base) : failed(failure));
        }),
      load: (onChunk, done) =>
        inOrder(() => {
          if (!isLeader()) return done(failed({ error: 'not-leader' }));
          [failure, isStoring] = [undefined, true];
          onChunk(this.random.below(2) === 0 ? records : compacted(records));
          done(ok(offset(0)));
        }),
      close: () => undefined,
    } as CoordinatorLog;
  }
}

function compacted(records: readonly LogRecord[]): readonly LogRecord[] {
  const latest = new Map(records.map((record) => [record.key.join(), record]));
  return [...latest.values()].filter(({ value }) => value !== undefined);
}

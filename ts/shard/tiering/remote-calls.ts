import type { Clock, Failure, FoundOffset } from '../../model/ports.js';
import { failed, ok, type Result } from '../../model/result.js';
import { type RemoteLogs, type RemoteRange, type RemoteRead, remoteReadPending } from '../../model/tiering.js';
import type { LogStore } from '../../native/log.js';
import type { Partition } from '../partition.js';

type Done<T> = (result: Result<T, Failure>) => void;

const deletionTimedOut: Failure = {
  error: 'timed-out',
  message: 'the new log start could not be recorded in __remote_segments in time; repeat the request',
};

/** A waiting call occupies space on its gateway's link, which readers of other partitions need too. */
const limits = {
  read: { countMax: 1024, waitMs: 1000, failure: remoteReadPending },
  find: { countMax: 32, waitMs: 4000, failure: remoteReadPending },
  deleteBefore: { countMax: 1024, waitMs: 20_000, failure: deletionTimedOut },
} as const;

/** A shard's calls to the tier service. Each ends in time, also while the service is starting or stalled. */
export class RemoteCalls {
  /** Replaced whenever the service starts. */
  service: RemoteLogs | undefined;
  readonly #store: LogStore;
  readonly #clock: Clock;
  readonly #wake: () => void;
  readonly #inFlight = { read: 0, find: 0, deleteBefore: 0 };
  #isClosed = false;

  constructor(store: LogStore, clock: Clock, wake: () => void) {
    this.#store = store;
    this.#clock = clock;
    this.#wake = wake;
  }

  /** The offsets of the partition that only the bucket has, if there are any. */
  rangeOf(partition: Partition): RemoteRange | undefined {
    if (partition.tier === undefined) return undefined;
    const until = partition.tier.localStart;
    const from = this.#store.extent(partition.handle)?.logStart ?? until;
    return from < until ? { ...partition.name, from, until } : undefined;
  }

  read(range: RemoteRange, sizeMax: number, done: Done<RemoteRead>): void {
    this.#call('read', (service) => service.read(range, sizeMax), done);
  }

  find(range: RemoteRange, timestampMs: number, done: Done<FoundOffset | undefined>): void {
    this.#call('find', (service) => service.find(range, timestampMs), done);
  }

  /** Fails unless the partition still has the same leader epoch afterwards. */
  deleteBefore(partition: Partition, offset: number, done: Done<undefined>): void {
    const { leaderEpoch, tier } = partition;
    const log = tier?.survey({ ...partition.name, leaderEpoch }, this.#clock.wallMs());
    if (tier === undefined || log === undefined) {
      done(failed({ error: 'not-leader' }));
      return;
    }
    this.#call(
      'deleteBefore',
      (service) => service.deleteBefore(log, offset),
      (result) => {
        if (!result.ok) return done(result);
        if (partition.tier !== tier || partition.leaderEpoch !== leaderEpoch) return done(failed({ error: 'not-leader' }));
        tier.update(result.value);
        done(ok(undefined));
      },
    );
  }

  close(): void {
    this.#isClosed = true;
  }

  #call<T>(kind: keyof typeof limits, start: (service: RemoteLogs) => Promise<Result<T, Failure>>, done: Done<T>): void {
    const { countMax, waitMs, failure } = limits[kind];
    if (this.service === undefined || this.#inFlight[kind] >= countMax) {
      done(failed(failure));
      return;
    }
    let isDone = false;
    const finish: Done<T> = (result) => {
      if (isDone || this.#isClosed) return;
      isDone = true;
      done(result);
      this.#wake();
    };
    const cancel = this.#clock.after(waitMs, () => finish(failed(failure)));
    this.#inFlight[kind] += 1;
    void start(this.service).then((result) => {
      this.#inFlight[kind] -= 1;
      cancel();
      finish(!result.ok && result.error.error === 'shutting-down' ? failed(failure) : result);
    });
  }
}

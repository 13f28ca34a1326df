// A shard stores partitions on disk, and the tier service keeps their older segments in a bucket. The shard calls the service,
// which runs on another thread, to read or search offsets that are no longer on disk, and to delete records there.

import { type Clock, expiryTimeOf } from '@millrace/common/clock';
import { failed, ok, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import type { FoundOffset } from '../../model/ports.js';
import { type RemoteLogs, type RemoteRange, type RemoteRead, remoteReadPending } from '../../model/tiering.js';
import type { LogStore } from '../../native/log.js';
import { ReplyBufferPool } from '../../rpc/ring/link/reply-buffer-pool.js';
import type { Partition } from '../partition.js';

type Done<T> = (result: Result<T, Failure>) => void;

const deletionTimedOut: Failure = {
  error: 'timed-out',
  message: 'the new log start could not be recorded in __remote_segments in time; repeat the request',
};

/**
 * The most calls in flight, their timeout, and the failure beyond either. A client's request holds reserved space in the shard's
 * reply queue while it waits here, and readers of other partitions need that space too.
 */
const limits = {
  read: { countMax: 1024, waitMs: 1000, failure: remoteReadPending },
  find: { countMax: 32, waitMs: 4000, failure: remoteReadPending },
  deleteBefore: { countMax: 1024, waitMs: 20_000, failure: deletionTimedOut },
} as const;

/** The buffers hold a fetch of the default size. Larger and further reads get memory of their own, which is slower. */
const readBufferSize = 1 << 20;
const readBuffersCount = 4;

/** A shard's calls to the tier service. Every call has a timeout, even while the service is starting or stalled. */
export class RemoteCalls {
  /** Replaced whenever the service starts. */
  service: RemoteLogs | undefined;
  readonly #store: LogStore;
  readonly #clock: Clock;
  readonly #wake: () => void;
  readonly #inFlight = { read: 0, find: 0, deleteBefore: 0 };
  readonly #readBuffers = new ReplyBufferPool(readBuffersCount * readBufferSize);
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

  /** The bytes are valid until `done` returns. */
  read(range: RemoteRange, sizeMax: number, done: Done<RemoteRead>): void {
    const into = this.#readBuffers.take(readBufferSize);
    const onEnded = () => into && this.#readBuffers.release(into.index);
    this.#call('read', (service) => service.read(range, sizeMax, into?.bytes), done, onEnded);
  }

  find(range: RemoteRange, timestampMs: number, done: Done<FoundOffset | undefined>): void {
    this.#call('find', (service) => service.find(range, timestampMs), done);
  }

  /** Fails unless the partition still has the same leader epoch afterwards. */
  deleteBefore(partition: Partition, offset: number, done: Done<undefined>): void {
    const { leaderEpoch, tier } = partition;
    const log = tier?.survey({ ...partition.name, leaderEpoch }, expiryTimeOf(this.#clock));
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

  /** `onEnded` runs after `done`, once the service has finished with the call. After a timeout, that is later. */
  #call<T>(
    kind: keyof typeof limits,
    start: (service: RemoteLogs) => Promise<Result<T, Failure>>,
    done: Done<T>,
    onEnded?: () => void,
  ): void {
    const { countMax, waitMs, failure } = limits[kind];
    if (this.service === undefined || this.#inFlight[kind] >= countMax) {
      done(failed(failure));
      onEnded?.();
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
      onEnded?.();
    });
  }
}

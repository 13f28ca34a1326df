// What the tier service, which copies segments to a bucket from its own thread, can ask of a shard. `survey` describes the tiered
// partitions, `publish` tells the shard what the bucket holds, `read` returns committed batches for an upload, and `trim` raises
// the local log start. ts/model/tiering.ts has the types. `read` and `trim` work only while the shard leads in the given epoch.

import { assert } from '@millrace/common/assert';
import { concatBytes } from '@millrace/common/bytes';
import { type Clock, expiryTimeOf } from '@millrace/common/clock';
import { failed, ok, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import type { Leadership, LocalLogs, RemoteStatus, StableBatches } from '../../model/tiering.js';
import { failureOfStore } from '../failures.js';
import type { Operations } from '../operations.js';
import type { Partition } from '../partition.js';
import type { ReadReplies, Reads } from '../reads.js';
import type { Roles } from '../roles.js';

export interface LocalLogsPorts {
  readonly partitions: ReadonlyMap<number, Partition>;
  readonly roles: Pick<Roles, 'partitionOf'>;
  readonly clock: Clock;
  readonly reads: Reads;
  readonly operations: Operations;
  readonly rings: readonly Uint8Array[];
  readonly wake: () => void;
}

/** Small enough that verifying and copying one read does not delay the shard's producers. */
const readSize = 1 << 20;
const notLeader = failed<Failure>({ error: 'not-leader' });

/** Serves the tier service's calls on the shard's thread. */
export class ShardLocalLogs implements LocalLogs {
  readonly #ports: LocalLogsPorts;

  constructor(ports: LocalLogsPorts) {
    this.#ports = ports;
  }

  async survey() {
    const tiered = [...this.#ports.partitions.values()].filter(({ tier }) => tier !== undefined);
    const led = tiered.filter(({ isLeader }) => isLeader);
    return ok({
      led: led.flatMap(
        ({ tier, name, leaderEpoch }) => tier?.survey({ ...name, leaderEpoch }, expiryTimeOf(this.#ports.clock)) ?? [],
      ),
      followed: tiered.filter(({ isLeader }) => !isLeader).map(({ name }) => name),
    });
  }

  async publish(statuses: readonly RemoteStatus[]) {
    for (const status of statuses) {
      const partition = this.#ports.roles.partitionOf(status);
      if (partition?.tier === undefined) continue;
      partition.tier.update(status);
      partition.logStart = Math.min(status.start, partition.tier.localStart);
    }
    return ok(undefined);
  }

  async read(leadership: Leadership, from: number, sizeMax = readSize): Promise<Result<StableBatches, Failure>> {
    const partition = this.#led(leadership);
    if (partition === undefined) return notLeader;
    const { reads, rings, wake } = this.#ports;
    const result = await new Promise<Result<StableBatches, Failure>>((resolve) => {
      const replies = repliesTo(resolve, rings, (size) =>
        resolve(Promise.resolve().then(() => this.read(leadership, from, size))),
      );
      const forms = { reservedSize: 0, allowPooledBuffer: false, allowFileRegion: false };
      reads.read(replies, partition, 0, { ...forms, from, sizeMax, isCommitted: true });
      wake();
    });
    return this.#led(leadership) === partition ? result : notLeader;
  }

  async trim(leadership: Leadership, to: number): Promise<Result<undefined, Failure>> {
    const partition = this.#led(leadership);
    if (partition?.tier === undefined) return notLeader;
    if (to <= partition.tier.localStart) return ok(undefined);
    return new Promise((resolve) => {
      this.#ports.operations.start(partition.handle, 'log-start', to, (failure) =>
        resolve(failure === undefined ? ok(undefined) : failed(failureOfStore(failure))),
      );
      this.#ports.wake();
    });
  }

  #led(leadership: Leadership): Partition | undefined {
    const partition = this.#ports.roles.partitionOf(leadership);
    return partition?.isLeader === true && partition.leaderEpoch === leadership.leaderEpoch ? partition : undefined;
  }
}

/** Receives a read as a gateway would, and copies its batches. */
function repliesTo(
  done: (result: Result<StableBatches, Failure>) => void,
  rings: readonly Uint8Array[],
  onLargerBatch: (size: number) => void,
): ReadReplies {
  return {
    failed: (_handle, _id, failure) => done(failed(failure)),
    sizeRequired: (_handle, _id, size) => onLargerBatch(size),
    slices: (_handle, _id, { next }, slices, aborted = []) => {
      const parts = slices.map(({ ring, offset, size }) => (rings[ring] as Uint8Array).subarray(offset, offset + size));
      done(ok({ bytes: concatBytes(parts), next, aborted }));
    },
    bytes: (_handle, _id, { size, aborted = [] }, fill) => {
      const bytes = Buffer.allocUnsafeSlow(size);
      done(ok({ bytes, next: fill(bytes).next, aborted }));
    },
    fileRegion: () => assert(false, 'an upload does not ask for file regions'),
    recalled: () => true,
  };
}

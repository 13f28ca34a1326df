// Finds and repairs damaged segments on one shard, on behalf of ts/broker/repair. The scrub is the background read of all stored
// records that looks for damage. The step `check` verifies part of a log, `copy` reads batches from a healthy replica, and
// `patch` writes them into a damaged one. `suspend` stops a follower from replicating while its whole replica is being replaced.

import type { Clock } from '@millrace/common/clock';
import type { PartitionName } from '@millrace/protocol/ids';
import type { LogStore } from '../native/log.js';
import type { RepairOutcome, ScrubCursor } from '../native/repair.js';
import type { Partition } from './partition.js';
import type { RequestIds } from './request-ids.js';
import type { Roles } from './roles.js';

/** A segment in which a read, recovery or the cleaner has met damage. */
export interface Suspect extends PartitionName {
  /** An offset in the segment. */
  readonly offset: number;
}

export type StepOutcome = Omit<RepairOutcome, 'requestId'>;

export const unavailable: StepOutcome = { status: 'unavailable', size: 0, logEnd: 0 };

/** A call from the cluster thread (ts/broker/repair) to the shard that holds the replica. */
export type RepairCall =
  | { readonly step: 'check'; readonly from: ScrubCursor; readonly sizeMax: number }
  | { readonly step: 'copy'; readonly offset: number; readonly sizeMax: number }
  | { readonly step: 'patch'; readonly at: ScrubCursor; readonly batches: Uint8Array }
  /** See `Roles.suspend`. `suspend` is unavailable on a leader, and `confirm` if the suspension has ended. */
  | { readonly step: 'suspend' | 'confirm' | 'resume' };

export interface ShardRepairPorts {
  readonly store: Pick<LogStore, 'repair'>;
  readonly partitions: ReadonlyMap<number, Partition>;
  readonly roles: Pick<Roles, 'partitionOf' | 'suspend' | 'isSuspended' | 'resume'>;
  readonly requestIds: RequestIds;
  readonly clock: Clock;
  readonly wake: () => void;
  readonly onSuspects: (suspects: readonly Suspect[]) => void;
}

/** Clients retry a failed read at once, so each partition's reads report damage at most this often. */
const reportIntervalMs = 1000;

/** The shard's side of the scrub and of repair: runs the store's steps, and passes on the damage that reads have met. */
export class ShardRepair {
  readonly #ports: ShardRepairPorts;
  readonly #pending = new Map<number, (outcome: StepOutcome) => void>();
  readonly #reportedMs = new WeakMap<Partition, number>();

  constructor(ports: ShardRepairPorts) {
    this.#ports = ports;
  }

  call(name: PartitionName, call: RepairCall, done: (outcome: StepOutcome) => void): void {
    const { roles, requestIds, wake } = this.#ports;
    const handle = roles.partitionOf(name)?.handle;
    const requestId = requestIds.next();
    if (call.step === 'resume') roles.resume(name);
    if (handle === undefined || !this.#start(handle, requestId, name, call)) done(unavailable);
    else if (call.step === 'suspend' || call.step === 'confirm' || call.step === 'resume')
      done({ ...unavailable, status: 'done' });
    else this.#pending.set(requestId, done);
    wake();
  }

  #start(handle: number, requestId: number, name: PartitionName, call: RepairCall): boolean {
    const { repair } = this.#ports.store;
    if (call.step === 'check') return repair.checkSegment(handle, requestId, call.from, call.sizeMax);
    if (call.step === 'copy') return repair.copyBatches(handle, requestId, call.offset, call.sizeMax);
    if (call.step === 'patch') return repair.patchSegment(handle, requestId, call.at, call.batches);
    if (call.step === 'confirm') return this.#ports.roles.isSuspended(name);
    const isSuspended = call.step === 'suspend' && this.#ports.roles.suspend(name);
    repair.setBeingReplaced(handle, isSuspended);
    return isSuspended || call.step === 'resume';
  }

  takeNotices(): void {
    const { store, partitions, clock, onSuspects } = this.#ports;
    const { outcomes, suspects } = store.repair.takeRepairNotices();
    for (const { requestId, ...outcome } of outcomes) {
      this.#pending.get(requestId)?.(outcome);
      this.#pending.delete(requestId);
    }
    const now = clock.monotonicMs();
    const due = suspects.flatMap(({ handle, offset }) => {
      const partition = partitions.get(handle);
      const reportedMs = (partition && this.#reportedMs.get(partition)) ?? Number.NEGATIVE_INFINITY;
      return partition === undefined || now - reportedMs < reportIntervalMs ? [] : { partition, offset };
    });
    for (const { partition } of due) this.#reportedMs.set(partition, now);
    if (due.length > 0) onSuspects(due.map(({ partition, offset }) => ({ ...partition.name, offset })));
  }
}

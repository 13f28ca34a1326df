// Restores this node's damaged replicas (durability.md rules 42 to 45). For each one it repeats, with growing pauses:
//
//   1. Repair in place: check the suspect segments, and overwrite each damaged batch with a copy from any other replica.
//   2. If that has failed twice, replace the replica: once another one has verified its whole log and leads, delete this one
//      and let replication copy it again.
//
// Nothing is deleted in any other case, so a sole replica, or one of several damaged ones, keeps every record that it has.

import type { Clock } from '@millrace/common/clock';
import { Semaphore } from '@millrace/common/semaphore';
import type { Failure } from '@millrace/protocol/errors';
import { type PartitionName, partitionIdKey } from '@millrace/protocol/ids';
import type { SegmentDamage } from '../../native/repair.js';
import type { Suspect } from '../../shard/repair.js';
import { checkSizeMax, type RunStep, segmentOf } from './replica-checks.js';

/** The other replicas of a partition that has a replica on this node. */
export interface OtherReplicas {
  readonly all: readonly number[];
  /** The nodes from which a replacement may be copied: the leader, or if this node leads, those that could succeed it. */
  readonly sources: readonly number[];
  readonly isLedHere: boolean;
  /** Too few of them are in sync for the partition to do without this replica. */
  readonly areTooFew: boolean;
}

export interface RepairerPorts {
  readonly clock: Clock;
  readonly run: RunStep;
  isWritable(name: PartitionName): boolean;
  /** `undefined` if the partition no longer has a replica on this node. */
  othersOf(name: PartitionName): OtherReplicas | undefined;
  /** Batches of another node's replica from the offset on, or none. */
  copy(nodeId: number, name: PartitionName, offset: number): Promise<Uint8Array>;
  /** Whether that node has read its whole replica and found no damage. */
  isIntact(nodeId: number, name: PartitionName): Promise<boolean>;
  request(change: 'handOverDamaged' | 'discardDamaged', name: PartitionName, source: number): Promise<Failure | undefined>;
  replace(name: PartitionName): Promise<Failure | undefined>;
  onEvent(event: RepairEvent, repair: Repair): void;
}

/** `cleared` ends a repair that restored nothing: the suspicion was wrong, or the damaged part has been deleted. */
export type RepairEvent = 'suspected' | 'found' | 'stuck' | 'repaired' | 'replaced' | 'cleared';

export interface Repair {
  readonly name: PartitionName;
  /** An offset in each segment that has not been seen intact yet. */
  readonly segments: Set<number>;
  isConfirmed: boolean;
  /** The first damage that the latest attempt met. A quarantined replica has none. */
  damage: SegmentDamage | undefined;
  /** Why the latest attempt could not restore the replica. */
  obstacle: string | undefined;
  copiedSize: number;
}

type SegmentState = 'intact' | 'damaged' | 'quarantined' | 'unavailable';

const retryMs = { first: 1000, max: 30_000 };

export class Repairer {
  readonly #ports: RepairerPorts;
  readonly #repairs = new Map<string, Repair>();
  /** Replacements wait for another node to read a whole log, so they must not hold up repairs in place. */
  readonly #inPlace = new Semaphore(2);
  readonly #replacing = new Semaphore(4);
  readonly #timers = new Set<() => void>();
  #isStopped = false;

  constructor(ports: RepairerPorts) {
    this.#ports = ports;
  }

  get repairs(): readonly Repair[] {
    return [...this.#repairs.values()];
  }

  isSuspect(name: PartitionName): boolean {
    return this.#repairs.has(partitionIdKey(name));
  }

  suspect({ topicId, partition, offset }: Suspect): void {
    const name = { topicId, partition };
    const known = this.#repairs.get(partitionIdKey(name));
    known?.segments.add(offset);
    if (known !== undefined || this.#isStopped) return;
    const repair = {
      name,
      segments: new Set([offset]),
      isConfirmed: false,
      damage: undefined,
      obstacle: undefined,
      copiedSize: 0,
    };
    this.#repairs.set(partitionIdKey(name), repair);
    this.#ports.onEvent('suspected', repair);
    void this.#restore(repair);
  }

  stop(): void {
    this.#isStopped = true;
    for (const cancel of this.#timers) cancel();
  }

  async #restore(repair: Repair): Promise<void> {
    let failuresCount = 0;
    for (
      let pauseMs = retryMs.first;
      this.#ports.othersOf(repair.name) !== undefined;
      pauseMs = Math.min(2 * pauseMs, retryMs.max)
    ) {
      const states = await this.#inPlace.run(() => this.#repairInPlace(repair));
      if (repair.segments.size === 0) break;
      if (states.has('damaged')) failuresCount += 1;
      if (states.has('quarantined') || (states.has('damaged') && failuresCount >= 2)) {
        const obstacle = await this.#replacing.run(() => this.#replace(repair));
        if (repair.segments.size === 0) break;
        if (obstacle === undefined) return this.#end(repair, 'replaced');
        this.#onStuck(repair, obstacle);
      } else if (pauseMs === retryMs.max) {
        this.#onStuck(repair, 'its files cannot be examined');
      }
      await this.#sleep(pauseMs);
    }
    this.#end(repair, repair.segments.size === 0 && repair.copiedSize > 0 ? 'repaired' : 'cleared');
  }

  #onStuck(repair: Repair, obstacle: string): void {
    if (repair.obstacle === obstacle || this.#isStopped) return;
    repair.obstacle = obstacle;
    this.#ports.onEvent('stuck', repair);
  }

  #end(repair: Repair, event: RepairEvent): void {
    if (this.#isStopped) return;
    this.#repairs.delete(partitionIdKey(repair.name));
    this.#ports.onEvent(event, repair);
  }

  async #repairInPlace(repair: Repair): Promise<ReadonlySet<SegmentState>> {
    const states = new Set<SegmentState>();
    let first: SegmentDamage | undefined;
    for (const offset of [...repair.segments].sort((a, b) => a - b)) {
      const { state, remaining } = await this.#repairSegment(repair, offset);
      if (state === 'intact') repair.segments.delete(offset);
      states.add(state);
      first ??= remaining;
    }
    repair.damage = first ?? repair.damage;
    return states;
  }

  async #repairSegment(repair: Repair, offset: number): Promise<{ state: SegmentState; remaining?: SegmentDamage | undefined }> {
    let from = segmentOf(offset);
    let end = Number.POSITIVE_INFINITY;
    let patchedAt = -1;
    let remaining: SegmentDamage | undefined;
    for (;;) {
      const { status, damage, next, logEnd } = await this.#ports.run(repair.name, { step: 'check', from, sizeMax: checkSizeMax });
      if (status === 'quarantined' || damage !== undefined) this.#confirm(repair, damage);
      if (status !== 'done') return { state: status };
      end = Math.min(end, logEnd);
      // Damage that is still there after its patch means that the device does not keep the write.
      if (damage !== undefined && damage.at.position > patchedAt && (await this.#patch(repair, damage))) {
        from = damage.at;
        patchedAt = damage.at.position;
        continue;
      }
      remaining ??= damage;
      if (next === undefined || next.position === 0 || next.offset >= end)
        return { state: remaining ? 'damaged' : 'intact', remaining };
      from = next;
    }
  }

  #confirm(repair: Repair, damage: SegmentDamage | undefined): void {
    if (repair.isConfirmed) return;
    repair.isConfirmed = true;
    repair.damage = damage;
    this.#ports.onEvent('found', repair);
  }

  /** The store decides whether a copy is the lost batch, so any replica may be asked, in sync or not. */
  async #patch(repair: Repair, { at }: SegmentDamage): Promise<boolean> {
    const { othersOf, copy, run } = this.#ports;
    for (const nodeId of othersOf(repair.name)?.all ?? []) {
      const batches = await copy(nodeId, repair.name, at.offset);
      const size = batches.length === 0 ? 0 : (await run(repair.name, { step: 'patch', at, batches })).size;
      repair.copiedSize += size;
      if (size > 0) return true;
    }
    return false;
  }

  /** Returns why the replica cannot be replaced now, or `undefined` if it has been, or no longer needs to be. */
  async #replace(repair: Repair): Promise<string | undefined> {
    const { name } = repair;
    const { othersOf, isWritable, isIntact, request } = this.#ports;
    const { all = [], sources = [], isLedHere = false, areTooFew = false } = othersOf(name) ?? {};
    if (all.length === 0) return 'the partition has no other replica';
    if (!isWritable(name)) return 'the disk is full or has failed';
    if (areTooFew && !isLedHere) return 'waiting for more in-sync replicas before this one is copied again';
    for (const source of sources) {
      if (!(await isIntact(source, name))) continue;
      // The source may have been down or damaged during the earlier attempts.
      await this.#inPlace.run(() => this.#repairInPlace(repair));
      if (repair.segments.size === 0) return undefined;
      const failure =
        (isLedHere ? await request('handOverDamaged', name, source) : undefined) ?? (await this.#discard(name, source));
      return failure && `it could not be replaced: ${failure.message ?? failure.error}`;
    }
    return 'waiting for another replica that is running and has an intact copy';
  }

  /** Replication stops first. Otherwise the replica could rejoin the ISR between the controller's decision and its deletion. */
  async #discard(name: PartitionName, source: number): Promise<Failure | undefined> {
    const { run, request, replace } = this.#ports;
    if ((await run(name, { step: 'suspend' })).status !== 'done')
      return { error: 'leader-changed', message: 'this node leads it' };
    const confirm = async (): Promise<Failure | undefined> =>
      (await run(name, { step: 'confirm' })).status === 'done' ? undefined : { error: 'leader-changed', message: 'it has moved' };
    const failure = (await request('discardDamaged', name, source)) ?? (await confirm()) ?? (await replace(name));
    if (failure !== undefined) await run(name, { step: 'resume' });
    return failure;
  }

  /** Never resolves once the repairer is stopped. */
  #sleep(delayMs: number): Promise<void> {
    return new Promise((resolve) => {
      if (this.#isStopped) return;
      const cancel = this.#ports.clock.after(delayMs, () => {
        this.#timers.delete(cancel);
        resolve();
      });
      this.#timers.add(cancel);
    });
  }
}

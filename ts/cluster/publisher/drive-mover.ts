// Moves this node's replicas to the drives that the metadata gives them as targets, one at a time (durability.md rule 55).
//
//   1. The closed segments are copied while the replica serves.
//   2. The old shard releases the replica, and the remaining files are copied.
//   3. A shard of the new drive adopts the copy, and one of the old drive takes the original back. Neither has a role.
//   4. The controller records which of the two counts. The other is deleted like any removed replica.
//
// Until step 4 the metadata names the old drive, whose files no step changes. So a crash or a failure at any point loses nothing.
// If the old drive fails, the controller may create an empty replica on the new one. The move deletes its copy there first.
//
// A *shard* is one data thread's store, and belongs to one drive. A *role* makes a replica lead or follow, so a replica without
// one serves nothing. A *checkpoint* is a shard's durable list of its replicas, from which a restart recovers them.

import type { Clock } from '@millrace/common/clock';
import { type PartitionName, partitionIdKey, type TopicId } from '@millrace/protocol/ids';
import type { HostedPartition, HostResult } from '../../model/assignment.js';
import { isOffline, type ShardLayout, shardsOfDrive, takesReplicas } from '../../model/drives.js';
import type { HandoverCall, HandoverResult } from '../../model/shard-moves.js';
import { homeShard, shardsOfTopic } from '../assignments/shard-of.js';
import type { Image, PartitionImage } from '../metadata/image.js';

/** The files of one replica on their way to another drive. Each method rejects if a drive returns an error. */
export interface ReplicaCopy {
  /** The ID of the open data directory that holds the original. */
  readonly source: number;
  copyClosedSegments(): Promise<void>;
  /** Makes the copy equal to the released original, and durable. */
  copyRest(): Promise<void>;
  /** Makes recovery keep the copy. Call it once a checkpoint lists it. */
  keep(): Promise<void>;
  /**
   * Deletes the copy from the target drive, even after `copyRest` has installed it. Call it only if no shard has opened the copy.
   */
  withdraw(): Promise<void>;
  /** Stops copying, and deletes the copy unless `copyRest` has completed it. */
  cancel(): void;
}

export interface DriveMoverEvents {
  handOver(shard: number, call: HandoverCall): Promise<HandoverResult>;
  /** Prepares a copy of a replica's files from one drive to another. Absent on a node with a single data directory. */
  readonly copyReplica?: ((name: PartitionName, from: number, to: number) => ReplicaCopy) | undefined;
  /** Sends the controller the command `recordDrive`. */
  recordDrive(name: PartitionName, leaderEpoch: number, drive: number): void;
  onDriveMoveFailed(name: PartitionName, reason: string): void;
}

export interface DriveMoverPorts extends DriveMoverEvents {
  readonly clock: Clock;
  readonly layout: ShardLayout;
  image(): Image;
  /** Step 1 has ended, and `ready` names the replica. */
  onReady(): void;
  /**
   * Deletes a replica from a shard, including its leader or follower state. Resolves after the deletion, or when the node stops.
   */
  remove(shard: number, name: PartitionName): Promise<void>;
}

/** Where a replica is after a move. */
export interface Arrival {
  readonly shard: number;
  /** The replica's handle on its new shard, or the failure to adopt it. Absent if the replica was never released. */
  readonly result?: HostResult;
}

interface Move extends PartitionName {
  readonly from: number;
  readonly to: number;
  readonly copy: ReplicaCopy;
  /** Aborts when the metadata no longer asks for the move. */
  readonly abort: AbortController;
  /** The signal to stop waiting for I/O on the target drive, which may hang. */
  readonly abandon: AbortController;
  isReady: boolean;
}

const retryDelayMs = 10_000;
const resendMs = 500;
const cancelled = 'the move was cancelled';

export class DriveMover {
  readonly #ports: DriveMoverPorts;
  /** The replicas that have a target, in the order in which they are tried. */
  readonly #waiting = new Map<string, PartitionName>();
  readonly #imageWaiters = new Set<() => void>();
  #move: Move | undefined;
  #cancelRetry: (() => void) | undefined;
  #isStopped = false;

  constructor(ports: DriveMoverPorts) {
    this.#ports = ports;
  }

  /** The replica that waits for `finish`. */
  get ready(): PartitionName | undefined {
    return this.#move?.isReady ? { topicId: this.#move.topicId, partition: this.#move.partition } : undefined;
  }

  /** Call it with the topics of every change. */
  review(touched: Iterable<TopicId>): void {
    const { layout, image } = this.#ports;
    if (layout.drives === undefined || this.#isStopped) return;
    for (const topicId of touched) {
      for (const [partition, { drives }] of image().topics.get(topicId)?.partitions.entries() ?? [])
        if (drives?.[layout.nodeId]?.target !== undefined)
          this.#waiting.set(partitionIdKey({ topicId, partition }), { topicId, partition });
    }
    for (const waiter of [...this.#imageWaiters]) waiter();
    const move = this.#move;
    if (move !== undefined && !this.#isWanted(move)) {
      move.abort.abort();
      move.copy.cancel();
      if (!this.#mayRestartOnTarget(move)) move.abandon.abort();
      if (move.isReady) this.#fail(move, cancelled);
    }
    this.#startNext();
  }

  stop(): void {
    this.#isStopped = true;
    this.#cancelRetry?.();
    this.#move?.abort.abort();
    this.#move?.abandon.abort();
    this.#move?.copy.cancel();
    for (const waiter of [...this.#imageWaiters]) waiter();
  }

  /** Takes steps 2 to 4 for the `ready` replica, which is on `shard` and has no route. */
  async finish(shard: number, hosted: HostedPartition): Promise<Arrival> {
    const move = this.#move as Move;
    const { handOver } = this.#ports;
    const name = { topicId: move.topicId, partition: move.partition };
    const leaderEpoch = this.#stateOf(name)?.leaderEpoch;
    move.isReady = false;
    const released = await handOver(shard, { step: 'release', partition: name });
    // The drive to record if the move fails. The original has stopped serving, and cannot lead again in the same leader epoch.
    // Recording its old drive starts a new epoch, and is not needed if one has started meanwhile.
    const stay = () => (this.#stateOf(name)?.leaderEpoch === leaderEpoch ? move.from : undefined);
    if (!released.ok) {
      await this.#record(name, stay);
      this.#fail(move, released.error.message ?? released.error.error);
      return { shard };
    }
    const home = this.#homeShard(name, move.from);
    const target = this.#homeShard(name, move.to);
    const copied = await untilAborted(move.abandon, this.#adoptCopy(move, target, hosted));
    if (typeof copied === 'string') move.copy.cancel();
    const original = await this.#adopt(home, hosted, shard);
    const isCopied = typeof copied !== 'string';
    await this.#record(name, () => (isCopied && this.#isWanted(move) ? move.to : stay()));
    const hasMoved = isCopied && this.#driveOf(name) === move.to;
    if (hasMoved) void this.#remove(home, name);
    else if (isCopied) await untilAborted(move.abandon, this.#remove(target, name));
    this.#end(move, isCopied ? undefined : copied);
    return hasMoved ? { shard: target, result: copied } : { shard: home, result: original };
  }

  /** Has the metadata name the drive on which recovery has found the replica, unless the controller gives that copy up. */
  recordFound(name: PartitionName, drive: number, isGivenUp: () => boolean): Promise<void> {
    return this.#record(name, () => (this.#driveOf(name) === drive || isGivenUp() ? undefined : drive));
  }

  #startNext(): void {
    const { layout, copyReplica } = this.#ports;
    for (const [key, name] of this.#waiting) {
      if (this.#move !== undefined || this.#cancelRetry !== undefined || this.#isStopped || copyReplica === undefined) return;
      this.#waiting.delete(key);
      const { drive: from, target: to } = this.#stateOf(name)?.drives?.[layout.nodeId] ?? {};
      if (from === undefined || to === undefined || [from, to].some((drive) => shardsOfDrive(layout, drive).count === 0))
        continue;
      const abort = new AbortController();
      const abandon = new AbortController();
      this.#move = { ...name, from, to, copy: copyReplica(name, from, to), abort, abandon, isReady: false };
      void this.#prepare(this.#move);
    }
  }

  async #prepare(move: Move): Promise<void> {
    const problem = await untilAborted(move.abort, move.copy.copyClosedSegments());
    move.isReady = problem === undefined;
    if (problem === undefined) this.#ports.onReady();
    else this.#fail(move, problem);
  }

  #fail(move: Move, problem: string): void {
    move.copy.cancel();
    this.#end(move, problem);
  }

  async #adoptCopy({ copy, abort, topicId, partition }: Move, shard: number, hosted: HostedPartition): Promise<HostResult> {
    let result: HostResult | undefined;
    try {
      await copy.copyRest();
      result = await this.#adopt(shard, hosted, shard, copy.source);
      if ('failure' in result) throw new Error(result.failure.message);
    } catch (error) {
      // If the shard went offline while it adopted the copy, its journal may refer to the copy's files, and the next start would
      // fail without them. They stay in that case, and the next start deletes them.
      const mayBeAdopted = result !== undefined && 'failure' in result && result.failure.error === 'storage-failed';
      // Otherwise delete the copy now. It has a marker file that makes the next start delete its directory, which would also
      // destroy a replica that is later created there.
      if (!mayBeAdopted) await copy.withdraw();
      throw error;
    }
    try {
      await copy.keep();
      abort.signal.throwIfAborted();
      return result;
    } catch (error) {
      await this.#remove(shard, { topicId, partition });
      throw error;
    }
  }

  async #remove(shard: number, name: PartitionName): Promise<void> {
    if (!this.#isStopped) await this.#ports.remove(shard, name);
  }

  /** Takes all steps of a handover from the shard `previous` to `shard`. */
  async #adopt(shard: number, hosted: HostedPartition, previous: number, copiedFrom?: number): Promise<HostResult> {
    const { handOver } = this.#ports;
    const partition = { topicId: hosted.topicId, partition: hosted.partition };
    const adopted = await handOver(shard, { step: 'adopt', partition: hosted, ...(copiedFrom !== undefined && { copiedFrom }) });
    let last = adopted.ok ? await handOver(shard, { step: 'await-checkpoint', partition }) : adopted;
    if (last.ok && previous !== shard) last = await handOver(previous, { step: 'forget', partition });
    if (last.ok) last = await handOver(shard, { step: 'end', partition });
    // Only an offline shard fails a step. Its records are intact, and the next start recovers them.
    if (!last.ok) return { ...partition, failure: { ...last.error, retry: 'later' } };
    return (adopted.ok && adopted.value) as HostResult;
  }

  /** Asks the controller to record the drive that `wanted` returns, until it returns none or the replica is gone. */
  async #record(name: PartitionName, wanted: () => number | undefined): Promise<void> {
    const { clock, recordDrive } = this.#ports;
    let sent = { leaderEpoch: -1, atMs: 0 };
    for (let drive = wanted(); drive !== undefined && !this.#isStopped; drive = wanted()) {
      const leaderEpoch = this.#stateOf(name)?.leaderEpoch;
      if (leaderEpoch === undefined) return;
      const isDue = leaderEpoch !== sent.leaderEpoch || clock.monotonicMs() - sent.atMs >= resendMs;
      const changed = this.#nextImage();
      if (isDue) {
        sent = { leaderEpoch, atMs: clock.monotonicMs() };
        recordDrive(name, leaderEpoch, drive);
      }
      await changed;
    }
  }

  #nextImage(): Promise<void> {
    return new Promise((resolve) => {
      const waiter = () => {
        cancel();
        this.#imageWaiters.delete(waiter);
        resolve();
      };
      const cancel = this.#ports.clock.after(resendMs, waiter);
      this.#imageWaiters.add(waiter);
    });
  }

  /** A replica that still has a target goes to the end of the queue. */
  #end({ topicId, partition, abort }: Move, problem: string | undefined): void {
    const name = { topicId, partition };
    const hasFailed = problem !== undefined && !abort.signal.aborted;
    this.#move = undefined;
    this.#waiting.set(partitionIdKey(name), name);
    if (this.#isStopped) return;
    if (hasFailed) this.#ports.onDriveMoveFailed(name, problem);
    this.#cancelRetry = this.#ports.clock.after(hasFailed ? retryDelayMs : 0, () => {
      this.#cancelRetry = undefined;
      this.#startNext();
    });
  }

  /**
   * Whether the source drive is offline and the target healthy, so that the controller may create a new, empty replica on the
   * target.
   */
  #mayRestartOnTarget({ from, to }: Move): boolean {
    const drives = this.#ports.image().nodes.get(this.#ports.layout.nodeId)?.drives ?? [];
    return (
      drives.some((drive) => drive.id === from && isOffline(drive)) &&
      drives.some((drive) => drive.id === to && takesReplicas(drive))
    );
  }

  #isWanted(move: Move): boolean {
    const placed = this.#stateOf(move)?.drives?.[this.#ports.layout.nodeId];
    return placed?.drive === move.from && placed.target === move.to;
  }

  #driveOf(name: PartitionName): number | undefined {
    return this.#stateOf(name)?.drives?.[this.#ports.layout.nodeId]?.drive;
  }

  /** `undefined` unless this node has a replica. */
  #stateOf({ topicId, partition }: PartitionName): PartitionImage | undefined {
    const state = this.#ports.image().topics.get(topicId)?.partitions[partition];
    return state?.replicas.includes(this.#ports.layout.nodeId) ? state : undefined;
  }

  #homeShard({ topicId, partition }: PartitionName, drive: number): number {
    return homeShard(shardsOfTopic(topicId), partition, shardsOfDrive(this.#ports.layout, drive));
  }
}

/** Waits for `work` until the signal aborts. Never rejects: a failure or an abort resolves to an error message. */
function untilAborted<T>({ signal }: AbortController, work: Promise<T>): Promise<T | string> {
  return new Promise((resolve) => {
    const onAbort = () => resolve(cancelled);
    if (signal.aborted) onAbort();
    signal.addEventListener('abort', onAbort);
    work.then(resolve, (error: Error) => resolve(error.message));
  });
}

import type { DriveState } from '@millrace/protocol/admin/cluster-status';
import type { Failure } from '@millrace/protocol/errors';
import type { Logger } from 'pino';
import type { DriveStatus } from '../../model/drives.js';
import type { DiskState } from './disk-stall.js';
import type { DiskHeadroom } from './disk-watch.js';

const stalledReason = 'the disk or a data thread has not responded within disk.stall.timeout.ms';
const diskStateTexts: Readonly<Record<DiskState, string>> = {
  stalled: `${stalledReason}; this node keeps its partitions, because the disks of most voters are slow too`,
  hung: `${stalledReason}, nor since; this node is not ready until it does`,
  'failed-over': `${stalledReason}; handing the disk's partitions to other nodes, and disconnecting this node's clients`,
  recovering: 'the disk responds again; its replicas will catch up if it keeps doing so',
  working: 'the disk works again',
};

/** The condition of one open data directory: whether it has failed, hangs or is full. Runs on the cluster thread. */
export class DriveHealth {
  space: DiskHeadroom = { freeSize: 0, totalSize: 0, headroomSize: 0 };
  readonly #drive: Pick<DriveStatus, 'id' | 'path' | 'shardsCount'>;
  readonly #log: Logger;
  readonly #onChange: () => void;
  readonly #offlineReasons: string[] = [];
  #fullDisk: Failure | undefined;
  #diskState: DiskState = 'working';

  constructor({ id, path, shardsCount }: Pick<DriveStatus, 'id' | 'path' | 'shardsCount'>, log: Logger, onChange: () => void) {
    this.#drive = { id, path, shardsCount };
    this.#log = log;
    this.#onChange = onChange;
  }

  /** Why writes are rejected, or `undefined` if they are accepted. */
  get rejection(): Failure | undefined {
    return this.#storageFailure ?? this.#fullDisk;
  }

  /** Everything that is wrong with the drive, for the operator. */
  get problems(): readonly string[] {
    const stall = this.isStalled && this.#diskState !== 'failed-over' ? stalledReason : undefined;
    return [this.#storageFailure?.message, stall, this.#fullDisk?.message].filter((problem) => problem !== undefined);
  }

  get isStalled(): boolean {
    return this.#diskState !== 'working' && this.#diskState !== 'recovering';
  }

  /** Whether writes succeed, however slowly. */
  get isWritable(): boolean {
    return this.rejection === undefined && this.#diskState !== 'hung';
  }

  /** Whether other nodes must take over the drive's partitions. One failed shard makes the whole drive reject writes. */
  get isOutOfService(): boolean {
    return this.#storageFailure !== undefined || this.#diskState === 'recovering';
  }

  get status(): DriveStatus {
    const problem = this.problems.join('; ');
    return { ...this.#drive, state: this.#state, ...this.space, ...(problem && { problem }) };
  }

  get #state(): DriveState {
    if (this.#offlineReasons.length > 0) return 'failed';
    if (this.isOutOfService) return 'stalled';
    return this.#fullDisk === undefined ? 'online' : 'full';
  }

  get #storageFailure(): Failure | undefined {
    const reasons = [...this.#offlineReasons, ...(this.#diskState === 'failed-over' ? [stalledReason] : [])];
    return reasons.length === 0 ? undefined : { error: 'storage-failed', message: reasons.join('; ') };
  }

  setDiskState(state: DiskState): void {
    this.#diskState = state;
    this.#log[this.isStalled ? 'error' : 'info'](diskStateTexts[state]);
    this.#onChange();
  }

  /**
   * Takes the drive offline after an I/O error. `shard` is undefined if the periodic test write (disk-stall.ts) found the error.
   * That write keeps failing, so its error is recorded only if it is the first.
   */
  onOffline(shard: number | undefined, reason: string): void {
    if (shard === undefined && this.#offlineReasons.length > 0) return;
    this.#log.fatal({ shard, reason }, 'log directory failed and is now offline; writes are rejected, reads continue');
    this.#offlineReasons.push(shard === undefined ? reason : `shard ${shard}: ${reason}`);
    this.#onChange();
  }

  setFullDisk(rejection: Failure | undefined): void {
    this.#fullDisk = rejection;
    if (rejection === undefined) this.#log.info('disk space is available again; accepting produce requests');
    else this.#log.warn({ reason: rejection.message }, 'rejecting produce requests');
    this.#onChange();
  }
}

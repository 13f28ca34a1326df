import { type ClockStatus, clockProblems } from '@millrace/protocol/admin/cluster-status';
import type { DiskUsage } from '@millrace/protocol/admin/node-usage';
import type { Failure } from '@millrace/protocol/errors';
import type { Logger } from 'pino';
import { isLevelEnabled, type LogLevel } from '../../model/config/log-level.js';
import type { NodeHealth, ThreadUsage } from '../threads/messages.js';
import type { DiskState } from './disk-stall.js';
import type { DiskHeadroom } from './disk-watch.js';
import type { GroupLagReport, GroupLags } from './group-lags.js';

export interface HealthMonitorPorts {
  readonly log: Logger;
  readonly threadsCount: number;
  readonly groupLags: GroupLags;
  /** Sends the node's health to every data thread. Called whenever it changes. */
  readonly broadcast: (health: NodeHealth) => void;
}

const stalledReason = 'the disk or a data thread has not responded within disk.stall.timeout.ms';
const diskStateTexts: Readonly<Record<DiskState, string>> = {
  stalled: `${stalledReason}; this node keeps its partitions, because the disks of most voters are slow too`,
  'failed-over': `${stalledReason}; handing this node's partitions to other nodes, and disconnecting its clients`,
  recovering: "the disk responds again; this node's replicas will catch up if it keeps doing so",
  working: 'the disk works again',
};
const isolatedReason = "this node cannot reach a majority of the cluster's voters";
/** Clocks are unconfirmed for a moment at every start, and seem to differ for a moment when all of them are corrected. */
const clockGraceMs = 3_000;

/** Tracks the node's health: why writes are rejected, thread and disk usage, and the log level. Runs on the cluster thread. */
export class HealthMonitor {
  readonly #ports: HealthMonitorPorts;
  #logLevel: LogLevel;
  readonly #offlineReasons: string[] = [];
  #fullDisk: Failure | undefined;
  #diskState: DiskState = 'working';
  #isDraining = false;
  #isIsolated = false;
  #isStarting = false;
  #waitingFor: string | undefined;
  #onSettled: (() => void) | undefined;
  #space: DiskHeadroom = { freeSize: 0, totalSize: 0, headroomSize: 0 };
  /** The latest usage report of each thread. */
  readonly #usage = new Map<object, ThreadUsage>();
  #tls: Pick<NodeHealth, 'tls' | 'peerTls'> = {};
  #rejectedPeersCount = 0;
  #reportCount = 0;
  #clocks: ClockStatus | undefined;
  /** Which clock problems there are and since when, and those that were last logged. */
  #clockState = { key: 'true', sinceMs: 0, loggedKey: 'true' };
  #groups: GroupLagReport = { lags: [], committed: [] };

  constructor(ports: HealthMonitorPorts, logLevel: LogLevel) {
    this.#ports = ports;
    this.#logLevel = logLevel;
  }

  /** Why writes are rejected, or `undefined` if they are accepted. */
  get rejection(): Failure | undefined {
    return this.#storageFailure ?? this.#fullDisk;
  }

  get diskUsage(): DiskUsage {
    return { diskFree: this.#space.freeSize, diskSize: this.#space.totalSize, diskHeadroom: this.#space.headroomSize };
  }

  get #storageFailure(): Failure | undefined {
    const reasons = [...this.#offlineReasons, ...(this.#diskState === 'failed-over' ? [stalledReason] : [])];
    return reasons.length === 0 ? undefined : { error: 'storage-failed', message: reasons.join('; ') };
  }

  get #isDiskStalled(): boolean {
    return this.#diskState === 'stalled' || this.#diskState === 'failed-over';
  }

  setDiskState(state: DiskState): void {
    this.#diskState = state;
    this.#ports.log[this.#isDiskStalled ? 'error' : 'info'](diskStateTexts[state]);
    this.broadcast();
  }

  onOffline(shard: number, reason: string): void {
    this.#ports.log.fatal({ shard, reason }, 'log directory failed and is now offline; writes are rejected, reads continue');
    this.#offlineReasons.push(`shard ${shard}: ${reason}`);
    this.broadcast();
  }

  setFullDisk(rejection: Failure | undefined): void {
    this.#fullDisk = rejection;
    if (rejection === undefined) this.#ports.log.info('disk space is available again; accepting produce requests');
    else this.#ports.log.warn({ reason: rejection.message }, 'rejecting produce requests');
    this.broadcast();
  }

  setIsolated(isIsolated: boolean): void {
    this.#isIsolated = isIsolated;
    if (isIsolated) this.#ports.log.warn(`${isolatedReason}; leaders and topics cannot change until it can`);
    else this.#ports.log.info('this node can reach the controller again');
    this.broadcast();
  }

  setStarting(isStarting: boolean): void {
    this.#isStarting = isStarting;
    this.broadcast();
  }

  /** See `ControlPlaneEvents.onWaiting`. */
  setWaiting(reason: string | undefined): void {
    this.#waitingFor = reason;
    this.broadcast();
  }

  /** Resolves once the node's replicas are in sync, or cannot get there because the node is cut off or rejects writes. */
  whenSettled(): Promise<void> {
    if (this.#waitingFor !== undefined) this.#ports.log.info(`serving clients; ${this.#waitingFor}`);
    return new Promise((resolve) => {
      this.#onSettled = resolve;
      this.broadcast();
    });
  }

  /** A change of the skew alone is broadcast with the next thread usage. */
  setClocks(clocks: ClockStatus, nowMs: number): void {
    const { log } = this.#ports;
    const state = this.#clockState;
    const key = [clocks.isConfirmed, ...clocks.skewed.map(({ nodeId }) => nodeId)].join();
    this.#clocks = clocks;
    if (key !== state.key) {
      Object.assign(state, { key, sinceMs: nowMs });
      this.broadcast();
    }
    const isOwnWrong = clocks.skewed.some(({ nodeId }) => nodeId === clocks.nodeId);
    if (key === state.loggedKey || (!isOwnWrong && nowMs - state.sinceMs < clockGraceMs)) return;
    state.loggedKey = key;
    const problems = clockProblems(clocks);
    for (const problem of problems) log[isOwnWrong ? 'error' : 'warn'](problem);
    if (problems.length === 0) log.info("this node's clock agrees with those of the nodes that it can reach");
  }

  setTls(statuses: Pick<NodeHealth, 'tls' | 'peerTls'>): void {
    this.#tls = { ...this.#tls, ...statuses };
    this.broadcast();
  }

  /** The count is broadcast with the next thread usage, so that an unauthenticated client cannot cause messages to every thread. */
  countRejectedPeer(): void {
    this.#rejectedPeersCount += 1;
  }

  /** Stores the disk usage. It is broadcast with the next thread usage, as both may be a few seconds old. */
  setSpace(space: DiskHeadroom): void {
    this.#space = space;
  }

  /**
   * Stores a thread's usage report. All threads report at the same interval, so the total is broadcast once per round and
   * not once per report.
   */
  setUsage(thread: object, usage: ThreadUsage): void {
    this.#usage.set(thread, usage);
    this.#reportCount += 1;
    if (this.#reportCount % this.#ports.threadsCount > 0) return;
    this.#groups = this.#ports.groupLags.compute([...this.#usage.values()]);
    this.broadcast();
  }

  /** Changes the log level. The change itself is logged under the more verbose of the old and new levels. */
  setLogLevel(level: LogLevel): void {
    const { log } = this.#ports;
    const change = { from: this.#logLevel, to: level };
    const logChange = () => log.warn(change, 'log level changed');
    if (isLevelEnabled(change.from, level)) logChange();
    log.level = level;
    if (!isLevelEnabled(change.from, level)) logChange();
    this.#logLevel = level;
    this.broadcast();
  }

  drain(): void {
    this.#isDraining = true;
    this.broadcast();
  }

  broadcast(): void {
    const { rejection } = this;
    const reasons = [
      this.#waitingFor ?? (this.#isStarting ? 'the node is starting' : undefined),
      this.#storageFailure?.message,
      this.#diskState === 'stalled' ? stalledReason : undefined,
      this.#fullDisk?.message,
      this.#isIsolated ? isolatedReason : undefined,
      this.#isDraining ? 'shutting down' : undefined,
    ].filter((reason) => reason !== undefined);
    if (this.#waitingFor === undefined || reasons.length > 1) this.#onSettled?.();
    this.#ports.broadcast({
      isReady: reasons.length === 0 && rejection === undefined,
      reasons,
      usage: [...this.#usage.values()].flatMap(({ topics }) => topics),
      groups: this.#groups,
      skipped: [...this.#usage.values()].flatMap(({ skipped }) => skipped),
      ...this.diskUsage,
      logLevel: this.#logLevel,
      ...(this.#clocks && { clocks: this.#clocks }),
      ...(this.#isDiskStalled && { isDiskStalled: true }),
      ...this.#tls,
      ...(this.#rejectedPeersCount > 0 && { rejectedPeersCount: this.#rejectedPeersCount }),
      ...(rejection === undefined ? {} : { produceRejection: rejection }),
    });
  }
}

// Decides whether this node is ready and accepts writes. The cluster thread reports here whatever affects that: the states of the
// drives, startup, the loss of the controller, and shutdown. This file combines them with usage figures into one `NodeHealth`,
// and sends it to every data thread. Those serve /readyz and /metrics from it, and reject produce requests when it says so.

import { type ClockStatus, clockProblems } from '@millrace/protocol/admin/cluster-status';
import type { DiskUsage } from '@millrace/protocol/admin/node-usage';
import type { Failure } from '@millrace/protocol/errors';
import type { Logger } from 'pino';
import { isLevelEnabled, type LogLevel } from '../../model/config/log-level.js';
import type { DriveMonitor } from '../drives/drive-monitor.js';
import type { NodeHealth, ThreadUsage } from '../threads/messages.js';
import type { GroupLags } from './group-lags.js';

export interface HealthMonitorPorts {
  readonly log: Logger;
  readonly threadsCount: number;
  readonly groupLags: Pick<GroupLags, 'update'>;
  readonly drives: Pick<DriveMonitor, 'healths' | 'statuses'>;
  /** Sends the node's health to every data thread. Called whenever it changes. */
  readonly broadcast: (health: NodeHealth) => void;
}

const isolatedReason = "this node cannot reach a majority of the cluster's voters";
/** Clocks are unconfirmed for a moment at every start, and seem to differ for a moment when all of them are corrected. */
const clockGraceMs = 3_000;

/** Tracks the node's health: why writes are rejected, thread and disk usage, and the log level. Runs on the cluster thread. */
export class HealthMonitor {
  readonly #ports: HealthMonitorPorts;
  #logLevel: LogLevel;
  #isDraining = false;
  #isIsolated = false;
  #isStarting = false;
  #waitingFor: string | undefined;
  #onSettled: (() => void) | undefined;
  /** The latest usage report of each thread. */
  readonly #usage = new Map<object, ThreadUsage>();
  #tls: Pick<NodeHealth, 'tls' | 'peerTls'> = {};
  #rejectedPeersCount = 0;
  #reportCount = 0;
  #clocks: ClockStatus | undefined;
  /**
   * `key` sums up the clock problems: whether the time is confirmed, followed by the IDs of the nodes with wrong clocks. So
   * 'true' means no problem. `sinceMs` is when it last changed, and `loggedKey` is the last one that was logged.
   */
  #clockState = { key: 'true', sinceMs: 0, loggedKey: 'true' };

  constructor(ports: HealthMonitorPorts, logLevel: LogLevel) {
    this.#ports = ports;
    this.#logLevel = logLevel;
  }

  /** Why writes are rejected, or `undefined` if at least one drive accepts them. */
  get rejection(): Failure | undefined {
    const rejections = this.#ports.drives.healths.map(({ rejection }) => rejection);
    return rejections.includes(undefined) ? undefined : rejections[0];
  }

  get logLevel(): LogLevel {
    return this.#logLevel;
  }

  /** The totals of the drives that are in service, or of all if none is. */
  get diskUsage(): DiskUsage {
    const { healths } = this.#ports.drives;
    const inService = healths.filter(({ isOutOfService }) => !isOutOfService);
    const total = (size: 'freeSize' | 'totalSize' | 'headroomSize') =>
      (inService.length > 0 ? inService : healths).reduce((sum, { space }) => sum + space[size], 0);
    return { diskFree: total('freeSize'), diskSize: total('totalSize'), diskHeadroom: total('headroomSize') };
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

  /**
   * The count is broadcast with the next thread usage, so that an unauthenticated client cannot cause messages to every thread.
   */
  countRejectedPeer(): void {
    this.#rejectedPeersCount += 1;
  }

  /**
   * Stores a thread's usage report. All threads report at the same interval, so the total is broadcast once per round and
   * not once per report.
   */
  setUsage(thread: object, usage: ThreadUsage): void {
    this.#usage.set(thread, usage);
    this.#reportCount += 1;
    if (this.#reportCount % this.#ports.threadsCount > 0) return;
    void this.#ports.groupLags.update([...this.#usage.values()].map(({ commits }) => commits));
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
    const { healths, statuses: drives } = this.#ports.drives;
    const reasons = [
      this.#waitingFor ?? (this.#isStarting ? 'the node is starting' : undefined),
      // A node is ready for as long as one of its drives works.
      ...(healths.every(({ isWritable }) => !isWritable) ? healths.flatMap(({ problems }) => problems) : []),
      this.#isIsolated ? isolatedReason : undefined,
      this.#isDraining ? 'shutting down' : undefined,
    ].filter((reason) => reason !== undefined);
    if (this.#waitingFor === undefined || reasons.length > 1) this.#onSettled?.();
    this.#ports.broadcast({
      isReady: reasons.length === 0 && rejection === undefined,
      reasons,
      isStarting: this.#isStarting,
      usage: [...this.#usage.values()].flatMap(({ topics }) => topics),
      skipped: [...this.#usage.values()].flatMap(({ skipped }) => skipped),
      ...this.diskUsage,
      drives,
      logLevel: this.#logLevel,
      ...(this.#clocks && { clocks: this.#clocks }),
      ...(healths.some(({ isStalled }) => isStalled) && { isDiskStalled: true }),
      ...this.#tls,
      ...(this.#rejectedPeersCount > 0 && { rejectedPeersCount: this.#rejectedPeersCount }),
      ...(rejection === undefined ? {} : { produceRejection: rejection }),
    });
  }
}

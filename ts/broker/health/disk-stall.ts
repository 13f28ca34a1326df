// What a node of a cluster does when its disk hangs without an error (decision 0133).
//
//   working ──a probe takes disk.stall.timeout.ms──► stalled ──most voters' disks work──► failed-over
//      ▲  ◄──────────────the probe ends────────────────┘                                   │     ▲ another stall
//      └──────────────six probes end in time────────── recovering ◄──────the probe ends────┘─────┘
//
// A disk that stalls again and again, each time for less than the timeout, counts as stalled too: it would slow down every
// partition that has a replica on it.
//
// While the disks of most voters stall too, no leader could change, and a report would only move leaderships once they are back.
// The node then stays ready, or a load balancer would remove all nodes, until one probe has taken three timeouts: the disk is
// hung.

import { constants, open } from 'node:fs/promises';
import { join } from 'node:path';
import type { Clock } from '@millrace/common/clock';

/** In `failed-over` the node rejects writes. In `recovering` it accepts them again, but its replicas stay out of service. */
export type DiskState = 'working' | 'stalled' | 'hung' | 'failed-over' | 'recovering';

export interface DiskStallPorts {
  readonly clock: Pick<Clock, 'after' | 'monotonicMs'>;
  /** Resolves once the disk has finished or failed one synced write. */
  probe(): Promise<void>;
  /** Whether a thread or a journal has stalled, which the probe does not show. */
  hasStalledShard(): boolean;
  /** One function for each data thread, which resolves once that thread has run. */
  readonly threadPings: readonly (() => Promise<unknown>)[];
  /** Asks the voters whether their disks are slow, and returns whether a majority said no the last time. */
  pollVoters(): boolean;
  /** Gives up the leadership of the quorum. Returns whether the metadata shows this node's replicas as failed. */
  resign(): boolean;
  /** Closes the connections that wait to be accepted and, if asked to, all others. */
  disconnectClients(includesAccepted: boolean): void;
  onChange(state: DiskState): void;
}

/**
 * A poll runs ten times per `disk.stall.timeout.ms`, and checks whether the *probe*, one synced write, has finished. Time is
 * counted in polls, so that a process that was paused does not blame its disk.
 */
const stalledPolls = 10;
const hungPolls = 3 * stalledPolls;
const slowPolls = 5;
/**
 * Detects repeated short stalls. Of the last `count` polls, this many must have found the probe still waiting for the disk to
 * count as stalled or slow. A single stall that is shorter than the timeout accounts for at most 9.
 */
const recentPolls = { count: 30, stalled: 21, slow: 12 };
/**
 * The node fails over only once the voters have reported working disks in more than this many polls in a row. Disks that have
 * stalled together do not come back in the same instant, and the last of them should not lose its partitions for that.
 */
const quorumPollsMin = 2;
/** A disk that works for a moment between two stalls must not get its replicas back in sync, where they would delay producers. */
const recoveredProbes = 6;
/** After a failover, a data thread that has not answered a ping for this many polls gets all clients disconnected again. */
const blockedPolls = 2;
/** Shorter than the 50 ms for which a Kafka client waits before it reconnects. */
const disconnectIntervalMs = 20;

/** Counts the polls for which an operation has been running, and starts it again once it has ended. */
class RepeatedOperation {
  waitedPolls = 0;
  readonly #run: () => Promise<unknown>;
  #isRunning = false;

  constructor(run: () => Promise<unknown>) {
    this.#run = run;
  }

  poll(): void {
    this.waitedPolls = this.#isRunning ? this.waitedPolls + 1 : 0;
    if (this.#isRunning) return;
    this.#isRunning = true;
    void this.#run().then(() => {
      this.#isRunning = false;
    });
  }
}

/** Runs on the cluster thread until `stop`. */
export class DiskStall {
  readonly #ports: DiskStallPorts;
  readonly #intervalMs: number;
  readonly #probe: RepeatedOperation;
  readonly #threads: readonly RepeatedOperation[];
  /** For each recent poll, whether the probe was waiting. */
  #recentWaits: readonly boolean[] = [];
  #state: DiskState = 'working';
  #quorumPolls = 0;
  #goodProbes = 0;
  #hasDisconnected = false;
  #cancel: (() => void) | undefined;
  #cancelDisconnect: (() => void) | undefined;

  constructor(timeoutMs: number, ports: DiskStallPorts) {
    this.#ports = ports;
    this.#intervalMs = timeoutMs / stalledPolls;
    this.#probe = new RepeatedOperation(ports.probe);
    this.#threads = ports.threadPings.map((ping) => new RepeatedOperation(ping));
  }

  /** Whether the disk is at least halfway to a stall. */
  get isSlow(): boolean {
    return this.#probe.waitedPolls >= slowPolls || this.#recentWaitsCount >= recentPolls.slow || this.#ports.hasStalledShard();
  }

  get #recentWaitsCount(): number {
    return this.#recentWaits.filter((hasWaited) => hasWaited).length;
  }

  start(): void {
    this.#cancelDisconnect?.();
    this.#probe.poll();
    // A stall that reaches the timeout clears the history, so that the disk is not still reported as stalled after it has ended.
    const { waitedPolls } = this.#probe;
    this.#recentWaits = waitedPolls >= stalledPolls ? [] : [...this.#recentWaits, waitedPolls > 0].slice(-recentPolls.count);
    this.#quorumPolls = this.isSlow && this.#ports.pollVoters() ? this.#quorumPolls + 1 : 0;
    const state = this.#nextState();
    if (state !== this.#state) {
      this.#state = state;
      this.#goodProbes = 0;
      this.#hasDisconnected = false;
      this.#ports.onChange(state);
    }
    if (state === 'recovering' && this.#probe.waitedPolls === 0) this.#goodProbes += 1;
    if (state === 'failed-over') this.#releaseClients();
    const areClientsWaiting = state === 'failed-over' && !this.#hasDisconnected;
    this.#cancel = this.#ports.clock.after(this.#intervalMs / (areClientsWaiting ? 5 : 1), () => this.start());
  }

  stop(): void {
    this.#cancel?.();
    this.#cancelDisconnect?.();
  }

  #nextState(): DiskState {
    const hasFailedOver = this.#state === 'failed-over' || this.#state === 'recovering';
    const isChronic = this.#recentWaitsCount >= recentPolls.stalled;
    const isHung = this.#probe.waitedPolls >= hungPolls || this.#ports.hasStalledShard();
    if (this.#probe.waitedPolls >= stalledPolls || isChronic || isHung)
      return hasFailedOver || this.#quorumPolls > quorumPollsMin ? 'failed-over' : isHung ? 'hung' : 'stalled';
    return hasFailedOver && this.#goodProbes < recoveredProbes ? 'recovering' : 'working';
  }

  /**
   * A request that waits for the disk holds up all later ones on its connection, and a client would wait 30 s or more for it.
   * The connections are closed only once the new leaders are known, so that no client sends its requests here again. The
   * kernel also keeps giving new connections to a thread that is blocked.
   */
  #releaseClients(): void {
    for (const thread of this.#threads) thread.poll();
    if (!this.#ports.resign()) return;
    const closesAll = !this.#hasDisconnected || this.#threads.some(({ waitedPolls }) => waitedPolls === blockedPolls);
    this.#hasDisconnected = true;
    if (closesAll || this.#threads.some(({ waitedPolls }) => waitedPolls > 0)) this.#disconnect(closesAll);
  }

  /**
   * Repeats until the next poll if every thread is blocked. Kafka's Java consumer asks no other node for metadata while it is
   * connecting to one, so it would not find the new leader if each attempt here lasted until a poll.
   */
  #disconnect(includesAccepted: boolean): void {
    const { clock } = this.#ports;
    const startMs = clock.monotonicMs();
    this.#ports.disconnectClients(includesAccepted);
    if (this.#threads.some(({ waitedPolls }) => waitedPolls === 0)) return;
    // The cost grows with the number of open files, so the repeats are limited to a tenth of this thread's time.
    const delayMs = Math.max(disconnectIntervalMs, 10 * (clock.monotonicMs() - startMs));
    this.#cancelDisconnect = clock.after(delayMs, () => this.#disconnect(false));
  }
}

const probeBlock = new Uint8Array(4096);

/** Overwrites and syncs the one block of DATA/probe, on another thread. Returns an error that shows the disk to have failed. */
export async function probeDisk(data: string): Promise<string | undefined> {
  try {
    const file = await open(join(data, 'probe'), constants.O_WRONLY | constants.O_CREAT, 0o600);
    await file
      .write(probeBlock)
      .then(() => file.datasync())
      .finally(() => file.close());
    return undefined;
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException;
    return code === 'EIO' || code === 'EROFS' || code === 'ENOENT' ? message : undefined;
  }
}

// Finds the cluster's time, so that one wrong clock neither deletes data nor stamps it wrongly
// (docs/internals/cluster.md#time). Say three nodes read 12:00:00, 12:00:01 and 20:00:00. The first two keep their clocks, and
// the third uses 12:00:01.
//
// Each second, a node asks two others for their system clocks, round-robin. It also asks those that last disagreed with its
// own. The cluster's time is the first of these that exists:
//
//   1. The median, if more than half of all nodes, and at least two, are within the tolerated skew of it. A node that is itself
//      that close uses its own clock.
//   2. The time that this node found earlier, advanced by the monotonic clock.
//   3. The time that another node found earlier.
//
// Otherwise the time is not confirmed: the node stamps with its own clock and expires nothing. A cluster of one node has no
// clock to compare with, and trusts its own. All times here are offsets from the monotonic clock, so a jump of a system clock
// changes none of them.

import type { Clock } from '@millrace/common/clock';
import type { ClockStatus } from '@millrace/protocol/admin/cluster-status';
import { anything, integer, object, optional } from '../../rpc/schema.js';
import type { ControlLink } from '../quorum/link.js';
import { SteadyTime } from './steady-time.js';

/** The node's time, for all its threads. Add the monotonic time to an offset to get a wall-clock time. */
export interface NodeTime {
  /** The offset for ordinary use. If the cluster's time jumps, it follows only once the jump has lasted a minute. */
  readonly offsetMs: number;
  /** The monotonic time until which `offsetMs` may be used for expiry. Negative infinity if it is not confirmed. */
  readonly confirmedUntilMs: number;
  /** The time that a majority of the nodes agree on, which can jump. NaN if the node has only its system clock. */
  readonly latestOffsetMs: number;
  readonly skewMaxMs: number;
}

export interface ClusterTimeOptions {
  /** 0 turns the comparison off. */
  readonly skewMaxMs: number;
  systemMs(): number;
  onTime(time: NodeTime, status: ClockStatus): void;
}

export const timeCall = { name: 'time', request: anything, response: object({ systemMs: integer, agreedMs: optional(integer) }) };

export type TimePeer = Pick<ControlLink, 'request'> & { readonly peer: { readonly nodeId: number } };

export interface ClusterTimePorts {
  readonly nodeId: number;
  readonly clock: Pick<Clock, 'monotonicMs' | 'after'>;
  links(): readonly TimePeer[];
  /** The registered nodes, including those that are down. */
  nodesCount(): number;
  /** Whether the cluster is known to have no other node. */
  isAlone(): boolean;
}

interface Reading {
  readonly offsetMs: number;
  /** The cluster's time, if that node knows it. */
  readonly agreedOffsetMs: number | undefined;
}

const intervalMs = 1_000;
const routineQuestionsCount = 2;
/** A longer gap between two reviews may be a jump of the monotonic clock, as after some migrations of a virtual machine. */
const confirmedForMs = 10_000;

export class ClusterTime {
  readonly #options: ClusterTimeOptions;
  readonly #ports: ClusterTimePorts;
  readonly #readings = new Map<TimePeer, Reading>();
  readonly #asking = new WeakSet<TimePeer>();
  #questionsCount = 0;
  #steady: SteadyTime;
  /** The cluster's time when it was last found. */
  #agreedOffsetMs: number | undefined;
  #agreedUntilMs = Number.NEGATIVE_INFINITY;
  #cancelTick: (() => void) | undefined;

  constructor(options: ClusterTimeOptions, ports: ClusterTimePorts) {
    this.#options = options;
    this.#ports = ports;
    this.#steady = this.#newSteadyTime();
  }

  start(): void {
    this.#cancelTick = this.#ports.clock.after(intervalMs, () => this.start());
    this.review();
    const ownMs = this.#options.systemMs() - this.#ports.clock.monotonicMs();
    const links = this.#ports.links();
    for (let count = 0; count < Math.min(routineQuestionsCount, links.length); count++)
      this.#ask(links[this.#questionsCount++ % links.length] as TimePeer);
    for (const link of links) {
      const offsetMs = this.#readings.get(link)?.offsetMs ?? Number.POSITIVE_INFINITY;
      if (Math.abs(offsetMs - ownMs) > this.#options.skewMaxMs) this.#ask(link);
    }
  }

  stop(): void {
    this.#cancelTick?.();
  }

  /** Asks over new links at once, so that a starting node usually knows the time before it has registered. */
  onLinksChanged(): void {
    for (const link of this.#ports.links()) if (!this.#readings.has(link)) this.#ask(link);
  }

  /** The response to another node's request. */
  tell(): { readonly systemMs: number; readonly agreedMs?: number } {
    const nowMs = this.#ports.clock.monotonicMs();
    return { systemMs: this.#options.systemMs(), ...(nowMs < this.#agreedUntilMs && { agreedMs: this.#steady.at(nowMs) }) };
  }

  review(): void {
    const { skewMaxMs, systemMs, onTime } = this.#options;
    const { nodeId, clock, links, isAlone } = this.#ports;
    const nowMs = clock.monotonicMs();
    const ownMs = systemMs() - nowMs;
    const open = new Set(links());
    const hasGap = Number.isFinite(this.#agreedUntilMs) && nowMs >= this.#agreedUntilMs;
    for (const link of this.#readings.keys()) if (hasGap || !open.has(link)) this.#readings.delete(link);
    const others = new Map([...this.#readings].map(([link, reading]) => [link.peer.nodeId, reading]));
    const trustsOwn = skewMaxMs === 0 || isAlone();
    this.#agree(trustsOwn ? undefined : this.#find(ownMs, [...others.values()], nowMs), nowMs);
    if (trustsOwn) this.#agreedOffsetMs = undefined;

    const isConfirmed = trustsOwn || nowMs < this.#agreedUntilMs;
    const offsetMs = this.#steady.offsetAt(nowMs);
    const skewOf = (someMs: number) => Math.round(someMs - (this.#agreedOffsetMs ?? ownMs));
    const skews = [...others].map(([nodeId, reading]) => ({ nodeId, skewMs: skewOf(reading.offsetMs) }));
    const skewed = [{ nodeId, skewMs: skewOf(ownMs) }, ...skews]
      .filter(({ skewMs }) => !trustsOwn && Math.abs(skewMs) > skewMaxMs)
      .sort((a, b) => a.nodeId - b.nodeId);
    const confirmedUntilMs = isConfirmed ? nowMs + confirmedForMs : Number.NEGATIVE_INFINITY;
    onTime(
      { offsetMs, confirmedUntilMs, latestOffsetMs: this.#agreedOffsetMs ?? Number.NaN, skewMaxMs },
      { nodeId, isConfirmed, skewMs: skewOf(ownMs), skewed },
    );
  }

  /** The three rules in this file's header. */
  #find(ownMs: number, readings: readonly Reading[], nowMs: number): number | undefined {
    const offsets = [ownMs, ...readings.map(({ offsetMs }) => offsetMs)].sort((a, b) => a - b);
    const medianMs = offsets[offsets.length >> 1] ?? ownMs;
    const agrees = (offsetMs: number) => Math.abs(offsetMs - medianMs) <= this.#options.skewMaxMs;
    const clocksCount = Math.max(2, offsets.length, this.#ports.nodesCount());
    if (offsets.filter(agrees).length > clocksCount / 2) return agrees(ownMs) ? ownMs : medianMs;
    if (nowMs < this.#agreedUntilMs) return this.#agreedOffsetMs;
    return readings.find(({ agreedOffsetMs }) => agreedOffsetMs !== undefined)?.agreedOffsetMs;
  }

  /** The first agreement takes effect at once. Later changes must last, because all clocks may follow one faulty time server. */
  #agree(offsetMs: number | undefined, nowMs: number): void {
    const isFirst = offsetMs !== undefined && nowMs >= this.#agreedUntilMs;
    this.#agreedUntilMs = offsetMs === undefined ? Number.NEGATIVE_INFINITY : nowMs + confirmedForMs;
    this.#agreedOffsetMs = offsetMs ?? this.#agreedOffsetMs;
    if (isFirst) this.#steady = this.#newSteadyTime();
  }

  #newSteadyTime(): SteadyTime {
    const { clock } = this.#ports;
    return new SteadyTime(clock.monotonicMs(), () =>
      this.#agreedOffsetMs === undefined ? this.#options.systemMs() : clock.monotonicMs() + this.#agreedOffsetMs,
    );
  }

  #ask(link: TimePeer): void {
    if (this.#asking.has(link)) return;
    const { clock } = this.#ports;
    const askedMs = clock.monotonicMs();
    const isSent = link.request(timeCall, {}, (body) => {
      this.#asking.delete(link);
      const roundTripMs = clock.monotonicMs() - askedMs;
      // The other node read its clock at some moment of the round trip, so a slow response says too little.
      if (body === undefined || roundTripMs > Math.min(this.#options.skewMaxMs, confirmedForMs / 2)) return;
      const offsetOf = (ms: number) => ms - askedMs - roundTripMs / 2;
      const agreedOffsetMs = body.agreedMs === undefined ? undefined : offsetOf(body.agreedMs);
      const isFirst = !this.#readings.has(link);
      this.#readings.set(link, { offsetMs: offsetOf(body.systemMs), agreedOffsetMs });
      if (isFirst) this.review();
    });
    if (isSent) this.#asking.add(link);
  }
}

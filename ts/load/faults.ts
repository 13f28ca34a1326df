// What went wrong in the cluster during a run: the outages that the producers saw, and the events that may explain them.

import { sleep, unlessAborted } from '@millrace/common/async';
import { systemClock } from '@millrace/common/clock';
import { count, number, object, oneOf, optional, type TypeOf, text } from '../rpc/schema.js';
import type { Topology } from './driver.js';
import { counted } from './workload.js';

/**
 * A time in which at least one partition had records in flight and acknowledged none. Seconds count from the start of the run.
 */
export const outageSchema = object({ fromSecond: number, seconds: number });
export type Outage = TypeOf<typeof outageSchema>;

/** A shorter wait shows only in the latencies. */
export const outageSecondsMin = 1;
/** The most outages, and the most events, in a result. */
const listedMax = 200;

/** Joins the outages that overlap, and returns the longest ones, longest first. */
export function mergeOutages(outages: readonly Outage[]): Outage[] {
  const merged: { fromSecond: number; seconds: number }[] = [];
  for (const { fromSecond, seconds } of outages.toSorted((one, other) => one.fromSecond - other.fromSecond)) {
    const last = merged.at(-1);
    if (last === undefined || fromSecond >= last.fromSecond + last.seconds) merged.push({ fromSecond, seconds });
    else last.seconds = Math.max(last.seconds, fromSecond + seconds - last.fromSecond);
  }
  return merged.sort((one, other) => other.seconds - one.seconds).slice(0, listedMax);
}

/** The outages of which at least half, and a second, lies outside the times in `busy`. Those do not overlap. */
export function outagesBeyond(outages: readonly Outage[], busy: readonly Outage[]): Outage[] {
  const endOf = ({ fromSecond, seconds }: Outage) => fromSecond + seconds;
  const overlap = (one: Outage, other: Outage) =>
    Math.max(0, Math.min(endOf(one), endOf(other)) - Math.max(one.fromSecond, other.fromSecond));
  return outages.filter(
    (outage) =>
      busy.reduce((left, span) => left - overlap(outage, span), outage.seconds) >= Math.max(outageSecondsMin, outage.seconds / 2),
  );
}

export const eventSchema = object({
  second: number,
  kind: oneOf('node-down', 'node-up', 'failover', 'leader-change', 'unreachable', 'reachable'),
  nodeId: optional(count),
  text,
});
export type ClusterEvent = TypeOf<typeof eventSchema>;

/** Derives events from successive views of the cluster's metadata. */
export class EventLog {
  readonly events: ClusterEvent[] = [];
  #nodeIds: readonly number[] | undefined;
  /** The latest leader of each partition, also while it has none. */
  readonly #leaders = new Map<string, number>();
  #isReachable = true;

  /** `topology` is undefined if the cluster did not respond. */
  add(second: number, topology: Topology | undefined): void {
    const report = (kind: ClusterEvent['kind'], text: string, nodeId?: number) =>
      this.events.length < listedMax && this.events.push({ second, kind, nodeId, text });
    const before = this.#nodeIds ?? topology?.nodeIds;
    // A single node has no other node to report its death.
    const nodeIds = topology?.nodeIds ?? (before !== undefined && before.length <= 1 ? [] : undefined);
    if (this.#isReachable && nodeIds === undefined) report('unreachable', 'metadata requests get no response');
    if (!this.#isReachable && nodeIds !== undefined) report('reachable', 'metadata requests get responses again');
    this.#isReachable = nodeIds !== undefined;
    if (nodeIds === undefined) return;
    this.#nodeIds = nodeIds;
    for (const id of before ?? []) if (!nodeIds.includes(id)) report('node-down', `node ${id} is down`, id);
    for (const id of nodeIds) if (!before?.includes(id)) report('node-up', `node ${id} is up`, id);

    const movedCounts = new Map<number, number>();
    for (const [partition, leader] of topology?.leaders ?? []) {
      const previous = this.#leaders.get(partition) ?? leader;
      if (previous !== leader) movedCounts.set(previous, (movedCounts.get(previous) ?? 0) + 1);
      this.#leaders.set(partition, leader);
    }
    for (const [id, movedCount] of movedCounts) {
      const partitions = counted(movedCount, 'partition');
      if (nodeIds.includes(id) && before?.includes(id))
        report('leader-change', `the leadership of ${partitions} moved from node ${id}`, id);
      else report('failover', `${partitions} failed over from node ${id}`, id);
    }
  }
}

const intervalsMs = { min: 500, max: 5_000 };
/**
 * The interval is this multiple of the fastest response, so that describing a large cluster does not become a load of its own.
 */
const intervalFactor = 20;
const responseMsMax = 3_000;

/** Polls the metadata from now until `ended` aborts. */
export async function watchEvents(describe: () => Promise<Topology>, ended: AbortSignal): Promise<ClusterEvent[]> {
  const log = new EventLog();
  const startMs = systemClock.monotonicMs();
  const nowMs = () => systemClock.monotonicMs() - startMs;
  for (let intervalMs = intervalsMs.max; !ended.aborted; ) {
    const askedMs = nowMs();
    const cancel = systemClock.after(responseMsMax, () => log.add(askedMs / 1000, undefined));
    const topology = await unlessAborted(describe(), ended).catch(() => undefined);
    cancel();
    if (!ended.aborted) log.add((topology === undefined ? askedMs : nowMs()) / 1000, topology);
    // The first request competes with the start of the load, so the second follows soon in any case.
    intervalMs = Math.max(intervalsMs.min, Math.min(intervalMs, (nowMs() - askedMs) * intervalFactor));
    await sleep(systemClock, Math.min(intervalMs, intervalsMs.min + askedMs), ended);
  }
  return log.events;
}

// What went wrong in the cluster during a run: the stalls that the producers saw, and the events that may explain them.
//
// An overloaded cluster and a failed one both make producers wait, and both leave metadata requests without a response. So
// silence proves nothing. A node is down only if it refuses connections, and a stall is an outage only if a node failed.

import { sleep, unlessAborted } from '@millrace/common/async';
import { systemClock } from '@millrace/common/clock';
import { count, number, object, oneOf, optional, type TypeOf, text } from '../rpc/schema.js';
import type { Topology } from './driver.js';
import { counted } from './workload.js';

/**
 * A time in which one producer had records in flight to a partition, and got no acknowledgement from it. Seconds count from the
 * start of the run.
 */
export const stallSchema = object({ fromSecond: number, seconds: number });
export type Stall = TypeOf<typeof stallSchema>;

/** A shorter wait shows only in the latencies. */
export const stallSecondsMin = 1;
/** The most stalls, and the most events, in a result. */
const listedMax = 200;

const endOf = ({ fromSecond, seconds }: Stall) => fromSecond + seconds;
const overlap = (one: Stall, other: Stall) =>
  Math.max(0, Math.min(endOf(one), endOf(other)) - Math.max(one.fromSecond, other.fromSecond));

/**
 * Returns the longest stalls that do not overlap, longest first. They are not joined: under overload some partition is always
 * waiting, so their union would span the whole run although no record waited that long.
 */
export function longestStalls(stalls: readonly Stall[]): Stall[] {
  const kept: Stall[] = [];
  for (const stall of stalls.toSorted((one, other) => other.seconds - one.seconds))
    if (kept.length < listedMax && kept.every((longer) => overlap(stall, longer) === 0)) kept.push(stall);
  return kept;
}

/**
 * Keeps the stalls that last at least a second, and at least half of their time, outside the periods in `busy`. Those periods
 * must not overlap each other.
 */
export function stallsBeyond(stalls: readonly Stall[], busy: readonly Stall[]): Stall[] {
  return stalls.filter(
    (stall) =>
      busy.reduce((left, span) => left - overlap(stall, span), stall.seconds) >= Math.max(stallSecondsMin, stall.seconds / 2),
  );
}

export const eventSchema = object({
  second: number,
  kind: oneOf('node-down', 'node-fenced', 'node-up', 'failover', 'leader-change', 'unreachable', 'reachable'),
  nodeId: optional(count),
  text,
});
export type ClusterEvent = TypeOf<typeof eventSchema>;

const intervalsMs = { min: 500, max: 5_000 };
/**
 * The interval is this multiple of the fastest response, so that describing a large cluster does not become a load of its own.
 */
const intervalFactor = 20;
const responseMsMax = 3_000;

const failureKinds: readonly ClusterEvent['kind'][] = ['node-down', 'node-fenced', 'node-up', 'failover'];

/** Whether a node failed or recovered during the stall. Polling can see that up to one interval late. */
export function isOutage(stall: Stall, events: readonly ClusterEvent[]): boolean {
  const [first, last] = [stall.fromSecond - stallSecondsMin, endOf(stall) + intervalsMs.max / 1000];
  return events.some(({ kind, second }) => failureKinds.includes(kind) && second >= first && second <= last);
}

const stateTexts = {
  up: 'is up',
  down: 'is down: it refuses connections',
  fenced: 'was fenced by the cluster: it may have stopped, or be cut off or overloaded',
};

/** Derives events from successive views of the cluster's metadata. */
export class EventLog {
  readonly events: ClusterEvent[] = [];
  #states = new Map<number, keyof typeof stateTexts>();
  /** The latest leader of each partition, also while it has none. */
  readonly #leaders = new Map<string, number>();
  #isReachable = true;

  /** `topology` is undefined if the cluster did not respond. `refusingIds` are the nodes that refuse connections. */
  add(second: number, topology: Topology | undefined, refusingIds: readonly number[]): void {
    const report = (kind: ClusterEvent['kind'], text: string, nodeId?: number) =>
      this.events.length < listedMax && this.events.push({ second, kind, nodeId, text });
    const isReachable = topology !== undefined;
    if (this.#isReachable && !isReachable) report('unreachable', 'metadata requests fail or are slow');
    if (!this.#isReachable && isReachable) report('reachable', 'metadata requests get responses again');
    this.#isReachable = isReachable;

    const before = this.#states;
    const states = new Map(before);
    if (isReachable) for (const [id, state] of before) if (state === 'up') states.set(id, 'fenced');
    for (const id of topology?.nodeIds ?? []) states.set(id, 'up');
    for (const id of refusingIds) states.set(id, 'down');
    this.#states = states;
    for (const [id, state] of states)
      if (state !== (before.size === 0 ? 'up' : before.get(id))) report(`node-${state}`, `node ${id} ${stateTexts[state]}`, id);

    const movedCounts = new Map<number, number>();
    for (const [partition, leader] of topology?.leaders ?? []) {
      const previous = this.#leaders.get(partition) ?? leader;
      if (previous !== leader) movedCounts.set(previous, (movedCounts.get(previous) ?? 0) + 1);
      this.#leaders.set(partition, leader);
    }
    for (const [id, movedCount] of movedCounts) {
      const partitions = counted(movedCount, 'partition');
      if (states.get(id) === 'up' && before.get(id) === 'up')
        report('leader-change', `the leadership of ${partitions} moved from node ${id}`, id);
      else report('failover', `${partitions} failed over from node ${id}`, id);
    }
  }
}

/** Polls the metadata from now until `ended` aborts. */
export async function watchEvents(
  describe: () => Promise<Topology>,
  refusingIds: () => readonly number[],
  ended: AbortSignal,
): Promise<ClusterEvent[]> {
  const log = new EventLog();
  const startMs = systemClock.monotonicMs();
  const nowMs = () => systemClock.monotonicMs() - startMs;
  for (let intervalMs = intervalsMs.max; !ended.aborted;) {
    const askedMs = nowMs();
    const cancel = systemClock.after(responseMsMax, () => log.add(askedMs / 1000, undefined, refusingIds()));
    const topology = await unlessAborted(describe(), ended).catch(() => undefined);
    cancel();
    if (!ended.aborted) log.add((topology === undefined ? askedMs : nowMs()) / 1000, topology, refusingIds());
    // The first request competes with the start of the load, and may be slow. So the wait below is also limited by the time since
    // the start, which makes the second request follow soon.
    intervalMs = Math.max(intervalsMs.min, Math.min(intervalMs, (nowMs() - askedMs) * intervalFactor));
    await sleep(systemClock, Math.min(intervalMs, intervalsMs.min + askedMs), ended);
  }
  return log.events;
}

import { freemem, totalmem } from 'node:os';
import { getHeapStatistics } from 'node:v8';
import type { Clock } from '@millrace/common/clock';
import { type Gauge, type MetricsBuffer, MetricsWriter } from '@millrace/common/metrics/buffer';
import { gauge } from '@millrace/common/metrics/definitions';
import { type BusyTime, coresAllowed, coresTime, quotaTime } from '../../native/cores.js';
import { type CardTraffic, trafficOfCards } from '../../native/network.js';
import { availableResources } from '../../native/resources.js';

/** Machine-wide utilization, including other processes. */
export const machineMetrics = {
  coresBusy: gauge(
    'machine_cores_busy_ratio',
    'Utilization of the cores available to the node over the last few seconds, by any process. If the container CPU quota was exhausted for a larger share of that time, that share is reported instead.',
  ),
  networkBusy: gauge(
    'machine_network_busy_ratio',
    'Utilization of the busiest network interface over the last few seconds. Only interfaces whose speed the kernel reports are considered.',
  ),
} as const;

const intervalMs = 5000;
/** A cgroup's limit can change, but finding it means looking for dozens of files. */
const limitIntervalMs = 60_000;

/** Cumulative counters since the machine booted. */
export interface MachineTotals {
  readonly atMs: number;
  readonly cores: BusyTime;
  readonly quota: BusyTime;
  readonly cards: readonly CardTraffic[];
}

/** Computes the utilization between two samples. Pure. */
export function machineBusy(before: MachineTotals, now: MachineTotals): Record<keyof typeof machineMetrics, number> {
  const seconds = (now.atMs - before.atMs) / 1000;
  const cards = now.cards.map(({ name, speed, received, sent }) => {
    const previous = before.cards.find((card) => card.name === name);
    // Interfaces are full duplex, so the busier direction counts.
    return previous === undefined ? 0 : Math.max(received - previous.received, sent - previous.sent) / seconds / speed;
  });
  return {
    coresBusy: Math.max(shareBetween(before.cores, now.cores), shareBetween(before.quota, now.quota)),
    networkBusy: Math.max(0, ...cards),
  };
}

function shareBetween(before: BusyTime, now: BusyTime): number {
  return now.all > before.all ? (now.busy - before.busy) / (now.all - before.all) : 0;
}

/** Samples CPU and network utilization every few seconds for the bottleneck metric. Runs on the cluster thread until `stop`. */
export class MachineWatch {
  readonly #clock: Clock;
  readonly #cores = coresAllowed();
  readonly #gauges: Readonly<Record<keyof typeof machineMetrics, Gauge>>;
  #limit = { atMs: Number.NEGATIVE_INFINITY, size: 0 };
  #last: MachineTotals;
  #cancel: () => void;

  constructor(clock: Clock, metricsBuffer: MetricsBuffer) {
    const writer = new MetricsWriter(metricsBuffer);
    this.#clock = clock;
    this.#gauges = { coresBusy: writer.gauge('coresBusy'), networkBusy: writer.gauge('networkBusy') };
    this.#last = this.#totals();
    this.#cancel = clock.after(intervalMs, () => this.#sample());
  }

  memory() {
    const atMs = this.#clock.monotonicMs();
    if (atMs >= this.#limit.atMs + limitIntervalMs) this.#limit = { atMs, size: availableResources().memorySize };
    const own = { residentSize: process.memoryUsage.rss(), heapSize: getHeapStatistics().total_physical_size };
    return { ...own, limitSize: this.#limit.size, hostFreeShare: freemem() / totalmem() };
  }

  #totals(): MachineTotals {
    return {
      atMs: this.#clock.monotonicMs(),
      cores: coresTime(this.#cores),
      quota: quotaTime(),
      cards: trafficOfCards(),
    };
  }

  #sample(): void {
    this.#cancel = this.#clock.after(intervalMs, () => this.#sample());
    const now = this.#totals();
    const { coresBusy, networkBusy } = machineBusy(this.#last, now);
    this.#last = now;
    this.#gauges.coresBusy.set(coresBusy);
    this.#gauges.networkBusy.set(networkBusy);
  }

  stop(): void {
    this.#cancel();
  }
}

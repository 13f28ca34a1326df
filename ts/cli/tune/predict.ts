import { bestRate } from './backends.js';
import { convolve, quantileOf } from './distribution.js';
import type { Measurements } from './measurements.js';
import { ingest, markSize, steady, type WorkloadName } from './workloads.js';

type Bottleneck = 'target rate' | 'client' | 'data thread' | 'CPU' | 'disk';

export interface Prediction {
  readonly workload: WorkloadName;
  /** Records per second. */
  readonly rate: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
  readonly limit: Bottleneck;
}

/**
 * Calibration factors that were measured on the machine in docs/STATUS.md.
 *
 * `client`, `thread` and `node` are the CPU costs of a 64 KiB batch for the client, the node's data thread and the whole
 * node, as multiples of `clientBatchUs`. The same code runs everywhere, so all three are assumed to scale with that time.
 * `p50` and `p99` are multiples of the mean queueing time.
 */
const calibration = {
  ingest: { client: 2.1, thread: 0.54, node: 0.75, p50: 1, p99: 2.5 },
  'catch-up': { client: 0.69, thread: 0.42, node: 0.45, p50: 0.62, p99: 5 },
} as const;

/** The node's CPU cost for a single record, excluding disk and sockets, as a multiple of `clientBatchUs`. */
const singleRecordCost = 0.5;

const million = 1e6;
const batchSize = ingest.recordSize * ingest.recordsPerBatch;
/** A producer has at most five batches in flight per partition. */
const batchesInFlight = Math.min(ingest.inFlightSizeMax / batchSize, ingest.partitions * 5);

/** Predicts the results of the standard workloads with the client on the same machine. Pure. */
export function predict(measurements: Measurements): readonly Prediction[] {
  return [
    predictSteady(measurements),
    predictSaturated(measurements, 'ingest', batchesInFlight, diskUs(measurements)),
    // Recently written data is mostly read from memory.
    predictSaturated(measurements, 'catch-up', markSize / batchSize, 0),
  ];
}

/**
 * Predicts the unsaturated workload. Each record waits for one journal write and one round trip, both drawn from their
 * measured distributions.
 */
function predictSteady(measurements: Measurements): Prediction {
  const { latencies, clientBatchUs } = measurements;
  const sums = convolve(latencies.journalWrites, latencies.roundTrips);
  // Background load stretches the node's own processing time.
  const processingMs =
    (singleRecordCost * clientBatchUs * measurements.topology.cores.length) / availableCores(measurements) / 1000;
  const p50Ms = quantileOf(sums, 0.5) + processingMs;
  const p99Ms = quantileOf(sums, 0.99) + processingMs;
  return { workload: 'steady', rate: steady.ratePerSecond, p50Ms, p99Ms, limit: 'target rate' };
}

/** Predicts a saturated workload. The slowest stage sets the rate, and `waiting` batches are queued in front of it. */
function predictSaturated(
  measurements: Measurements,
  workload: keyof typeof calibration,
  waiting: number,
  disk: number,
): Prediction {
  const { clientBatchUs } = measurements;
  const { client, thread, node, p50, p99 } = calibration[workload];
  const periods: readonly (readonly [Bottleneck, number])[] = [
    ['client', client * clientBatchUs],
    ['data thread', thread * clientBatchUs],
    ['CPU', ((client + node) * clientBatchUs) / Math.min(availableCores(measurements), measurements.coresCount)],
    ['disk', disk],
  ];
  const [limit, periodUs] = periods.reduce((one, other) => (other[1] > one[1] ? other : one));
  const meanMs = (waiting * periodUs) / 1000;
  return { workload, rate: (ingest.recordsPerBatch * million) / periodUs, p50Ms: meanMs * p50, p99Ms: meanMs * p99, limit };
}

/** Disk time per batch. When the disk is the limit, the journal has a backlog, so batches of this size become direct appends. */
function diskUs({ writes }: Measurements): number {
  const rate = bestRate(writes, 'direct appends');
  return rate === 0 ? 0 : batchSize / rate;
}

/** Cores not used by other programs. The scheduler is assumed to give us at least half of all cores. */
function availableCores({ topology, backgroundLoad }: Measurements): number {
  return Math.max(topology.cores.length - backgroundLoad, topology.cores.length / 2);
}

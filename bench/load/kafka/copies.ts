import { type CopySite, copiedAt, type MillraceNode, metricOf } from '../../harness/node.js';
import { sleep } from '../../harness/scenario.js';

// Counters (not timings) of the work that a Millrace node did for the bytes passing through its Kafka listener.

export interface WorkCounters {
  readonly received: number;
  readonly copied: Readonly<Record<CopySite, number>>;
  /** Calls from JavaScript into the native socket layer and into the native log. */
  readonly socketCrossings: number;
  readonly logCrossings: number;
  /** Calls into native code that only copy bytes. */
  readonly copyCrossings: number;
  /** Wake-ups of JavaScript by the native event loop. */
  readonly wakes: number;
  /** Bytes copied into bounce buffers for direct I/O, replacing the kernel's copy into the page cache. */
  readonly staged: number;
}

const sites = ['kafka-receive', 'waiting', 'shard', 'frame', 'library', 'kafka-send'] as const;
/** The node's threads publish their counters every five seconds. */
const metricsDelayMs = 6000;

/** Returns the totals since the node started. */
export async function readWorkCounters(node: MillraceNode): Promise<WorkCounters> {
  await sleep(metricsDelayMs);
  const copied = { 'kafka-receive': 0, waiting: 0, shard: 0, frame: 0, library: 0, 'kafka-send': 0 };
  for (const site of sites) copied[site] = await copiedAt(node, site);
  return {
    copied,
    received: await metricOf(node, 'millrace_gateway_kafka_received_bytes_total'),
    socketCrossings: await metricOf(node, 'millrace_gateway_kafka_native_calls_total'),
    logCrossings: await metricOf(node, 'millrace_shard_native_calls_total'),
    copyCrossings: await metricOf(node, 'millrace_thread_copy_calls_total'),
    wakes: await metricOf(node, 'millrace_thread_wakeups_total'),
    staged: await metricOf(node, 'millrace_shard_bounce_buffer_copied_bytes_total'),
  };
}

export function producedNumbers(work: WorkCounters) {
  const { received, copied, staged } = work;
  return {
    copies_per_byte: (copied['kafka-receive'] + copied.waiting + copied.shard) / received,
    cut_copies_per_byte: copied['kafka-receive'] / received,
    staged_copies_per_byte: staged / received,
    ...crossingsPer(received / 1e6, work),
  };
}

type Crossings = Pick<WorkCounters, 'socketCrossings' | 'logCrossings' | 'copyCrossings' | 'wakes'>;

function crossingsPer(megabytes: number, { socketCrossings, logCrossings, copyCrossings, wakes }: Crossings) {
  return {
    socket_crossings_per_mb: socketCrossings / megabytes,
    log_crossings_per_mb: logCrossings / megabytes,
    copy_crossings_per_mb: copyCrossings / megabytes,
    wakes_per_mb: wakes / megabytes,
  };
}

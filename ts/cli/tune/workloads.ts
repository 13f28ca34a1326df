import { BatchWriter, type Client } from '@millrace/client';

// The three standard workloads, run by real WebSocket clients. Each is bounded in time and in bytes.

export type WorkloadName = 'steady' | 'ingest' | 'catch-up';

export interface WorkloadResult {
  /** Records per second. */
  readonly rate: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
  /** The lowest and highest per-second p99. If they differ widely, the p99 is not predictable. */
  readonly secondsP99Ms?: readonly [number, number];
  /** For scheduled workloads, the p99 of how late records were sent. The latencies do not include this delay. */
  readonly sendDelayP99Ms?: number;
}

export const workloadTexts: Readonly<Record<WorkloadName, string>> = {
  steady: '1000 records/s of 100 B, acknowledged after fsync; latency is per record',
  ingest: '1 KiB records in 64 KiB batches, 4 MiB in flight, 8 partitions, acknowledged after fsync; latency is per batch',
  'catch-up': 'the same records read from the beginning; latency is the time per MiB',
};

export const steady = { ratePerSecond: 1000, valueSize: 100 } as const;
export const ingest = {
  recordSize: 1024,
  recordsPerBatch: 64,
  partitions: 8,
  inFlightSizeMax: 4 << 20,
  sizeMax: 1 << 30,
} as const;
/** Bytes read per latency sample in the catch-up workload. */
export const markSize = 1 << 20;

/** Warm-up time, which keeps JIT compilation and cold caches out of the results. */
const warmupMs = 1_000;

const topic = 'ingest';

export const steadyValue = new Uint8Array(steady.valueSize).fill(7);

export async function runSteady(client: Client, durationMs: number): Promise<WorkloadResult> {
  await client.admin.createTopic('steady', { partitions: 1 });
  const producer = client.producer({ lingerMs: 0 });
  const begin = performance.now();
  const { latencies, sendDelays } = await latenciesAtRate(durationMs, () =>
    producer.send({ topic: 'steady', value: steadyValue }),
  );
  const elapsedMs = performance.now() - begin - warmupMs;
  const secondsP99Ms = rangeOfSeconds(latencies);
  const sendDelayP99Ms = quantiles(sendDelays).p99Ms;
  return { rate: (latencies.length * 1000) / elapsedMs, ...quantiles(latencies), secondsP99Ms, sendDelayP99Ms };
}

function rangeOfSeconds(latencies: readonly number[]): readonly [number, number] {
  const secondsCount = Math.max(1, Math.floor(latencies.length / steady.ratePerSecond));
  const p99s = Array.from({ length: secondsCount }, (_, second) => {
    const begin = second * steady.ratePerSecond;
    return quantiles(latencies.slice(begin, begin + steady.ratePerSecond)).p99Ms;
  });
  return [Math.min(...p99s), Math.max(...p99s)];
}

export interface OpenLoopResult {
  readonly latencies: number[];
  /** Milliseconds by which each request was sent late, which happens when the client itself is overloaded. */
  readonly sendDelays: number[];
}

/** Sends requests at a fixed rate without waiting for earlier responses (open loop), and returns their latencies. */
export async function latenciesAtRate(durationMs: number, send: () => Promise<unknown>): Promise<OpenLoopResult> {
  const [latencies, sendDelays]: [number[], number[]] = [[], []];
  const begin = performance.now();
  const sendOne = async (dueAt: number) => {
    const sentAt = performance.now();
    if (sentAt - begin >= warmupMs) sendDelays.push(sentAt - dueAt);
    await send();
    if (sentAt - begin >= warmupMs) latencies.push(performance.now() - sentAt);
  };
  const requests: Promise<void>[] = [];
  while (performance.now() - begin < warmupMs + durationMs) {
    const due = ((performance.now() - begin) * steady.ratePerSecond) / 1000;
    while (requests.length < due) requests.push(sendOne(begin + (requests.length * 1000) / steady.ratePerSecond));
    await new Promise((resolve) => setTimeout(resolve, 1));
  }
  await Promise.all(requests);
  return { latencies, sendDelays };
}

const ingestValue = new Uint8Array(ingest.recordSize).fill(7);

export function makeBatch(): BatchWriter {
  const batch = new BatchWriter();
  for (let record = 0; record < ingest.recordsPerBatch; record++) batch.append(Date.now(), null, ingestValue, []);
  return batch;
}

/** Produces as fast as acknowledgements allow. */
export async function runIngest(client: Client, durationMs: number): Promise<WorkloadResult> {
  const { recordSize, recordsPerBatch, partitions, inFlightSizeMax, sizeMax } = ingest;
  await client.admin.createTopic(topic, { partitions });
  const sentAt = Array.from({ length: partitions }, (): number[] => []);
  const latencies: number[] = [];
  let [warmUntil, acknowledged] = [Number.POSITIVE_INFINITY, 0];
  const producer = client.producer({
    maxBufferedBytes: inFlightSizeMax,
    onDelivery: ({ partition, count }) => {
      const before = sentAt[partition]?.shift() ?? 0;
      const now = performance.now();
      if (now < warmUntil) return;
      latencies.push(now - before);
      acknowledged += count;
    },
  });
  await producer.partitionCount(topic);
  const begin = performance.now();
  warmUntil = begin + warmupMs;
  for (
    let batches = 0;
    performance.now() < warmUntil + durationMs && batches * recordsPerBatch * recordSize < sizeMax;
    batches++
  ) {
    const partition = batches % partitions;
    const batch = makeBatch();
    sentAt[partition]?.push(performance.now());
    await producer.writeBatch(topic, partition, batch);
  }
  await producer.flush();
  return { rate: (acknowledged * 1000) / (performance.now() - warmUntil), ...quantiles(latencies) };
}

/**
 * Reads the records that `runIngest` wrote. The first partition is read repeatedly as warm-up. The others are read only
 * once, because a node serves already verified data by a different path (decision 0044).
 */
export async function runCatchUp(client: Client, durationMs: number): Promise<WorkloadResult> {
  const ends = await client.admin.listOffsets(topic, 'end');
  const warmUntil = performance.now() + warmupMs;
  while (performance.now() < warmUntil) await readToEnd(client, ends.slice(0, 1), warmUntil);
  const { count, elapsedMs, marks } = await readToEnd(client, ends.slice(1), performance.now() + durationMs);
  return { rate: (count * 1000) / elapsedMs, ...quantiles(marks) };
}

interface ReadResult {
  /** Number of records read. */
  readonly count: number;
  readonly elapsedMs: number;
  /** Milliseconds taken by each `markSize` bytes. */
  readonly marks: number[];
}

/**
 * Reads the partitions to their ends, or until the deadline. Timing starts with the first batch, because startup cost is
 * negligible in a long catch-up.
 */
async function readToEnd(
  client: Client,
  ends: readonly { readonly partition: number; readonly offset: number }[],
  deadline: number,
): Promise<ReadResult> {
  const all = ends.reduce((sum, { offset }) => sum + offset, 0);
  const partitions = ends.map(({ partition }) => partition);
  const consumer = client.consumer({ topics: [{ topic, partitions }], from: 'beginning' });
  const marks: number[] = [];
  let [count, size, begin, last] = [0, 0, 0, 0];
  for await (const batch of consumer.rawBatches()) {
    if (count === 0) begin = last = performance.now();
    const before = count;
    while (batch.next() !== undefined) count += 1;
    size += (count - before) * ingest.recordSize;
    const now = performance.now();
    if (size >= markSize) {
      marks.push(now - last);
      [last, size] = [now, 0];
    }
    if (count >= all || now > deadline) break;
  }
  const elapsedMs = performance.now() - begin;
  await consumer.close();
  return { count, elapsedMs, marks };
}

function quantiles(samples: number[]): Pick<WorkloadResult, 'p50Ms' | 'p99Ms'> {
  samples.sort((one, other) => one - other);
  const at = (share: number) => samples[Math.floor((samples.length - 1) * share)] ?? 0;
  return { p50Ms: at(0.5), p99Ms: at(0.99) };
}

// Counts what could keep a node from using many cores, with 2 to 32 data threads and 128 MiB for each. Exits with 1 if a count
// has grown. Every thread has four partitions, and each partition has a Kafka producer and a waiting consumer on their own
// connections.
// ```
// node dist/bench/counts/count-threads.js [THREADS…]
// ```
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { produce } from '@millrace/protocol/kafka/schema/00-produce';
import { fetch as fetchApi } from '@millrace/protocol/kafka/schema/01-fetch';
import { residentKibOf, threadTimesOf } from '../harness/meters/processes.js';
import { metricOf, startMillrace } from '../harness/node.js';
import { sleep } from '../harness/scenario.js';
import { batchOf } from '../load/batches.js';
import { KafkaConnection } from '../load/kafka/connection.js';
import { createTopic } from '../load/kafka/topics.js';

const [topic, timeoutMs, recordsCount] = ['spread', 60_000, 15];
const records = batchOf(recordsCount, 1024);
/** The rounds write 24 MiB to each shard, so that all of its ring is resident. */
const [warmUpRounds, countedRounds] = [100, 300];

async function openPartition(address: string, partition: number) {
  const [producer, consumer] = [await KafkaConnection.open(address), await KafkaConnection.open(address)];
  const topicData = [{ name: topic, partitionData: [{ index: partition, records }] }];
  const runRound = async (round: number) => {
    const topics = [{ topic, partitions: [{ partition, fetchOffset: round * recordsCount, partitionMaxBytes: 1 << 20 }] }];
    const [{ responses }] = await Promise.all([
      consumer.request(fetchApi, 11, {
        maxWaitMs: timeoutMs,
        minBytes: 1,
        maxBytes: 1 << 20,
        topics,
        forgottenTopicsData: [],
        rackId: '',
      }),
      producer.request(produce, 9, { acks: -1, timeoutMs, topicData }),
    ]);
    if (responses[0]?.partitions[0]?.records?.length !== records.length) throw new Error(`partition ${partition} lacks a batch`);
  };
  return { runRound, close: () => [producer, consumer].map((each) => each.close()) };
}

/** Each thread's CPU time in microseconds. The times in `stat` are too coarse. */
function cpuTimesOf(pid: number): ReadonlyMap<string, number> {
  const timeOf = (id: string) => Number.parseFloat(readFileSync(`/proc/${pid}/task/${id}/schedstat`, 'utf8')) / 1000;
  return new Map(threadTimesOf(pid).map(({ id }) => [id, timeOf(id)]));
}

async function count(threads: number) {
  const directory = mkdtempSync(join(tmpdir(), 'millrace-threads-'));
  process.once('exit', () => rmSync(directory, { recursive: true, force: true }));
  const node = await startMillrace(directory, '--shards', `${threads}`, '--memory', `${128 * threads}MiB`);
  await createTopic(node.kafka, { name: topic, partitions: 4 * threads, configs: {} });
  const partitions = await Promise.all(Array.from({ length: 4 * threads }, (_, index) => openPartition(node.kafka, index)));
  const idleKib = residentKibOf(node.pid);
  let before = cpuTimesOf(node.pid);
  for (let round = 0; round < warmUpRounds + countedRounds; round++) {
    if (round === warmUpRounds) before = cpuTimesOf(node.pid);
    await Promise.all(partitions.map(({ runRound }) => runRound(round)));
  }
  const times = [...cpuTimesOf(node.pid)].map(([id, time]) => time - (before.get(id) ?? 0));
  const [cpuUs, loadedKib] = [times.reduce((sum, time) => sum + time), residentKibOf(node.pid)];
  const batchesCount = partitions.length * (warmUpRounds + countedRounds);
  // Each thread publishes its counters every few seconds.
  while ((await metricOf(node, 'millrace_gateway_kafka_requests_total')) < 2 * batchesCount) await sleep(500);
  const messages = (await metricOf(node, 'millrace_gateway_thread_messages_total')) / batchesCount;
  for (const { close } of partitions) close();
  await node.end('SIGKILL');
  rmSync(directory, { recursive: true });
  return {
    threads,
    messagesPerBatch: messages,
    idleMibPerThread: idleKib / 1024 / threads,
    buffersMibPerThread: (loadedKib - idleKib) / 1024 / threads,
    cpuOverBusiest: cpuUs / Math.max(...times),
    cpuUsPerBatch: cpuUs / partitions.length / countedRounds,
    systemThreads: times.length,
  };
}

const threadCounts = process.argv.length > 2 ? process.argv.slice(2).map(Number) : [2, 4, 8, 16, 32];
let buffersMibMax = Infinity;
let failedCount = 0;
for (const threads of threadCounts) {
  const counts = await count(threads);
  console.log(JSON.stringify(counts, (_, value) => (typeof value === 'number' ? Number(value.toFixed(1)) : value)));
  if (threads === 4) buffersMibMax = 2 * counts.buffersMibPerThread;
  const problems = [
    // The batch, its result, and the notification for the consumer. A connection on its partition's thread needs none.
    !(counts.messagesPerBatch > 0 && counts.messagesPerBatch <= 3.1) &&
      'a batch should take up to three messages between threads',
    counts.buffersMibPerThread > buffersMibMax && 'a thread needs more than twice the memory that it needs with four threads',
    counts.cpuOverBusiest < 0.7 * threads && 'one thread does too much of the work',
  ].filter(Boolean);
  for (const problem of problems) console.error(`with ${threads} threads, ${problem}`);
  if (problems.length > 0) failedCount += 1;
}
console.log(`${threadCounts.length} run, ${failedCount} failed`);
if (failedCount > 0) process.exitCode = 1;

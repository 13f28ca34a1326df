import { offsetCommit, offsetFetch } from '@millrace/protocol/kafka/schema/offsets';
import { createTopics } from '@millrace/protocol/kafka/schema/topics';
import { afterAll, expect, test } from 'vitest';
import { eagerCleaner, patience } from '../../../support/compacted-topic.js';
import { newDirectory, removeDirectoriesAfterwards } from '../../../support/directory.js';
import { whenLoaded } from '../../../support/groups/consumer.js';
import { KafkaSocket } from '../../../support/kafka/socket.js';
import { metricsOf, totalOf } from '../../../support/metrics.js';
import { killAll, type RunningNode, startNode } from '../../../support/node-process.mjs';
import { randomRuns } from '../../../support/random-runs.js';

removeDirectoriesAfterwards();
afterAll(killAll);

/** Segments close so soon that compaction is almost always in progress. */
const options = [...eagerCleaner, '--log-roll-ms', '20', '--offsets-topic-num-partitions', '2', '--journal', '2MiB'];
const quietGroups = Array.from({ length: 50 }, (_, index) => `quiet-${index}`);

/** The last acknowledged offset, by writer and partition. */
type Acked = Map<string, number>;

async function commit(socket: KafkaSocket, groupId: string, partitionIndex: number, committedOffset: number): Promise<void> {
  const partitions = [{ partitionIndex, committedOffset, committedMetadata: 'x'.repeat(committedOffset % 100) }];
  const request = { groupId, generationIdOrMemberEpoch: -1, memberId: '', topics: [{ name: 'orders', partitions }] };
  const send = async () => (await socket.request(offsetCommit, 2, request)).topics[0]?.partitions[0]?.errorCode ?? -1;
  expect(await whenLoaded(send, (errorCode) => errorCode)).toBe(0);
}

/** Kills the node once it has compacted and acknowledged `commits` offset commits. Each key has one commit in flight. */
async function commitUntilKilled(node: RunningNode, socket: KafkaSocket, first: number, commits: number, acked: Acked) {
  let count = 0;
  const write = async (writer: number, partition: number) => {
    for (let offset = first; offset < first + 1_000_000; offset++) {
      await commit(socket, `writer-${writer}`, partition, offset);
      acked.set(`${writer} ${partition}`, offset);
      count += 1;
    }
  };
  const writers = Promise.allSettled(Array.from({ length: 32 }, (_, index) => write(index >> 2, index % 4)));
  const removedCount = async () => totalOf('millrace_cleaner_removed_records_total', await metricsOf(node.url));
  await expect.poll(async () => count >= commits && (await removedCount()) > 0, patience).toBe(true);
  await node.kill('SIGKILL');
  for (const ended of await writers) expect(ended).toMatchObject({ reason: { message: 'the connection is closed' } });
}

async function fetchOffsets(socket: KafkaSocket, groupId: string): Promise<ReadonlyMap<number, number>> {
  const response = await whenLoaded(
    () => socket.request(offsetFetch, 2, { groupId, topics: null }),
    ({ errorCode }) => errorCode,
  );
  expect(response.errorCode).toBe(0);
  const partitions = response.topics.flatMap((topic) => topic.partitions);
  return new Map(partitions.map(({ partitionIndex, committedOffset }) => [partitionIndex, committedOffset]));
}

test('a node killed during offset commits and compaction keeps every acknowledged offset and has none that was not sent', async () => {
  const data = await newDirectory();
  const acked: Acked = new Map();
  let node = await startNode(data, options);
  let socket = await KafkaSocket.open(node.kafka);
  const orders = { name: 'orders', numPartitions: 4, replicationFactor: 1, assignments: [], configs: [] };
  await socket.request(createTopics, 7, { topics: [orders] });
  // These groups commit only once, so their offsets survive only if compaction preserves them.
  await Promise.all(quietGroups.map((groupId) => commit(socket, groupId, 0, 7)));
  for (const [round, commits] of [500, 1500, 700, 1100].slice(0, randomRuns(2)).entries()) {
    const first = round * 1_000_000;
    await commitUntilKilled(node, socket, first, commits, acked);
    node = await startNode(data, options);
    socket = await KafkaSocket.open(node.kafka);
    for (let writer = 0; writer < 8; writer++) {
      const offsets = await fetchOffsets(socket, `writer-${writer}`);
      for (let partition = 0; partition < 4; partition++) {
        const key = `${writer} ${partition}`;
        const last = acked.get(key) ?? -1;
        const known = offsets.get(partition) ?? -1;
        // The next commit was in flight and may have been stored. If this run acknowledged nothing for the key, that is its
        // first offset.
        expect([last, last < first ? first : last + 1], key).toContain(known);
        acked.set(key, known);
      }
    }
    const quiet = await Promise.all(quietGroups.map((groupId) => fetchOffsets(socket, groupId)));
    expect(quiet.map((offsets) => offsets.get(0))).toEqual(quietGroups.map(() => 7));
    expect(totalOf('millrace_coordinator_failures_total', await metricsOf(node.url))).toBe(0);
  }
  socket.close();
}, 60_000);

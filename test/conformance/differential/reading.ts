import type { TopicId } from '@millrace/protocol/ids';
import { type Encodable, noTopicId } from '@millrace/protocol/kafka/field';
import { produce } from '@millrace/protocol/kafka/schema/00-produce';
import { fetch } from '@millrace/protocol/kafka/schema/01-fetch';
import { listOffsets } from '@millrace/protocol/kafka/schema/02-list-offsets';
import { offsetForLeaderEpoch } from '@millrace/protocol/kafka/schema/23-offset-for-leader-epoch';
import { describeLogDirs } from '@millrace/protocol/kafka/schema/replicas';
import { deleteRecords } from '@millrace/protocol/kafka/schema/topics';
import { baseTimestamp, batchAt, gzipped } from './batches.js';
import type { BrokerProbe } from './probe.js';
import { lastVersionWithNames, producing, unknownTopicId } from './producing.js';

type Fetch = Encodable<typeof fetch.request.fields>;
type PartitionFetch = Partial<Fetch['topics'][number]['partitions'][number]>;

/** Creates a topic with nine records in three batches in its first partition. Their timestamps are out of order. */
async function filled(broker: BrokerProbe, name: string, partitions = 2): Promise<TopicId> {
  const id = await broker.topic(name, partitions);
  for (const batch of [batchAt(10, 20, 30), gzipped(batchAt(50, 90, 40)), batchAt(60, 90, 70)]) {
    await broker.send(produce, producing(name, batch), lastVersionWithNames);
  }
  return id;
}

function fetching(topic: string, topicId: TopicId, wanted: readonly PartitionFetch[], more: Partial<Fetch> = {}): Fetch {
  const partitions = wanted.map((one) => ({ partition: 0, fetchOffset: 0, partitionMaxBytes: 1 << 20, ...one }));
  const topics = partitions.length === 0 ? [] : [{ topic, topicId, partitions }];
  return { maxWaitMs: 0, minBytes: 0, topics, forgottenTopicsData: [], ...more };
}

export async function fetches(broker: BrokerProbe): Promise<void> {
  const id = await filled(broker, 'read');
  const check = (label: string, wanted: readonly PartitionFetch[], more?: Partial<Fetch>, version?: number) =>
    broker.probe(label, fetch, fetching('read', id, wanted, more), version);
  for (let version = 4; version <= 18; version += 1) await check(`version ${version}`, [{}, { partition: 1 }], {}, version);
  for (const fetchOffset of [4, 8, 9, 10, -1]) await check(`from ${fetchOffset}`, [{ fetchOffset }]);
  for (const partition of [2, -1]) await check(`partition ${partition}`, [{ partition }, {}]);
  for (const size of [0, 1, 100, -1]) {
    await check(`${size} bytes of a partition`, [{ partitionMaxBytes: size }]);
    await check(`${size} bytes in total`, [{}], { maxBytes: size });
  }
  await check('a tiny limit after an empty partition', [{ partition: 1 }, { partitionMaxBytes: 1 }]);
  await check('minBytes above what is available', [{}], { minBytes: 1 << 20, maxWaitMs: 50 });
  await check('a long wait at an offset out of range', [{ fetchOffset: 10 }], { minBytes: 1 << 20, maxWaitMs: 600_000 });
  await check('a long wait for no partitions', [], { minBytes: 1, maxWaitMs: 600_000 });
  await check('a partition twice', [{}, { fetchOffset: 6 }]);
  await check('read committed', [{}, { partition: 1 }], { isolationLevel: 1 });
  await check('an unknown isolation', [{}], { isolationLevel: 2 });
  for (const epoch of [0, 1]) {
    await check(`under leader epoch ${epoch}`, [{ currentLeaderEpoch: broker.leaderEpoch + epoch }]);
    for (const fetchOffset of [3, 10])
      await check(`offset ${fetchOffset} with last fetched epoch ${epoch}`, [
        { lastFetchedEpoch: broker.leaderEpoch + epoch, fetchOffset },
      ]);
  }
  await check('as a replica', [{}], { replicaId: 7 }, lastVersionWithNames);
  await check('as a debugging consumer', [{}], { replicaId: -2 }, lastVersionWithNames);
  for (const name of ['not-there', 'no name!'])
    await broker.probe(`topic "${name}"`, fetch, fetching(name, id, [{}]), lastVersionWithNames);
  await broker.probe('an unknown id', fetch, fetching('', unknownTopicId, [{}]));
  await broker.probe('the zero id', fetch, fetching('', noTopicId, [{}]));
}

/** A Millrace fetch session belongs to the thread that serves its connection, so these requests share one, as a client's do. */
export const fetchSessions = (broker: BrokerProbe): Promise<void> => broker.onOneConnection(() => probeFetchSessions(broker));

async function probeFetchSessions(broker: BrokerProbe): Promise<void> {
  // Millrace does not create a session for only a few partitions.
  const many = Array.from({ length: 70 }, (_, partition) => ({ partition }));
  const id = await filled(broker, 'followed', many.length);
  const opened = await broker.probe('open a session', fetch, fetching('followed', id, many, { sessionEpoch: 0 }));
  const sessionId = opened?.sessionId ?? 0;
  const check = (
    label: string,
    sessionEpoch: number,
    wanted: readonly PartitionFetch[],
    more?: Partial<Fetch>,
    version?: number,
  ) => broker.probe(label, fetch, fetching('followed', id, wanted, { sessionId, sessionEpoch, ...more }), version);
  await check('an unchanged incremental fetch', 1, []);
  await check('everything was read', 2, [{ fetchOffset: 9 }]);
  await broker.send(produce, producing('followed', batchAt(0), { index: 1 }), lastVersionWithNames);
  await check('news', 3, []);
  await check('a partition is forgotten', 4, [], { forgottenTopicsData: [{ topicId: id, partitions: [1] }] });
  await check('an unknown partition is added', 5, [{ partition: many.length }]);
  await check('the unknown partition stays in the session', 6, []);
  await check('a repeated session epoch', 6, []);
  await check('a skipped session epoch', 9, []);
  await check('switch to topic names within a session', 7, [], {}, lastVersionWithNames);
  await check('an unknown session', 1, [], { sessionId: sessionId ^ 1 });
  await check('close the session', -1, [{ fetchOffset: 9 }]);
  await check('after the session was closed', 7, []);
  await check('a session without partitions', 0, [], { sessionId: 0 });
}

function listing(
  name: string,
  ...wanted: readonly { partitionIndex?: number; timestamp: number; currentLeaderEpoch?: number }[]
) {
  return {
    replicaId: -1,
    isolationLevel: 0,
    topics: [{ name, partitions: wanted.map((one) => ({ partitionIndex: 0, ...one })) }],
  };
}

const both = (name: string, timestamp: number) => listing(name, { timestamp }, { partitionIndex: 1, timestamp });

export async function offsetLookups(broker: BrokerProbe): Promise<void> {
  await filled(broker, 'placed');
  for (const time of [0, 20, 21, 35, 55, 90, 91])
    await broker.probe(`time ${time}`, listOffsets, both('placed', baseTimestamp + time));
  for (let timestamp = 0; timestamp >= -7; timestamp -= 1) {
    for (const version of [1, 4, 7, 11])
      await broker.probe(`timestamp ${timestamp} in version ${version}`, listOffsets, both('placed', timestamp), version);
  }
  const end = { timestamp: -1 };
  await broker.probe('a partition twice', listOffsets, listing('placed', end, { timestamp: -2 }, { ...end, partitionIndex: 1 }));
  await broker.probe(
    'unknown partitions',
    listOffsets,
    listing('placed', { ...end, partitionIndex: 2 }, { ...end, partitionIndex: -1 }),
  );
  await broker.probe(
    'under a later epoch',
    listOffsets,
    listing('placed', { ...end, currentLeaderEpoch: broker.leaderEpoch + 1 }),
  );
  await broker.probe('read committed', listOffsets, { ...both('placed', -1), isolationLevel: 1 });
  await broker.probe('an unknown topic', listOffsets, both('not-there', -1));
  for (const [label, leaderEpoch] of Object.entries({ no: -1, this: broker.leaderEpoch, 'a later': broker.leaderEpoch + 1 })) {
    const partitions = [0, 1, 2].map((partition) => ({ partition, leaderEpoch }));
    await broker.probe(`${label} epoch`, offsetForLeaderEpoch, {
      topics: ['placed', 'not-there'].map((topic) => ({ topic, partitions })),
    });
  }
  const partitions = [{ partition: 0, leaderEpoch: broker.leaderEpoch, currentLeaderEpoch: broker.leaderEpoch + 1 }];
  await broker.probe('under a later epoch', offsetForLeaderEpoch, { topics: [{ topic: 'placed', partitions }] });
  await broker.probe('sizes', describeLogDirs, {
    topics: ['placed', 'not-there'].map((topic) => ({ topic, partitions: [0, 1, 2] })),
  });
  await broker.probe('no topics', describeLogDirs, { topics: [] });
}

export async function deletedRecords(broker: BrokerProbe): Promise<void> {
  const id = await filled(broker, 'cut');
  await broker.topic('compacted', 1, { 'cleanup.policy': 'compact' });
  const deleteBefore = (label: string, name: string, offset: number, partitionIndex = 0) =>
    broker.probe(label, deleteRecords, { topics: [{ name, partitions: [{ partitionIndex, offset }] }], timeoutMs: 10_000 });
  const probeOffsets = async (when: string) => {
    for (const timestamp of [-1, -2, -3, 0])
      await broker.probe(`timestamp ${timestamp} ${when}`, listOffsets, both('cut', timestamp));
    for (const fetchOffset of [3, 5, 9])
      await broker.probe(`from ${fetchOffset} ${when}`, fetch, fetching('cut', id, [{ fetchOffset }]));
  };
  for (const offset of [0, 5, 2, 10, -2]) await deleteBefore(`before ${offset}`, 'cut', offset);
  await probeOffsets('after DeleteRecords within a batch');
  await deleteBefore('all', 'cut', -1);
  await probeOffsets('after deleting all records');
  await broker.probe('after deleting all records', produce, producing('cut', batchAt(0)), lastVersionWithNames);
  await deleteBefore('an empty partition', 'cut', -1, 1);
  await deleteBefore('an unknown partition', 'cut', 0, 2);
  for (const name of ['compacted', 'not-there', '__consumer_offsets']) await deleteBefore(`of ${name}`, name, 0);
}

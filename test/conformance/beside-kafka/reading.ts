import type { TopicId } from '../../../ts/model/ids.js';
import { type Encodable, noTopicId } from '../../../ts/wire/kafka/field.js';
import { produce } from '../../../ts/wire/kafka/schema/00-produce.js';
import { fetch } from '../../../ts/wire/kafka/schema/01-fetch.js';
import { listOffsets } from '../../../ts/wire/kafka/schema/02-list-offsets.js';
import { deleteRecords } from '../../../ts/wire/kafka/schema/21-delete-records.js';
import { offsetForLeaderEpoch } from '../../../ts/wire/kafka/schema/23-offset-for-leader-epoch.js';
import { describeLogDirs } from '../../../ts/wire/kafka/schema/35-describe-log-dirs.js';
import { batchAt, gzipped, lately } from './batches.js';
import type { Interview } from './interview.js';
import { byName, producing, strangeId } from './producing.js';

type Fetch = Encodable<typeof fetch.request.fields>;
type Wanted = Partial<Fetch['topics'][number]['partitions'][number]>;

/** Nine records in three batches in the first partition; their times are not in order. */
async function filled(broker: Interview, name: string, partitions = 2): Promise<TopicId> {
  const id = await broker.topic(name, partitions);
  for (const batch of [batchAt(10, 20, 30), gzipped(batchAt(50, 90, 40)), batchAt(60, 90, 70)]) {
    await broker.aside(produce, producing(name, batch), byName);
  }
  return id;
}

function fetching(topic: string, topicId: TopicId, wanted: readonly Wanted[], more: Partial<Fetch> = {}): Fetch {
  const partitions = wanted.map((one) => ({ partition: 0, fetchOffset: 0, partitionMaxBytes: 1 << 20, ...one }));
  const topics = partitions.length === 0 ? [] : [{ topic, topicId, partitions }];
  return { maxWaitMs: 0, minBytes: 0, topics, forgottenTopicsData: [], ...more };
}

export async function fetches(broker: Interview): Promise<void> {
  const id = await filled(broker, 'read');
  const ask = (question: string, wanted: readonly Wanted[], more?: Partial<Fetch>, version?: number) =>
    broker.ask(question, fetch, fetching('read', id, wanted, more), version);
  for (let version = 4; version <= 18; version += 1) await ask(`version ${version}`, [{}, { partition: 1 }], {}, version);
  for (const fetchOffset of [4, 8, 9, 10, -1]) await ask(`from ${fetchOffset}`, [{ fetchOffset }]);
  for (const partition of [2, -1]) await ask(`partition ${partition}`, [{ partition }, {}]);
  for (const size of [0, 1, 100, -1]) {
    await ask(`${size} bytes of a partition`, [{ partitionMaxBytes: size }]);
    await ask(`${size} bytes in all`, [{}], { maxBytes: size });
  }
  await ask('little behind an empty partition', [{ partition: 1 }, { partitionMaxBytes: 1 }]);
  await ask('more than there is', [{}], { minBytes: 1 << 20, maxWaitMs: 50 });
  await ask('much of a place that is none', [{ fetchOffset: 10 }], { minBytes: 1 << 20, maxWaitMs: 600_000 });
  await ask('much of nothing', [], { minBytes: 1, maxWaitMs: 600_000 });
  await ask('a partition twice', [{}, { fetchOffset: 6 }]);
  await ask('what is committed', [{}, { partition: 1 }], { isolationLevel: 1 });
  await ask('an unknown isolation', [{}], { isolationLevel: 2 });
  for (const epoch of [0, 1]) {
    await ask(`under leader epoch ${epoch}`, [{ currentLeaderEpoch: broker.leaderEpoch + epoch }]);
    for (const fetchOffset of [3, 10])
      await ask(`behind ${fetchOffset} of epoch ${epoch}`, [{ lastFetchedEpoch: broker.leaderEpoch + epoch, fetchOffset }]);
  }
  await ask('as a replica', [{}], { replicaId: 7 }, byName);
  await ask('as a debugger', [{}], { replicaId: -2 }, byName);
  for (const name of ['not-there', 'no name!']) await broker.ask(`topic "${name}"`, fetch, fetching(name, id, [{}]), byName);
  await broker.ask('an unknown id', fetch, fetching('', strangeId, [{}]));
  await broker.ask('no id', fetch, fetching('', noTopicId, [{}]));
}

export async function fetchSessions(broker: Interview): Promise<void> {
  // For a few a node begins none.
  const many = Array.from({ length: 70 }, (_, partition) => ({ partition }));
  const id = await filled(broker, 'followed', many.length);
  const begun = await broker.ask('a session begins', fetch, fetching('followed', id, many, { sessionEpoch: 0 }));
  const sessionId = begun?.sessionId ?? 0;
  const ask = (question: string, sessionEpoch: number, wanted: readonly Wanted[], more?: Partial<Fetch>, version?: number) =>
    broker.ask(question, fetch, fetching('followed', id, wanted, { sessionId, sessionEpoch, ...more }), version);
  await ask('the same once more', 1, []);
  await ask('all was read', 2, [{ fetchOffset: 9 }]);
  await broker.aside(produce, producing('followed', batchAt(0), { index: 1 }), byName);
  await ask('news', 3, []);
  await ask('a partition is forgotten', 4, [], { forgottenTopicsData: [{ topicId: id, partitions: [1] }] });
  await ask('a partition that is none joins', 5, [{ partition: many.length }]);
  await ask('and stays', 6, []);
  await ask('an epoch again', 6, []);
  await ask('an epoch ahead', 9, []);
  await ask('by names all at once', 7, [], {}, byName);
  await ask('an unknown session', 1, [], { sessionId: sessionId ^ 1 });
  await ask('the session ends', -1, [{ fetchOffset: 9 }]);
  await ask('behind its end', 7, []);
  await ask('a session of nothing', 0, [], { sessionId: 0 });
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

export async function places(broker: Interview): Promise<void> {
  await filled(broker, 'placed');
  for (const time of [0, 20, 21, 35, 55, 90, 91]) await broker.ask(`time ${time}`, listOffsets, both('placed', lately + time));
  for (let timestamp = 0; timestamp >= -7; timestamp -= 1) {
    for (const version of [1, 4, 7, 11])
      await broker.ask(`place ${timestamp} in version ${version}`, listOffsets, both('placed', timestamp), version);
  }
  const end = { timestamp: -1 };
  await broker.ask('a partition twice', listOffsets, listing('placed', end, { timestamp: -2 }, { ...end, partitionIndex: 1 }));
  await broker.ask(
    'partitions that are none',
    listOffsets,
    listing('placed', { ...end, partitionIndex: 2 }, { ...end, partitionIndex: -1 }),
  );
  await broker.ask('under a later epoch', listOffsets, listing('placed', { ...end, currentLeaderEpoch: broker.leaderEpoch + 1 }));
  await broker.ask('what is committed', listOffsets, { ...both('placed', -1), isolationLevel: 1 });
  await broker.ask('an unknown topic', listOffsets, both('not-there', -1));
  for (const [question, leaderEpoch] of Object.entries({ no: -1, this: broker.leaderEpoch, 'a later': broker.leaderEpoch + 1 })) {
    const partitions = [0, 1, 2].map((partition) => ({ partition, leaderEpoch }));
    await broker.ask(`${question} epoch`, offsetForLeaderEpoch, {
      topics: ['placed', 'not-there'].map((topic) => ({ topic, partitions })),
    });
  }
  const partitions = [{ partition: 0, leaderEpoch: broker.leaderEpoch, currentLeaderEpoch: broker.leaderEpoch + 1 }];
  await broker.ask('under a later epoch', offsetForLeaderEpoch, { topics: [{ topic: 'placed', partitions }] });
  await broker.ask('sizes', describeLogDirs, {
    topics: ['placed', 'not-there'].map((topic) => ({ topic, partitions: [0, 1, 2] })),
  });
  await broker.ask('of nothing', describeLogDirs, { topics: [] });
}

export async function deletedRecords(broker: Interview): Promise<void> {
  const id = await filled(broker, 'cut');
  await broker.topic('compacted', 1, { 'cleanup.policy': 'compact' });
  const cut = (question: string, name: string, offset: number, partitionIndex = 0) =>
    broker.ask(question, deleteRecords, { topics: [{ name, partitions: [{ partitionIndex, offset }] }], timeoutMs: 10_000 });
  const look = async (when: string) => {
    for (const timestamp of [-1, -2, -3, 0]) await broker.ask(`place ${timestamp} ${when}`, listOffsets, both('cut', timestamp));
    for (const fetchOffset of [3, 5, 9])
      await broker.ask(`from ${fetchOffset} ${when}`, fetch, fetching('cut', id, [{ fetchOffset }]));
  };
  for (const offset of [0, 5, 2, 10, -2]) await cut(`before ${offset}`, 'cut', offset);
  await look('behind a cut within a batch');
  await cut('all', 'cut', -1);
  await look('when all is gone');
  await broker.ask('when all is gone', produce, producing('cut', batchAt(0)), byName);
  await cut('of an empty partition', 'cut', -1, 1);
  await cut('of a partition that is none', 'cut', 0, 2);
  for (const name of ['compacted', 'not-there', '__consumer_offsets']) await cut(`of ${name}`, name, 0);
}

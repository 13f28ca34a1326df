import { type Encodable, noTopicId } from '@millrace/protocol/kafka/field';
import { metadata } from '@millrace/protocol/kafka/schema/03-metadata';
import { describeCluster } from '@millrace/protocol/kafka/schema/cluster';
import { saslAuthenticate, saslHandshake } from '@millrace/protocol/kafka/schema/login';
import { createPartitions, createTopics, deleteTopics, describeTopicPartitions } from '@millrace/protocol/kafka/schema/topics';
import type { BrokerProbe } from './probe.js';
import { unknownTopicId } from './producing.js';

type NewTopic = Encodable<typeof createTopics.request.fields>['topics'][number];

export function newTopic(name: string, more: Partial<NewTopic> = {}): NewTopic {
  return { name, numPartitions: 1, replicationFactor: 1, assignments: [], configs: [], ...more };
}

/** The last CreateTopics version whose response omits the topic's configs. `configs.ts` tests those separately. */
export const withoutConfigs = 4;

function naming(names: readonly string[], allowAutoTopicCreation = false) {
  const topics = names.map((name) => ({ name }));
  return { topics, allowAutoTopicCreation, includeClusterAuthorizedOperations: false, includeTopicAuthorizedOperations: false };
}

const assignedTo = (...brokers: readonly (readonly number[])[]) => ({
  numPartitions: -1,
  replicationFactor: -1,
  assignments: brokers.map((brokerIds, partitionIndex) => ({ partitionIndex, brokerIds })),
});

const shapes: Readonly<Record<string, Partial<NewTopic>>> = {
  'default partitions and replicas': { numPartitions: -1, replicationFactor: -1 },
  'no partitions': { numPartitions: 0 },
  'a negative partition count': { numPartitions: -2 },
  'no replicas': { replicationFactor: 0 },
  'a negative replication factor': { replicationFactor: -2 },
  'two replicas': { replicationFactor: 2 },
  'neither partitions nor replicas': { numPartitions: 0, replicationFactor: 0 },
  'a million partitions': { numPartitions: 1_000_000 },
  'a manual assignment': assignedTo([1], [1]),
  'an assignment and a partition count': { ...assignedTo([1]), numPartitions: 1 },
  'an assignment and a replication factor': { ...assignedTo([1]), replicationFactor: 1 },
  'an assignment to an unknown broker': assignedTo([2]),
  'an assignment with a duplicate broker': assignedTo([1, 1]),
  'an assignment without brokers': assignedTo([]),
  'an assignment with a gap': { ...assignedTo(), assignments: [{ partitionIndex: 1, brokerIds: [1] }] },
  'an assignment with a duplicate partition': {
    ...assignedTo(),
    assignments: [0, 0].map((partitionIndex) => ({ partitionIndex, brokerIds: [1] })),
  },
};

export async function creations(broker: BrokerProbe): Promise<void> {
  await broker.topic('there.it_is');
  const create = (label: string, topics: readonly NewTopic[], validateOnly = false) =>
    broker.probe(label, createTopics, { topics, validateOnly }, withoutConfigs);
  const names = [
    'there.it_is',
    'there_it.is',
    '',
    '.',
    '..',
    'no name!',
    'größe',
    'x'.repeat(249),
    'x'.repeat(250),
    '__own',
    '__cluster_metadata',
  ];
  for (const validateOnly of [true, false]) {
    const how = validateOnly ? ', validate only' : '';
    for (const [index, name] of names.entries()) await create(`name ${index}${how}`, [newTopic(name)], validateOnly);
    for (const [index, [label, shape]] of Object.entries(shapes).entries()) {
      await create(`${label}${how}`, [newTopic(`shaped-${index}`, shape)], validateOnly);
    }
    await create(
      `a name twice${how}`,
      ['twice', 'twice', 'alone'].map((name) => newTopic(name)),
      validateOnly,
    );
    await broker.settled();
    await broker.probe(
      `the resulting topics${how}`,
      metadata,
      naming(['twice', 'alone', ...Object.keys(shapes).map((_, index) => `shaped-${index}`)]),
    );
  }
  await create('nothing', []);
}

export async function growth(broker: BrokerProbe): Promise<void> {
  await broker.topic('grown', 2);
  const wanted = (count: number, brokers?: readonly (readonly number[])[], name = 'grown') => {
    return { name, count, assignments: brokers?.map((brokerIds) => ({ brokerIds })) ?? null };
  };
  const grow = (label: string, topics: readonly ReturnType<typeof wanted>[], validateOnly = false) =>
    broker.probe(label, createPartitions, { topics, timeoutMs: 10_000, validateOnly });
  for (const count of [2, 1, 0, -1]) await grow(`to ${count}`, [wanted(count)]);
  await grow('validate only', [wanted(9)], true);
  await grow('twice', [wanted(3), wanted(4)]);
  for (const name of ['not-there', 'no name!']) await grow(`of "${name}"`, [wanted(3, undefined, name)]);
  for (const brokers of [[], [[1], [1]], [[2]], [[1, 1]], [[]], [[1]]])
    await grow(`assigned to ${JSON.stringify(brokers)}`, [wanted(3, brokers)]);
  await grow('by two', [wanted(5)]);
  await broker.settled();
  await broker.probe('after adding partitions', metadata, naming(['grown']));
}

export async function deletions(broker: BrokerProbe): Promise<void> {
  const [one, other] = [await broker.topic('gone-1'), await broker.topic('gone-2')];
  await broker.topic('gone-3');
  const named = (name: string) => ({ name, topicId: noTopicId });
  const remove = (label: string, topics: readonly { name?: string; topicId: typeof one }[]) =>
    broker.probe(label, deleteTopics, { topics, timeoutMs: 10_000 });
  for (const name of ['not-there', 'no name!', '']) await remove(`of "${name}"`, [named(name)]);
  await remove('an unknown id', [{ topicId: unknownTopicId }]);
  await remove('by neither name nor id', [{ topicId: noTopicId }]);
  await remove('by name and id', [{ name: 'gone-1', topicId: one }]);
  await remove('a name twice', [named('gone-1'), named('gone-1')]);
  await remove('an id twice', [{ topicId: one }, { topicId: one }]);
  await remove('once by name, once by id', [named('gone-twice'), { topicId: await broker.topic('gone-twice') }]);
  await remove('by name', [named('gone-1')]);
  await remove('by id', [{ topicId: other }]);
  await remove('by id again', [{ topicId: other }]);
  const topicNames = ['gone-3', 'not-there', 'gone-4', 'gone-4'];
  await broker.probe('version 1', deleteTopics, { topics: [], topicNames, timeoutMs: 10_000 }, 1);
  await broker.settled();
  await broker.probe('after the deletions', metadata, naming(['gone-1', 'gone-2', 'gone-3']));
}

export async function descriptions(broker: BrokerProbe): Promise<void> {
  const topicId = await broker.topic('listed-a', 3);
  await broker.topic('listed-b', 2);
  for (let version = 0; version <= 13; version += 1)
    await broker.probe(`version ${version}`, metadata, naming(['listed-a'], true), version);
  const odd = ['not-there', 'no name!', 'listed-a', 'listed-a'];
  await broker.probe('odd names', metadata, naming([...odd, '']));
  await broker.probe('no topics', metadata, naming([]));
  await broker.probe('names with auto-creation allowed', metadata, naming(['auto-created', 'no name!', ''], true));
  await broker.settled();
  await broker.probe('the auto-created topic', metadata, naming(['auto-created']));
  const byId = [topicId, unknownTopicId].map((id) => ({ topicId: id, name: null }));
  for (const version of [11, 12])
    await broker.probe(`by ids in version ${version}`, metadata, { ...naming([]), topics: byId }, version);
  const allowed = { includeClusterAuthorizedOperations: true, includeTopicAuthorizedOperations: true };
  await broker.probe('authorized operations', metadata, { ...naming(['listed-b', 'not-there']), ...allowed }, 10);

  const page = (label: string, names: readonly string[], responsePartitionLimit = 2000, from?: readonly [string, number]) => {
    const cursor = from === undefined ? null : { topicName: from[0], partitionIndex: from[1] };
    return broker.probe(label, describeTopicPartitions, {
      topics: names.map((name) => ({ name })),
      responsePartitionLimit,
      cursor,
    });
  };
  const both = ['listed-b', 'listed-a'];
  await page('odd names', odd);
  for (const limit of [0, 2, 3, 5]) await page(`${limit} partitions`, both, limit);
  for (const from of [
    ['listed-a', 2],
    ['listed-b', 0],
    ['listed-a', 3],
    ['listed-a', 9],
    ['listed-a', -1],
    ['listed-c', 0],
  ] as const) {
    await page(`from ${from.join(' ')}`, both, 2, from);
  }

  for (const endpointType of [0, 1, 2]) {
    const request = { includeClusterAuthorizedOperations: true, endpointType, includeFencedBrokers: true };
    await broker.probe(`endpoints of type ${endpointType}`, describeCluster, request);
  }
  await broker.probe('without security', saslHandshake, { mechanism: 'PLAIN' });
  await broker.probe('without security', saslAuthenticate, { authBytes: Buffer.from('\0me\0secret') });
}

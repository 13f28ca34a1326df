import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { type KafkaBroker, startKafkaOf } from '../../bench/peers/kafka.js';
import { isThere } from '../../bench/peers/outcome.js';
import { describeConfigs } from '../../ts/wire/kafka/schema/32-describe-configs.js';
import { newDirectory, removeDirectoriesAfterwards } from '../log/directory.js';
import { killAll, type RunningNode, startNode } from '../node/process.mjs';
import { changedConfigs, configValues, shownConfigs } from './beside-kafka/configs.js';
import { differencesOf } from './beside-kafka/facts.js';
import { coordinatorsReady, members, offsets, staticMembers, strangers } from './beside-kafka/groups.js';
import { Interview } from './beside-kafka/interview.js';
import { known } from './beside-kafka/known.js';
import { addresses, batches, idempotence, topicRules } from './beside-kafka/producing.js';
import { deletedRecords, fetches, fetchSessions, places } from './beside-kafka/reading.js';
import { creations, deletions, descriptions, growth } from './beside-kafka/topics.js';
import { installedJars } from './java.js';

// The same requests, most of them at some edge, to a node and to Apache Kafka: nobody here says what the answers should be. They have to
// be the same, but for what beside-kafka/known.ts names with its reason.

removeDirectoriesAfterwards();

let node: RunningNode;
let kafka: KafkaBroker;
let configNames: readonly string[] = [];

beforeAll(async () => {
  node = await startNode(join(await newDirectory(), 'data'), ['--group-initial-rebalance-delay-ms', '0']);
  const started = await startKafkaOf(await installedJars('../../bench/peers/kafka'), join(await newDirectory(), 'kafka'));
  if (!isThere(started)) throw new Error(started.lacks);
  kafka = started.value;
  const theirs = new Interview(kafka.address);
  await Promise.all([new Interview(node.kafka), theirs].map(coordinatorsReady));
  const resources = [{ resourceType: 2, resourceName: '__consumer_offsets', configurationKeys: null }];
  const { results } = await theirs.aside(describeConfigs, { resources, includeDocumentation: false });
  configNames = results.flatMap(({ configs }) => configs.map(({ name }) => name)).sort();
});
afterAll(async () => {
  killAll();
  await kafka?.end('SIGKILL');
});

const subjects = {
  ...{ addresses, batches, topicRules, idempotence, fetches, fetchSessions, places, deletedRecords },
  ...{ creations, growth, deletions, descriptions, shownConfigs, changedConfigs },
  configValues: (broker: Interview) => configValues(broker, configNames),
  ...{ strangers, members, staticMembers, offsets },
};

const explained = known.flatMap(({ lines }) => lines);
const met = new Set<RegExp>();

test.each(Object.entries(subjects))('%s', async (_, questions) => {
  const [ours, theirs] = [new Interview(node.kafka), new Interview(kafka.address)];
  await Promise.all([ours, theirs].map(questions));
  const theirFacts = theirs.facts();
  const lines = [...ours.facts()].flatMap(([question, facts]) =>
    differencesOf(facts, theirFacts.get(question) ?? {}).map((line) => `${question} ${line}`),
  );
  for (const pattern of explained) if (lines.some((line) => pattern.test(line))) met.add(pattern);
  expect(lines.filter((line) => !explained.some((pattern) => pattern.test(line)))).toEqual([]);
});

test('every difference that is known is still one', () => {
  expect(explained.filter((pattern) => !met.has(pattern))).toEqual([]);
});

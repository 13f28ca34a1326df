// Sets every limit that a token, a rule set, a quota, a request or a topic has to its extremes. 2^31 overflows a timer and Kafka's
// integers, and 2^32 wraps to 0 in Rust's u32. After each case, the nodes must come to rest and serve an honest client.

import { type TopicId, topicIdBytes } from '@millrace/protocol/ids';
import { produce } from '@millrace/protocol/kafka/schema/00-produce';
import { fetch } from '@millrace/protocol/kafka/schema/01-fetch';
import { batchOf } from '@millrace/protocol/records/build';
import { partitionOfKey } from '@millrace/protocol/records/murmur2';
import { visitorLimitNames } from '@millrace/protocol/security/visitor';
import { topicConfigs } from '@millrace/protocol/topic-config';
import protobuf from 'protobufjs';
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest';
import { loadProtocol } from '#protocol-types';
import { ProcessCluster } from '../../support/cluster-process.mjs';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { connectWith } from '../../support/kafka/sasl.js';
import { killAll } from '../../support/node-process.mjs';
import { errorsIn } from '../../support/security/kafka-acls.js';
import { fetchFrom, produceTo } from '../../support/security/kafka-cases.js';
import { extremes, grants, LimitSite, type Message, siteOptions, uses } from '../../support/security/limit-site.js';
import { securityOptions } from '../../support/security/secured-node.js';
import { errorNamesIn, logIn, rest } from '../../support/security/web-clients.js';

let site: LimitSite;
let cluster: ProcessCluster;
let smallId: TopicId;

removeDirectoriesAfterwards();
beforeAll(async () => {
  const options = [...(await securityOptions()), ...siteOptions];
  const optionsOf = (nodeId: number) => ['--kafka', `SASL_PLAINTEXT://${cluster.addressesOf(nodeId).kafka}`];
  cluster = await ProcessCluster.plan(await newDirectory(), { options, optionsOf });
  await Promise.all(cluster.nodeIds.map((nodeId) => cluster.start(nodeId)));
  site = await LimitSite.start(cluster.nodeIds.map((nodeId) => cluster.node(nodeId)));
  smallId = (await site.admin.admin.listTopics(['small']))[0]?.topicId as TopicId;
}, 120_000);
afterAll(() => site.close());
afterAll(killAll);

const key = Buffer.from('row-1');
const partition = partitionOfKey(key, 3);
const restUses = [
  [`GET /api/v1/topics/large/partitions/${partition}/records`],
  [`GET /api/v1/topics/large/partitions/${partition}/records?keyPrefix=row-`],
  ['GET /api/v1/topics/large/latest?key=row-1'],
  ['POST /api/v1/topics/written/records', { records: [{ key: 'row-1', value: 1 }] }],
] as const;

/** Writes to and reads from the leader of a partition. */
async function useKafka(token: string): Promise<readonly unknown[]> {
  const [{ topicId, partitions } = expect.unreachable()] = await site.admin.admin.listTopics(['events']);
  const { kafka } = cluster.addressesOf(partitions[0]?.leaderId ?? 0);
  const socket = await connectWith(kafka, { mechanism: 'OAUTHBEARER', secret: token });
  onTestFinished(() => socket.close());
  const topic = { name: 'events', topicId: topicId as TopicId };
  return errorsIn([await socket.request(produce, 12, produceTo(topic)), await socket.request(fetch, 12, fetchFrom(topic))]);
}

/**
 * Makes every use of every protocol at once, each with its own token. A large limit must allow all of them. A small one may reject
 * a use or delay it for days, so those are not awaited.
 */
async function useEverything(value: number, newToken: () => Promise<string>): Promise<void> {
  const runs: Readonly<Record<string, (token: string) => Promise<readonly unknown[]>>> = {
    ...Object.fromEntries(Object.entries(uses).map(([name, use]) => [name, (token: string) => site.run(token, use)])),
    ...Object.fromEntries(
      restUses.map(([request, json]) => [
        request,
        async (token: string) => {
          const { status, body } = await rest(site.nextNode().url, { token }, request, json);
          if (status === 500) throw new Error(JSON.stringify(body));
          return status === 200 ? [] : [body];
        },
      ]),
    ),
    Kafka: (token) => useKafka(token).catch((error) => [error]),
  };
  const tokens = await Promise.all(Object.keys(runs).map(newToken));
  const failures = Object.entries(runs).map(async ([name, run], at) =>
    (await run(tokens[at] ?? '')).map((error) => [name, error]),
  );
  if (value >= 2 ** 31) expect((await site.watch.during(Promise.all(failures))).flat()).toEqual([]);
  await site.expectUnharmed();
}

const casesOf = <Name>(names: readonly Name[], values = extremes) =>
  names.flatMap((name) => values.map((value) => [name, value] as const));

describe('limits of a client', { timeout: 120_000 }, () => {
  test.for(casesOf(visitorLimitNames))('a token with %s %d', ([name, value]) =>
    useEverything(value, () => site.tokenOf({ ...grants, allowKafka: true, limits: { [name]: value } })),
  );

  test.for(extremes)('a rule set with every limit at %d', async (value) => {
    const limits = Object.fromEntries(visitorLimitNames.map((name) => [name, value]));
    await site.admin.admin.setVisitorRules({ name: 'extreme', ...grants, limits });
    await useEverything(value, () => site.tokenOf({ rules: 'extreme', subject: site.newName(), allowKafka: true }, site.admin));
  });

  test.for(visitorLimitNames)('%s 0 is refused in a token and in a rule set', async (name) => {
    const limits = { [name]: 0 };
    await expect(site.tokenOf({ ...grants, limits })).rejects.toThrow(/limits/);
    await expect(site.admin.admin.setVisitorRules({ name: 'zero', ...grants, limits })).rejects.toThrow(/limits/);
  });

  const quotas = ['producer_byte_rate', 'consumer_byte_rate', 'request_percentage', 'max_connections'];
  const quotaCases = [...casesOf(quotas, [...extremes, 2 ** 63]), ...casesOf(['request_percentage'], [Number.MIN_VALUE, 1e-9])];

  test.for(quotaCases)('a quota of %s %d, for a user and for its visitors', async ([name, value]) => {
    const count = 2 * (Object.keys(uses).length + restUses.length + 1);
    const tokens = await Promise.all(
      Array.from({ length: count }, (_, at) => site.tokenOf(at < count / 2 ? {} : { ...grants, allowKafka: true })),
    );
    // Each client ID has the whole quota.
    const entity = { user: 'alice', clientId: null };
    await site.admin.admin.setQuotas(entity, { [name]: value });
    onTestFinished(() => site.admin.admin.setQuotas(entity, { [name]: null }));
    while (tokens.length > 0) await useEverything(value, async () => tokens.pop() ?? '');
  });

  test.for(extremes)('a token with a lifetime of %d ms', async (lifetimeMs) =>
    useEverything(lifetimeMs, () => site.tokenOf({ ...grants, allowKafka: true, lifetimeMs })),
  );
});

/** Conversations in which a user sets numbers. The test changes one field of the last message at a time. */
function conversations(name: string): readonly (readonly Message[])[] {
  const [subscriptionId, credit, start] = [1, 1 << 20, { beginning: {} }];
  const [groupId, memberId, topics] = [name, name.padEnd(22, 'a'), ['small']];
  const topicId = topicIdBytes(smallId);
  const joinQueue = { joinQueue: { groupId, memberId, topics, start } };
  const joinGroup = { joinGroup: { groupId, memberId, topics } };
  const reads = ['small', 'large'].flatMap((topic) => {
    const filter = { keys: { prefixes: [Buffer.from('row-')] } };
    const opening = [
      { openTable: { subscriptionId, topic, credit } },
      { openTable: { subscriptionId, topic, credit, last: 5 } },
      { subscribe: { subscriptionId, topic, credit, start } },
      { subscribe: { subscriptionId, topic, credit, start, filter } },
    ];
    const others = [{ history: { topic, limit: 5 } }, { getRecord: { topic, key } }, { fetch: { topic, partition } }];
    return [...opening.map((open) => [open, { credit: { subscriptionId } }]), ...[...opening, ...others].map((each) => [each])];
  });
  const entries = [{ topic: 'written', partition, batch: batchOf([{ key, value: key, timestamp: Date.now() }]) }];
  return [
    ...reads,
    [{ subscribe: { subscriptionId, topic: 'large', credit, start: { timestampMs: 0 } } }],
    [{ subscribe: { subscriptionId, topic: 'large', credit, start: { position: { offset: 1 } } } }],
    [{ fetch: { topic: 'large', partition, minBytes: 2 ** 31, maxWaitMs: 10 } }],
    [{ listOffsets: { topic: 'large', at: { timestampMs: 0 } } }],
    [{ produce: { entries } }],
    [{ writeRecord: { topic: 'written', key, change: { value: key, writeId: name, ifOffset: 0, position: { offset: 1 } } } }],
    [{ initTransactions: { transactionalId: name, timeoutMs: 1000 } }],
    [{ createTopic: { name, partitions: 1, replicationFactor: 1, validateOnly: true } }],
    [joinGroup],
    [joinGroup, { groupHeartbeat: { memberId } }],
    [joinGroup, { commitProgress: { groupId, memberId, serverId: 'server', topic: 'small', topicId, timeoutMs: 1000 } }],
    [joinQueue],
    [joinQueue, { acquire: { memberId, maxRecords: 1 } }],
    [joinQueue, { queueHeartbeat: { groupId, memberId } }],
  ];
}

/** Returns a copy of the message for each of its numeric fields, in which that field has the value, or the largest that it can. */
function variantsOf(message: object, type: protobuf.Type, value: number): readonly object[] {
  return type.fieldsArray.flatMap(({ name, type, resolvedType, repeated, partOf }) => {
    const content: unknown = Reflect.get(message, name);
    if (repeated || (content === undefined && partOf?.isProto3Optional === false)) return [];
    const nested = resolvedType instanceof protobuf.Type && content ? variantsOf(content, resolvedType, value) : [];
    const contents = type === 'uint64' ? [value] : type === 'uint32' ? [Math.min(value, 2 ** 32 - 1)] : nested;
    return contents.map((each) => ({ ...message, [name]: each }));
  });
}

describe('numbers in a request', { timeout: 180_000 }, () => {
  const clientMessage = loadProtocol().root.lookupType('ClientMessage');

  test('the conversations succeed with ordinary numbers', async () => {
    const token = await site.tokenOf({});
    const errors: string[] = [];
    for (const index of conversations('').keys())
      errors.push(
        ...(await site.run(token, { messages: conversations(site.newName())[index] ?? [] })).map((error) => `${index} ${error}`),
      );
    // The conditional write has not read its key.
    expect(errors).toEqual([expect.stringContaining('conflict')]);
    await site.expectUnharmed();
  });

  test.for(extremes)('a job that is released for %d ms', async (value) => {
    const client = await logIn(site.nextNode().gateway, { token: await site.tokenOf({}) });
    onTestFinished(() => client.close());
    const [groupId, memberId] = [site.newName(), site.newName().padEnd(22, 'a')];
    await client.request({ joinQueue: { groupId, memberId, topics: ['small'], start: { beginning: {} } } });
    const { topicId, partition, ranges } = await vi.waitUntil(async () => {
      const response = await client.request({ acquire: { memberId, maxRecords: 1, maxWaitMs: 500 } });
      return response.body === 'acquire' && response.acquire.partitions.find(({ ranges }) => ranges.length > 0);
    }, 60_000);
    const release = { ...ranges[0], topicId, partition, type: 2, delayMs: Math.min(value, 2 ** 32 - 1) };
    const response = await client.request({ acknowledge: { groupId, memberId, ranges: [release] } });
    expect(errorNamesIn(response).filter((name) => value < 2 ** 31 || name !== 'invalid-request')).toEqual([]);
    await site.expectUnharmed();
  });

  test.for(casesOf(['user', 'visitor']))('every field of a WebSocket message of a %s at %d', async ([kind, value]) => {
    for (const [index, conversation] of conversations('').entries()) {
      const variantsCount = variantsOf(conversation.at(-1) ?? {}, clientMessage, value).length;
      const runs = Array.from({ length: variantsCount }, async (_, variant) => {
        const messages = [...(conversations(site.newName())[index] ?? [])];
        const last = variantsOf(messages.pop() ?? {}, clientMessage, value)[variant] as Message;
        const token = await site.tokenOf(kind === 'user' ? {} : grants);
        const run = site.run(token, { messages: [...messages, last] });
        // The node may hold these requests for long.
        if (!('fetch' in last || 'acquire' in last || 'getRecord' in last)) await run;
      });
      await site.watch.during(Promise.all(runs));
    }
    await site.expectUnharmed();
  });

  test.for(extremes)('every number of a REST request at %d', async (value) => {
    const records = `/api/v1/topics/large/partitions/${partition}/records`;
    const [record, id] = [{ key: 'row-1', value: 1 }, site.newName()];
    const requests: readonly (readonly [string, object?])[] = [
      ...['limit=', 'from=', 'from=@'].flatMap((query) =>
        ['', '&keyPrefix=row-'].map((filter) => [`GET ${records}?${query}${value}${filter}`] as const),
      ),
      [`GET /api/v1/topics/large/partitions/${value}/records`],
      [`GET /api/v1/topics/large/partitions/0/first-record?from=${value}`],
      [`GET /api/v1/topics/large/volume?partition=${value}`],
      ...['toMs', 'durationMs', 'points'].map((name) => [`GET /api/v1/topics/large/history?${name}=${value}`] as const),
      ...['limit', 'fromMs', 'toMs', 'atMs'].map((name) => ['POST /api/v1/topics/large/search', { [name]: value }] as const),
      ...['timestamp', 'partition'].map(
        (name) => ['POST /api/v1/topics/events/records', { records: [{ ...record, [name]: value }] }] as const,
      ),
      ...['atMs', 'delayMs', 'everyMs'].map(
        (name) => ['POST /api/v1/topics/events/schedule', { jobs: [{ id: id + name, record, [name]: value }] }] as const,
      ),
      ['POST /api/v1/topics/events/schedule', { cancel: [`${id}everyMs`] }],
    ];
    const token = await site.tokenOf({});
    for (const [request, json] of requests) {
      const response = await site.watch.during(rest(site.nextNode().url, { token }, request, json));
      expect(response.status, `${request} ${JSON.stringify([json, response.body])}`).toBeLessThan(500);
    }
    await site.expectUnharmed();
  });

  const numericConfigs = Object.entries(topicConfigs).flatMap(([name, { type }]) => (/^(int|long)$/.test(type) ? [name] : []));

  test.for(extremes)('every numeric config of a state topic at %d', async (value) => {
    const token = await site.tokenOf({});
    const created: string[] = [];
    for (const config of numericConfigs) {
      const topic = site.newName();
      const configs = { 'cleanup.policy': 'compact', 'key.partitioner': 'murmur2', [config]: `${value}` };
      const creation = { createTopic: { name: topic, partitions: 1, replicationFactor: 2, configs } };
      if ((await site.run(token, { messages: [creation] })).includes('invalid-config')) continue;
      created.push(topic);
      const entries = [{ topic, batch: batchOf([{ key, value: key, timestamp: Date.now() }]) }];
      const writes = [{ produce: { entries } }, { produce: { entries } }];
      const messages = [...writes, { openTable: { subscriptionId: 1, topic, credit: 1 << 20 } }, { getRecord: { topic, key } }];
      await site.watch.during(site.run(token, { messages }));
    }
    expect(created.length).toBeGreaterThan(numericConfigs.length / 2);
    await site.expectUnharmed();
    for (const topic of created) await site.admin.admin.deleteTopic(topic);
  });
});

test('one topic has fit the views, another has not, and every rate has delayed a client', async () => {
  expect(await site.total('complete_views')).toBeGreaterThan(0);
  expect(await site.total('incomplete_views')).toBeGreaterThan(0);
  for (const quota of ['producer_byte_rate', 'consumer_byte_rate', 'request_percentage'])
    expect(await site.total('quota_throttles_total', quota), quota).toBeGreaterThan(0);
});

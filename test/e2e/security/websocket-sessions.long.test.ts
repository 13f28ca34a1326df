// Fuzzes whole WebSocket sessions on a secured cluster with more nodes than replicas. For a longer run with other inputs, set
// TEST_SECONDS or RANDOM_TEST_SCALE, and TEST_SEED. The sessions run side by side, so a seed repeats their start but not their races.

import { setTimeout as sleep } from 'node:timers/promises';
import { inspect } from 'node:util';
import { gunzipSync } from 'node:zlib';
import { connect, defineTopic, type Client as Sdk, text } from '@millrace/client';
import type { ClientMessage, ServerMessage } from '@millrace/protocol/proto/generated/messages';
import { type Draft, decodeServerMessage, encodeClientMessage } from '@millrace/protocol/proto/messages';
import { visitorLimitNames } from '@millrace/protocol/security/visitor';
import { afterAll, expect, test, vi } from 'vitest';
import { Random } from '../../fault/crash/kill/random.mjs';
import { ProcessCluster } from '../../support/cluster-process.mjs';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import {
  partitionsCount,
  RandomMessages,
  randomLimits,
  requestNames,
  topicKinds,
  topicPrefix,
} from '../../support/gateway/random-messages.js';
import { keptTopics, StateMemory, stateFeatures } from '../../support/gateway/state-memory.js';
import { currentMetricsOf, totalOf } from '../../support/metrics.js';
import { killAll } from '../../support/node-process.mjs';
import { randomRuns, testSeed } from '../../support/random-runs.js';
import { aclOf } from '../../support/security/kafka-acls.js';
import { password, securityOptions } from '../../support/security/secured-node.js';
import { errorNamesIn, logIn, userAuth } from '../../support/security/web-clients.js';
import { ThreadWatch } from '../../support/thread-watch.js';

removeDirectoriesAfterwards();
afterAll(killAll);

const sessionsCount = randomRuns(200);
/** Further sessions start until this time has passed. */
const durationMs = 1000 * Number(process.env['TEST_SECONDS'] ?? 0);
/** Above the longest time for which the node holds a request. */
const responseMsMax = 90_000;
const marks = { forAll: 'in the topic secret', forVisitors: 'under a key of another visitor' };
const topics = Object.entries(topicKinds).map(([name, kind]) =>
  defineTopic(topicPrefix + name, { ...(kind && { kind }), partitions: partitionsCount, replicationFactor: 2 }),
);

/** Returns the bytes of a message that the node has compressed. */
function inflated(message: ServerMessage): Buffer {
  if (message.body === 'rows' && message.rows.compressed.length > 0) return gunzipSync(message.rows.compressed);
  return message.body === 'history' && message.history.isCompressed ? gunzipSync(message.history.batches) : Buffer.alloc(0);
}

/** Runs one session, counts the node's messages by request and error, and throws if the node breaks the protocol. */
async function runSession(seed: number, gateways: readonly string[], admin: Sdk, counts: Map<string, number>): Promise<void> {
  const random = new Random(seed);
  const count = (outcome: string) => void counts.set(outcome, (counts.get(outcome) ?? 0) + 1);
  const isVisitor = random.chance(0.45);
  const own = [...topics, ...Object.values(keptTopics)].map((topic) => ({ topic, keyPrefixes: ['own/'] }));
  const limits = isVisitor && random.chance(0.7) ? randomLimits(random) : {};
  const reads = random.chance(0.5) ? { readTopics: own } : { historyTopics: own };
  const visitor = { ...(random.chance(0.7) && { subject: `${seed}` }), ...reads, writeTopics: own, limits };
  const issuer = await connect(gateways.join(), { auth: userAuth('alice') });
  const { token } = await issuer.admin.issueToken(isVisitor ? visitor : {});
  await issuer.destroy();
  const client = await logIn(random.pick(gateways), { token });
  for (const [name, value] of client.closed ? [] : Object.entries(limits))
    count(`a ${value < 2 ** 31 ? 'small' : 'large'} ${name}`);
  const state = new StateMemory(random, isVisitor, count);
  const messages = new RandomMessages(random, token, state);
  const pending = new Map<number, { name: string; subscriptionId?: number; message: Draft<ClientMessage> }>();
  const [subscribed, history, problems] = [new Map<number, number>(), [] as unknown[], [] as string[]];
  let isMutated = false;

  client.socket.removeAllListeners('message').on('message', (bytes: Buffer) => {
    const decoded = decodeServerMessage(bytes);
    if (!decoded.ok) return void problems.push('a message cannot be decoded');
    const message = decoded.value;
    const hasSecret = (part: Buffer) => part.includes(marks.forAll) || (isVisitor && part.includes(marks.forVisitors));
    if (hasSecret(bytes) || hasSecret(inflated(message))) problems.push('a secret has leaked');
    const { body = '', requestId } = message;
    const request = pending.get(requestId);
    history.push(message);
    if (errorNamesIn(message).includes('internal')) problems.push('an internal error');
    if (requestId !== 0 && !pending.delete(requestId) && !isMutated) problems.push(`an unasked response ${requestId}`);
    count([request?.name ?? body, ...errorNamesIn(message)].join(' '));
    state.onReceived(message, request?.message);
    const pushedId =
      message.body === 'push' ? message.push.subscriptionId : message.body === 'rows' ? message.rows.subscriptionId : 0;
    if (pushedId !== 0 && !subscribed.has(pushedId) && !isMutated) problems.push(`data for the closed subscription ${pushedId}`);
    // A later request may have opened the same ID again, and may even have been answered first.
    const closedId = body === 'unsubscribe' ? (request?.subscriptionId ?? 0) : undefined;
    if (closedId !== undefined && (subscribed.get(closedId) ?? 0) < requestId) subscribed.delete(closedId);
    if (message.body !== 'error' && message.body !== 'metadata') messages.learn(message);
  });

  for (let requestId = 2, endId = random.between(20, 150); requestId < endId && client.closed === undefined; requestId++) {
    const message = messages.next();
    const [name = '', { subscriptionId } = {}] = Object.entries(message)[0] as [string, { subscriptionId?: number }];
    if (name !== 'credit') pending.set(requestId, { name, message, ...(subscriptionId !== undefined && { subscriptionId }) });
    if (name === 'subscribe' || name === 'openTable') subscribed.set(subscriptionId ?? 0, requestId);
    const bytes = Buffer.from(encodeClientMessage({ ...message, requestId: name === 'credit' ? 0 : requestId }));
    history.push({ requestId, ...message });
    state.onSent(message);
    if (random.chance(0.002)) {
      isMutated = true;
      bytes[random.between(0, bytes.length - 1)] = random.between(0, 255);
    }
    const splitAt = random.chance(0.1) ? random.between(0, bytes.length) : 0;
    if (splitAt > 0) client.socket.send(bytes.subarray(0, splitAt), { fin: false });
    client.socket.send(bytes.subarray(splitAt));
    if (random.chance(0.01)) client.stall();
    else if (random.chance(0.3)) client.resume();
    // The next message needs the response to these.
    const waits = random.chance(0.7) ? (/^(getRecord|history)$/.test(name) ? 100 : 20) : 0;
    for (let waited = 0; waited < waits && pending.has(requestId); waited++) await sleep(3);
  }
  client.resume();
  const endMs = performance.now() + (isMutated || random.chance(0.5) ? Number.NEGATIVE_INFINITY : responseMsMax);
  while (pending.size > 0 && client.closed === undefined && performance.now() < endMs) await sleep(10);
  if (pending.size > 0 && client.closed === undefined && endMs > 0) problems.push(`no response to ${inspect(pending)}`);
  client.close();
  const options = { depth: 6, maxArrayLength: 400, maxStringLength: 60, breakLength: Number.POSITIVE_INFINITY, compact: true };
  if (problems.length > 0)
    throw new Error(
      `session ${seed} with ${inspect(limits)}: ${problems}\n${history.map((each) => inspect(each, options).slice(0, 600)).join('\n')}`,
    );
  // Sessions delete topics.
  for (const topic of random.chance(0.3) ? topics : []) await refill(admin, topic);
}

async function refill(admin: Sdk, topic: (typeof topics)[number]): Promise<void> {
  // A session may have created it with other configs.
  const [found] = await admin.admin.listTopics([topic.name]).catch(() => []);
  if (found !== undefined && found.kind !== (topic.kind ?? 'events'))
    await admin.admin.deleteTopic(topic.name).catch(() => undefined);
  const producer = admin.producer({ deliveryTimeoutMs: 2000 });
  await producer.send({ topic, key: 'other/b', value: marks.forVisitors }).catch(() => undefined);
  await producer.close().catch(() => undefined);
}

async function fillKept(admin: Sdk, name: string, rowsCount: number): Promise<void> {
  const configs = { 'segment.bytes': '1048576', 'min.compaction.lag.ms': '1000' };
  const topic = defineTopic(name, { kind: 'state', partitions: partitionsCount, replicationFactor: 2, configs });
  const producer = admin.producer();
  const rows = Array.from({ length: rowsCount }, (_, row) => ({ key: `own/${row}`, value: 'x'.repeat(600) }));
  await Promise.all([...rows, { key: 'other/b', value: marks.forVisitors }].map((row) => producer.send({ topic, ...row })));
  await producer.close();
  await admin.admin.createAcls((['read', 'write'] as const).map((use) => aclOf('topic', name, use, { principal: 'User:alice' })));
}

test('random sessions get one response to each request and no forbidden record, stall no thread, disturb no other client, and leave nothing behind', {
  timeout: 240_000 + 2000 * sessionsCount + durationMs,
}, async () => {
  const cluster = await ProcessCluster.start(await newDirectory(), {
    options: [...(await securityOptions()), '--num-partitions', `${partitionsCount}`, '--latest-values-memory', '384KiB'],
  });
  const watch = await ThreadWatch.start(cluster.nodeIds.map((nodeId) => cluster.node(nodeId)));
  const admin = await connect(cluster.gateways.join(), { auth: userAuth('admin') });
  const resources = ['topic', 'group', 'transactional-id'] as const;
  await admin.admin.createAcls(
    resources.map((type) => aclOf(type, topicPrefix, 'all', { patternType: 'prefixed', principal: 'User:alice' })),
  );
  await admin.admin.createTopic('secret', { partitions: 1 });
  for (const topic of topics) await refill(admin, topic);
  await fillKept(admin, keptTopics.small, 10);
  await fillKept(admin, keptTopics.large, 700);

  const received: unknown[] = [];
  const consumer = admin.consumer({ topics: ['secret'], from: 'beginning', valueDeserializer: text.deserialize });
  const consuming = (async () => {
    for await (const { value } of consumer) received.push(value);
  })();
  const producer = admin.producer();
  const [sent, counts] = [[] as string[], new Map<string, number>()];
  let started = 0;
  const endMs = performance.now() + durationMs;
  const fuzz = async () => {
    while (started < sessionsCount || performance.now() < endMs) {
      if (started % 1000 === 999) console.log(`${started + 1} sessions so far`);
      const value = `${marks.forAll} ${started}`;
      const seed = testSeed * 1_000_000 + started++;
      sent.push(value);
      await Promise.all([producer.send({ topic: 'secret', value }), runSession(seed, cluster.gateways, admin, counts)]);
    }
  };
  await watch.during(Promise.all(Array.from({ length: 16 }, fuzz)));
  console.log(`${started} sessions`, [...counts].sort().join('; '));

  await vi.waitFor(() => expect(received).toEqual(sent), 60_000);
  await consumer.close();
  await consuming;
  await admin.close();
  await watch.untilQuiet();
  watch.close();
  const neverSucceeding = ['hello', 'importBatches'];
  const expected = [...requestNames, 'push', 'rows', 'event', 'groupAssignment'].filter(
    (name) => !neverSucceeding.includes(name),
  );
  const limits = visitorLimitNames.flatMap((name) => [`a small ${name}`, `a large ${name}`]);
  expect([...expected, ...stateFeatures, 'writeRecord conflict', ...limits].filter((name) => !counts.has(name))).toEqual([]);
  const all = await Promise.all(cluster.nodeIds.map((nodeId) => currentMetricsOf(cluster.node(nodeId).url, `admin:${password}`)));
  const reached = [
    ['complete_views'],
    ['incomplete_views'],
    ['latest_values_evicted_bytes_total'],
    ['quota_throttles_total', 'consumer_byte_rate'],
  ];
  const isReached = ([name, label]: string[]) => all.some((metrics) => totalOf(`millrace_gateway_${name}`, metrics, label) > 0);
  expect(reached.filter((metric) => !isReached(metric))).toEqual([]);
  const gauges = ['subscriptions', 'unsent_bytes', 'queued_append_bytes', 'delayed_fetches', 'websocket_stalled_connections'];
  for (const nodeId of cluster.nodeIds) {
    const { url, log } = cluster.node(nodeId);
    await vi.waitFor(async () => {
      const metrics = await currentMetricsOf(url, `admin:${password}`);
      expect(gauges.filter((name) => totalOf(`millrace_gateway_${name}`, metrics) !== 0)).toEqual([]);
    }, 60_000);
    expect(log.filter((line) => /"level":"?(error|fatal|50|60)/.test(line))).toEqual([]);
  }
});

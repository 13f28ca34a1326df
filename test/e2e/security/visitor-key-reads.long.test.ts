// Visitors read by key through a node that has no replica, so the node that does the work does not know them.

import { type Client, connect } from '@millrace/client';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { ProcessCluster } from '../../support/cluster-process.mjs';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { asText, fill, indexed, loadHistory, multiples, patience } from '../../support/key-index.js';
import { killAll, type RunningNode } from '../../support/node-process.mjs';
import { securityOptions } from '../../support/security/secured-node.js';
import { logIn, rest, userAuth } from '../../support/security/web-clients.js';

const count = 600_000;
let root: Client;
let outsider: RunningNode;
let untilIndexed: () => Promise<void>;
let serial = 0;

removeDirectoriesAfterwards();
afterAll(async () => {
  await root.destroy();
  await killAll();
});
beforeAll(async () => {
  const cluster = await ProcessCluster.start(await newDirectory(), { size: 2, votersCount: 1, options: await securityOptions() });
  root = await connect(cluster.gateways, { auth: userAuth('admin') });
  await root.admin.createAcls([{ principal: 'User:ANONYMOUS', resourceType: 'topic', resourceName: 't', operation: 'all' }]);
  await root.admin.createTopic('t', { partitions: 1, replicationFactor: 1, configs: { 'key.index': 'on' } });
  const { topicId, partitions } = await root.admin.describeTopic('t');
  const leader = partitions[0]?.replicas[0] ?? 0;
  outsider = cluster.node(3 - leader);
  await fill(cluster.addressesOf(leader).kafka, 't', [0, count], (number) => (number === 1 ? 'rare' : 'busy'));
  untilIndexed = () => indexed(cluster.dataOf(leader), topicId, count);
}, 120_000);

async function tokenOf(subject: string) {
  const { token } = await root.admin.issueToken({ subject, readTopics: ['t'] });
  await expect.poll(async () => (await rest(outsider.url, { token }, 'GET /api/v1/topics')).status, patience).toBe(200);
  return { token };
}

const isNamed = (subject: string) => outsider.log.some((line) => line.includes('reads by key') && line.includes(subject));

test('a visitor that repeats long REST reads is named in the log', { timeout: 120_000 }, async () => {
  await untilIndexed();
  const auth = await tokenOf('scraper');
  const read = () =>
    rest(outsider.url, auth, `GET /api/v1/topics/t/partitions/0/records?key=busy&limit=1&from=${count / 2 - serial++}`);
  await expect.poll(() => Promise.all([read(), read()]).then(() => isNamed('scraper')), { ...patience, interval: 1 }).toBe(true);
});

test('a visitor that samples on 16 connections is named in the log, and another gets its chart', {
  timeout: 240_000,
}, async () => {
  await untilIndexed();
  const auth = await tokenOf('sampler');
  const filter = { keys: { keys: [Buffer.from('busy')] } };
  for (let index = 0; index < 16; index++) {
    const client = await logIn(outsider.gateway, auth);
    onTestFinished(() => client.socket.terminate());
    for (let subscriptionId = 1; subscriptionId <= 20; subscriptionId++) {
      const subscribe = { subscriptionId, topic: 't', start: { beginning: {} }, credit: 1 << 20, filter };
      void client.request({ subscribe: { ...subscribe, sampleMs: 1_000_000 + serial++ } });
    }
  }
  const honest = await connect(outsider.gateway, { auth: await tokenOf('honest'), directConnections: false });
  onTestFinished(() => honest.destroy());
  expect((await honest.get('t', 'rare', asText))?.value).toBe('1');
  expect(await loadHistory(honest, 't', count, { filter: { keys: ['busy'] }, sampleMs: 10_000 })).toEqual(multiples(10_000, 60));
  await expect.poll(() => isNamed('sampler'), patience).toBe(true);
});

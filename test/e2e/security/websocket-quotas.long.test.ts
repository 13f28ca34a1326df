import type { QuotaName } from '@millrace/protocol/security/quotas';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { removeDirectoriesAfterwards } from '../../support/directory.js';
import { eventually } from '../../support/kafka/cluster.js';
import { metricsOf, totalOf } from '../../support/metrics.js';
import { killAll, type RunningNode } from '../../support/node-process.mjs';
import { aclOf, setAcls } from '../../support/security/kafka-acls.js';
import { connectAs, startSecuredNode } from '../../support/security/secured-node.js';
import { authorization, batchWith, errorNamesIn, logIn, rest, userAuth } from '../../support/security/web-clients.js';

// Quotas on WebSocket connections. The rates are so low that only a change of the quota ends a wait.

removeDirectoriesAfterwards();
afterAll(killAll);

const large = 'x'.repeat(5000);

describe('over WebSocket', () => {
  let node: RunningNode;
  const admin = userAuth('admin');
  const setQuota = async (user: string, name: QuotaName, value: number | null) =>
    expect((await rest(node.url, admin, 'PATCH /api/v1/quotas', { entity: { user }, values: { [name]: value } })).status).toBe(
      204,
    );
  const throttlesOf = async (quota: string) =>
    totalOf('millrace_gateway_quota_throttles_total', await metricsOf(node.url, authorization(admin)), quota);
  const write = (topic: string, value: string) =>
    rest(node.url, admin, `POST /api/v1/topics/${topic}/records`, { records: [{ value }] });

  beforeAll(async () => {
    node = await startSecuredNode(['--quota-window-num', '2']);
    await setAcls(await connectAs(node.kafka, 'admin'), [aclOf('topic', '*', 'all')]);
    for (const topic of ['written', 'read']) await write(topic, 'first');
    return () => node.kill('SIGTERM');
  });

  test('produce requests over the quota wait, and are then stored whole and in order', async () => {
    const [writer, reader] = [await logIn(node.gateway, userAuth('alice')), await logIn(node.gateway, admin)];
    await reader.request({ subscribe: { subscriptionId: 1, topic: 'written', credit: 1 << 20 } });
    await setQuota('alice', 'producer_byte_rate', 500);
    await writer.produce('written', batchWith(large));
    // A receive buffer is reused once its message has been handled, so a held message must be a copy.
    const held = ['a', 'b', 'c'].map((value) => writer.produce('written', batchWith(value)));
    await writer.request({ ping: {} });
    await write('written', 'overtaking');
    await setQuota('alice', 'producer_byte_rate', null);
    expect(errorNamesIn(await Promise.all(held))).toEqual([]);
    await reader.until(() => reader.values.length === 5);
    expect(reader.values).toEqual([large, 'overtaking', 'a', 'b', 'c']);
  });

  test('a live subscriber in debt pauses, and then misses nothing', async () => {
    const reader = await logIn(node.gateway, userAuth('alice'));
    await reader.request({ subscribe: { subscriptionId: 1, topic: 'read', credit: 1 << 20 } });
    await setQuota('alice', 'consumer_byte_rate', 12);
    await write('read', large);
    await reader.until(() => reader.values.length === 1);
    for (const value of ['a', 'b']) await write('read', value);
    await eventually(async () => expect(await throttlesOf('consumer')).toBeGreaterThan(0));
    await reader.request({ ping: {} });
    expect(reader.values).toEqual([large]);
    await setQuota('alice', 'consumer_byte_rate', null);
    await reader.until(() => reader.values.length === 3);
    expect(reader.values).toEqual([large, 'a', 'b']);
  });

  test('max_connections rejects one more connection until another has closed', async () => {
    await setQuota('bob', 'max_connections', 1);
    const first = await logIn(node.gateway, userAuth('bob'));
    expect(first.closed).toBeUndefined();
    expect(errorNamesIn((await logIn(node.gateway, userAuth('bob'))).messages)).toEqual(['quota-exceeded']);
    first.close();
    await eventually(async () => expect((await logIn(node.gateway, userAuth('bob'))).closed).toBeUndefined());
  });
});

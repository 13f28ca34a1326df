import { request as httpRequest } from 'node:http';
import { connect, type Client as SdkClient } from '@millrace/client';
import { fetch } from '@millrace/client/low-level';
import { incrementalAlterConfigs } from '@millrace/protocol/kafka/schema/configs';
import { alterUserScramCredentials } from '@millrace/protocol/kafka/schema/users';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { TestAuthority } from '../../support/certificates.js';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { adminMessage } from '../../support/gateway/admin-message.js';
import { eventually } from '../../support/kafka/cluster.js';
import type { KafkaSocket } from '../../support/kafka/socket.js';
import { killAll, type RunningNode } from '../../support/node-process.mjs';
import { aclOf, fieldsIn, setAcls, throwOnError } from '../../support/security/kafka-acls.js';
import { connectAs, password, startSecuredNode } from '../../support/security/secured-node.js';
import { batchWith, dial, errorNamesIn, helloWith, logIn, rest, tokenFor, userAuth } from '../../support/security/web-clients.js';

removeDirectoriesAfterwards();
afterAll(killAll);

const authority = new TestAuthority();
const topicDenied = ['topic-authorization-failed'];
const subscribeTo = (topic: string) => ({ subscribe: { subscriptionId: 1, topic, credit: 1 << 20 } });

describe('on a secured node', () => {
  let node: RunningNode;
  let acls: KafkaSocket;
  let admin: SdkClient;
  const write = (topic: string, value: string) =>
    rest(node.url, userAuth('admin'), `POST /api/v1/topics/${topic}/records`, { records: [{ value }] });

  beforeAll(async () => {
    const tls = [...authority.writeFiles(await newDirectory()), '--listener-name-https-ssl-client-auth', 'requested'];
    const gateway = ['--gateway', '127.0.0.1:0,https://127.0.0.1:0'];
    node = await startSecuredNode([...tls, ...gateway, '--shards', '1', '--offsets-topic-num-partitions', '1']);
    [acls, admin] = await Promise.all([connectAs(node.kafka, 'admin'), connect(node.gateway, { auth: userAuth('admin') })]);
    for (const topic of ['prices', 'salaries']) await write(topic, 'first');
    return () => admin.destroy();
  });

  test('wrong credentials and an oversized hello close the connection, and drop the requests behind them', async () => {
    const wrong = [{ username: 'alice', password: 'wrong' }, userAuth('unknown'), { token: 'a.b.c' }];
    const rejected = await Promise.all(wrong.map((auth) => logIn(node.gateway, auth)));
    expect(rejected.map(({ closed }) => closed?.code)).toEqual([4115, 4115, 4115]);
    expect(rejected[0]?.messages).toEqual(rejected[1]?.messages);
    expect((await logIn(node.gateway, { token: 'x'.repeat(40_000) })).closed?.code).toBe(1009);
    const hasty = await dial(node.gateway);
    void hasty.request(helloWith({ username: 'admin', password: 'wrong' }));
    void hasty.request(adminMessage('deleteTopic', { topic: 'prices' }));
    await hasty.until(() => hasty.closed !== undefined);
    expect(hasty.messages.map(({ body }) => body)).toEqual(['error']);
    expect(node.log.join()).not.toContain(password);
  });

  test('a certificate identifies its client unless that sends credentials, and a login lifts the size limit', async () => {
    await setAcls(acls, [aclOf('topic', 'prices', 'write', { principal: 'User:CN=sensor' })]);
    const tls = { ca: authority.ca, ...authority.issue({ subject: 'sensor' }) };
    const clients = [await logIn(node.urls[1] ?? '', undefined, tls), await logIn(node.urls[1] ?? '', userAuth('alice'), tls)];
    expect(clients.flatMap(({ messages }) => fieldsIn(messages, /^principal$/))).toEqual(['User:CN=sensor', 'User:alice']);
    const results = await Promise.all(clients.map((client) => client.produce('prices', batchWith('x'.repeat(200_000)))));
    expect(results.map(errorNamesIn)).toEqual([[], topicDenied]);
  });

  test('the SDK reports a denial at once, with the user and the topic that it named', async () => {
    await setAcls(acls, [aclOf('topic', 'prices', 'read'), aclOf('group', 'readers', 'read')]);
    const alice = await connect(node.gateway, { auth: userAuth('alice') });
    await expect(alice.producer().send({ topic: 'prices', value: 'x' })).rejects.toMatchObject({
      name: 'AuthorizationError',
      message: expect.stringMatching(/User:alice needs .* the write permission on a topic/),
    });
    const consumer = alice.consumer({ group: 'readers', topics: ['prices', 'pirces'] });
    await expect(consumer.run({ eachMessage: () => undefined })).rejects.toThrow("the describe permission on the topic 'pirces'");
    await expect(admin.admin.issueToken({ readTopics: ['*'] })).rejects.toThrow('readTopics');
    alice.destroy();
  });

  test('every SDK call that is denied a topic rejects, and names the topic', async () => {
    const writeElsewhere = aclOf('topic', 'other', 'write');
    await setAcls(acls, [aclOf('topic', 'prices', 'describe'), writeElsewhere, aclOf('group', '*', 'read')]);
    const alice = await connect(node.gateway, { auth: userAuth('alice') });
    const outcomes = await Promise.allSettled(
      ['prices', 'hidden'].flatMap((topic) =>
        [
          alice.consumer({ topics: [topic] }).ready(),
          alice.consumer({ group: `group-${topic}`, topics: [topic] }).ready(),
          alice.queue({ group: `queue-${topic}`, topics: [topic] }).ready(),
          fetch(alice, { topic, partition: 0, offset: 0 }),
          alice.producer().send({ topic, value: 'x' }),
          alice.admin.deleteTopic(topic),
        ].map((call) =>
          expect(call).rejects.toMatchObject({ name: 'AuthorizationError', reason: expect.stringContaining(topic) }),
        ),
      ),
    );
    expect(outcomes.filter(({ status }) => status === 'rejected')).toEqual([]);
    alice.destroy();
  });

  test('deadLetterTopic needs the permissions of the changes that it makes, and none once they are made', async () => {
    const worker = [aclOf('topic', 'prices', 'read'), aclOf('group', 'jobs', 'read')];
    const owner = [...worker, aclOf('group', 'jobs', 'alter-configs')];
    const configurer = [...owner, aclOf('topic', 'dlq.jobs', 'write'), aclOf('topic', 'dlq.foreign', 'write')];
    const alice = await connect(node.gateway, { auth: userAuth('alice') });
    const queueOf = (deadLetterTopic: string) =>
      alice.queue({ group: 'jobs', topics: ['prices'], from: 'beginning', deadLetterTopic });
    await admin.admin.createTopic('dlq.foreign');
    await setAcls(acls, worker);
    await expect(queueOf('dlq.jobs').ready()).rejects.toThrow(
      /dead-letter topic 'dlq.jobs'.*alter-configs permission on the group/,
    );
    await setAcls(acls, owner);
    const [name, value] = ['errors.deadletterqueue.topic.name', ' dlq.foreign'];
    for (const change of [() => queueOf('dlq.foreign').ready(), () => alice.admin.alterGroupConfigs('jobs', { [name]: value })])
      await expect(change()).rejects.toThrow("write permission on the topic 'dlq.foreign'");
    const resources = [{ resourceType: 32, resourceName: 'jobs', configs: [{ name, configOperation: 0, value }] }];
    const altered = await (await connectAs(node.kafka, 'alice')).request(incrementalAlterConfigs, 1, {
      resources,
      validateOnly: false,
    });
    expect(altered.responses).toMatchObject([{ errorCode: 29 }]);
    await setAcls(acls, configurer);
    await expect(queueOf('dlq.jobs').ready()).rejects.toThrow("create permission on the topic 'dlq.jobs'");
    await expect(queueOf('dlq.foreign').ready()).rejects.toThrow("alter-configs permission on the topic 'dlq.foreign'");
    await setAcls(acls, [...configurer, aclOf('topic', 'dlq.jobs', 'create')]);
    const first = queueOf('dlq.jobs');
    await first.ready().then(() => first.close());
    await setAcls(acls, worker);
    await (await queueOf('dlq.jobs')[Symbol.asyncIterator]().next()).value.reject();
    const { records } = await fetch(admin, { topic: 'dlq.jobs', partition: 0, offset: 0, minBytes: 1, maxWaitMs: 10_000 });
    expect(Array.from(records, ({ value }) => Buffer.from(value ?? []).toString())).toEqual(['first']);
    alice.destroy();
  });

  test('revoking access ends a live subscription and a waiting fetch, and stops writes on the fast path', async () => {
    await setAcls(acls, [aclOf('topic', 'prices', 'all')]);
    const [reader, writer] = await Promise.all([logIn(node.gateway, userAuth('alice')), logIn(node.gateway, userAuth('alice'))]);
    await reader.request(subscribeTo('prices'));
    for (const value of ['1', '2', '3', '4']) await writer.produce('prices', batchWith(value));
    await reader.until(() => reader.values.length === 4);
    // The grant for one topic does not cover another, and one denied entry does not fail the others.
    const entries = ['salaries', 'prices'].map((topic) => ({ topic, batch: batchWith('5') }));
    const [results] = fieldsIn(await writer.request({ produce: { entries } }), /^results$/) as unknown[][];
    expect(results?.map(errorNamesIn)).toEqual([topicDenied, []]);
    const waiting = reader.request({ fetch: { topic: 'prices', offset: 2, minBytes: 1 << 20, maxWaitMs: 60_000 } });
    await reader.request({ ping: {} });
    await reader.until(() => reader.values.length === 5);
    await setAcls(acls, []);
    expect(errorNamesIn(await waiting)).toEqual(topicDenied);
    expect(errorNamesIn(await writer.produce('prices', batchWith('denied')))).toEqual(topicDenied);
    await write('prices', 'secret');
    await reader.request({ ping: {} });
    expect(reader.events()).toEqual(['failed']);
    expect(reader.values).toEqual(['1', '2', '3', '4', '5']);
    await eventually(async () => {
      const { body } = await rest(node.url, userAuth('admin'), 'GET /metrics');
      expect(body).toMatch(/^millrace_gateway_websocket_fast_path_requests_total\S* [1-9]/m);
    });
  });

  test('deleting a user closes a connection that only receives, and ends its tokens', async () => {
    await setAcls(acls, [aclOf('topic', 'prices', 'read', { principal: 'User:bob' })]);
    const token = await tokenFor(node.url, userAuth('bob'));
    const readers = [await logIn(node.gateway, userAuth('bob')), await logIn(node.gateway, token)];
    for (const reader of readers) await reader.request(subscribeTo('prices'));
    for (const mechanism of [1, 2])
      throwOnError(await acls.request(alterUserScramCredentials, 0, { deletions: [{ name: 'bob', mechanism }], upsertions: [] }));
    for (const reader of readers) await reader.until(() => reader.closed?.code === 4116);
    expect(await rest(node.url, token, 'GET /api/v1/topics')).toMatchObject({ status: 401 });
  });

  test('revoking access ends group members and queues, and a pattern does not reveal other topics', async () => {
    const topic = aclOf('topic', 'prices', 'read');
    await setAcls(acls, [topic, aclOf('group', '*', 'read')]);
    const client = await logIn(node.gateway, userAuth('alice'));
    let attempt = 0;
    await eventually(async () => {
      const joinGroup = { groupId: 'readers', memberId: `member-${++attempt}`, pattern: 'prices|salaries' };
      expect(await client.request({ joinGroup })).toMatchObject({ body: 'joinGroup' });
    });
    await client.until(() => fieldsIn(client.messages, /^topic$/).length > 0);
    expect(new Set(fieldsIn(client.messages, /^topic$/))).toEqual(new Set(['prices']));
    // The coordinator has not assigned the hidden topic either, so it cannot affect the member's epoch.
    const described = await rest(node.url, userAuth('admin'), 'GET /api/v1/groups/readers');
    expect(new Set(fieldsIn(described, /^topic$/))).toEqual(new Set(['prices']));
    const worker = { groupId: 'workers', memberId: 'worker' };
    expect(await client.request({ joinQueue: { ...worker, topics: ['prices'] } })).toMatchObject({ body: 'joinQueue' });
    const waiting = client.request({ acquire: { memberId: 'worker', maxRecords: 1, maxWaitMs: 30_000 } });
    await client.request({ ping: {} });
    await setAcls(acls, [topic]);
    expect(errorNamesIn(await waiting)).toEqual(['unknown-member-id']);
    await client.until(() => client.messages.some(({ body }) => body === 'groupMemberEnded'));
    expect(errorNamesIn(client.messages.filter(({ body }) => body === 'groupMemberEnded'))).toEqual([
      'group-authorization-failed',
    ]);
  });

  test('a token request with an unknown field is rejected, and the error lists the fields', async () => {
    const response = await rest(node.url, userAuth('alice'), 'POST /api/v1/tokens', { topics: ['prices'] });
    expect(response).toMatchObject({ status: 400, body: { error: { message: expect.stringMatching(/topics.*readTopics/) } } });
  });

  test('a refresh cannot change the user, and one with another scope closes the connection', async () => {
    const client = await logIn(node.gateway, await tokenFor(node.url, userAuth('alice')));
    const refreshed = await client.request({ refreshLogin: await admin.admin.issueToken() });
    expect(errorNamesIn(refreshed)).toEqual(['authentication-failed']);
    void client.request({ refreshLogin: await tokenFor(node.url, userAuth('alice'), { scope: [] }) });
    await client.until(() => client.closed?.code === 4116);
  });

  test('a token that permits nothing cannot make the node decode or authorize millions of names', async () => {
    const client = await logIn(node.gateway, await tokenFor(node.url, userAuth('alice'), { scope: [] }));
    const naming = (count: number) => client.request({ metadata: { topics: new Array<string>(count).fill('a') } });
    expect(errorNamesIn(await naming(10_000))).toContain('topic-authorization-failed');
    void naming(11_001);
    await client.until(() => client.closed !== undefined);
    expect(JSON.stringify(client.messages.at(-1))).toContain('more than 11000 list items');
    const tooMany = { metadata: { topics: new Array<string>(20_001).fill('a') } };
    const unlimited = await logIn(node.gateway, await tokenFor(node.url, userAuth('admin'), {}));
    expect(errorNamesIn(await unlimited.request(tooMany))).toEqual(['limit-exceeded']);
  });

  test('an unauthenticated client is rejected before its large body has arrived, and no browser is invited to remember a password', async () => {
    const response = await new Promise((resolve, reject) => {
      const request = httpRequest(`${node.url}/api/v1/topics`, { method: 'POST', headers: { 'content-length': 500_000 } });
      request.on('error', reject).write(Buffer.alloc(100_000));
      request.on('response', ({ statusCode, headers }) => {
        resolve([statusCode, headers['www-authenticate']]);
        request.destroy();
      });
    });
    expect(response).toEqual([401, 'Bearer']);
  });

  test('the SDK reports missing or wrong credentials and denials as typed errors, without retrying', async () => {
    const failed = { name: 'AuthenticationError', code: 'authentication-failed' };
    await expect(connect(node.gateway)).rejects.toMatchObject({
      ...failed,
      message: expect.stringContaining('requires a login'),
    });
    for (const auth of [{ username: 'alice', password: 'wrong' }, { token: 'invalid' }])
      await expect(connect(node.gateway, { auth })).rejects.toMatchObject(failed);
    await expect(connect(node.gateway, { auth: 'secret' as never })).rejects.not.toMatchObject({
      message: expect.stringContaining('secret'),
    });
    await setAcls(acls, []);
    const client = await connect(node.gateway, { auth: userAuth('alice') });
    const denied = { name: 'AuthorizationError' };
    expect(client.principal).toBe('User:alice');
    await expect(client.producer().send({ topic: 'prices', value: 'x' })).rejects.toMatchObject(denied);
    for (const reader of [client.consumer({ topics: ['prices'] }), client.consumer({ topics: ['prices'], group: 'g' })])
      await expect(reader[Symbol.asyncIterator]().next()).rejects.toMatchObject(denied);
    await expect(
      client
        .queue({ topics: ['prices'], group: 'q' })
        [Symbol.asyncIterator]()
        .next(),
    ).rejects.toMatchObject(denied);
    await client.destroy();
  });
});

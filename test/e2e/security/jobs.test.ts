import { type Client, connect, text } from '@millrace/client';
import { read } from '@millrace/client/low-level';
import { beforeAll, expect, test, vi } from 'vitest';
import type { RunningNode } from '../../support/node-process.mjs';
import { newAuthor, open, patience, tick, watchJobs, writeAcl } from '../../support/security/jobs.js';
import { password } from '../../support/security/secured-node.js';
import { rest, userAuth } from '../../support/security/web-clients.js';
import { sharedSecuredNode } from '../../support/shared-nodes.js';

// Scheduled jobs and their authors. Each test has a topic and a user of the same name.

let node: RunningNode;
let root: Client;

beforeAll(async () => {
  node = await sharedSecuredNode();
  root = await connect(node.gateway, { auth: userAuth('admin') });
  return () => root.destroy();
});

async function auditedFor(topic: string) {
  const events = [];
  for await (const { value } of read(root, { topic: '__audit_log', partition: 3, valueDeserializer: text.deserialize }))
    events.push(JSON.parse(value ?? ''));
  return events
    .filter(({ details }) => details.topic === topic)
    .map(({ principal, change, details }) => [principal, change, ...details.ids]);
}

test("a deleted user's repeating job pauses, also for a namesake, until a user takes it over; its single job is sent", async () => {
  const [author, jobs] = [await newAuthor(root, node.gateway, 'gone'), watchJobs(root, 'gone')];
  await tick(author, 'gone');
  await author.schedule({ topic: 'gone', key: 'once', value: 'once' }, { id: 'once', delayMs: 1000 });
  await root.admin.deleteUser('gone');
  await root.admin.createUser('gone', password);
  await jobs.untilPaused('the user was deleted');
  await expect.poll(jobs.describe, patience).toMatchObject({ count: 1, next: [{ id: 'tick', paused: expect.any(String) }] });
  await expect.poll(() => root.get('gone', 'once'), patience).toBeDefined();
  const problems = async () => JSON.stringify(await root.admin.describeHealth());
  await expect.poll(problems, patience).toContain('JobsPaused');

  expect(await tick(root, 'gone')).toMatchObject({ isNew: false });
  await jobs.untilRunning();
  expect([await root.cancel('gone', 'unknown'), await root.cancel('gone', 'tick')]).toEqual([false, true]);
  await expect
    .poll(() => auditedFor('gone'), patience)
    .toEqual(
      expect.arrayContaining([
        ['User:gone', 'schedule-repeating-jobs', 'tick'],
        ['User:gone', 'schedule-jobs', 'once'],
        ['User:gone', 'pause-jobs', 'tick'],
        ['User:admin', 'schedule-repeating-jobs', 'tick'],
        ['User:admin', 'cancel-jobs', 'tick'],
      ]),
    );
});

test('an anonymous client may schedule a single job, but none that repeats, even if it names an author', async () => {
  await root.admin.createTopic('open', { partitions: 1 });
  await root.admin.createAcls([writeAcl('open', 'ANONYMOUS')]);
  const client = await open(node.gateway);
  await client.schedule({ topic: 'open', value: 'once' }, { delayMs: 60_000 });
  await expect(tick(client, 'open')).rejects.toThrow('needs a login');
  const author = JSON.stringify({ login: { principal: { name: 'User:admin', host: '' } }, clientId: '' });
  const forged = { topic: 'open', jobs: [{ id: 'a', record: { value: '' }, everyMs: 20, author }] };
  expect((await client.admin.changeSchedule(forged)).jobs[0]?.error?.message).toContain('needs a login');
});

test.for(['WebSocket', 'REST'])(
  'a single job over %s uses the producer quota, and a cancel does not wait for it',
  async (name) => {
    const author = await newAuthor(root, node.gateway, name);
    const post = async (path: string, body: object) =>
      (await rest(node.url, userAuth(name), `POST /api/v1/topics/${name}/${path}`, body)).status;
    await root.admin.setQuotas({ user: name }, { producer_byte_rate: 100 });
    const jobs = [{ id: 'a', record: { value: 'x'.repeat(100_000) }, delayMs: 60_000 }];
    await vi.waitFor(async () => {
      await (name === 'REST' ? post('schedule', { jobs }) : author.admin.changeSchedule({ topic: name, jobs }));
      expect(await post('records', { records: [{ value: '' }] })).toBe(429);
    });
    expect(await post('schedule', { jobs: [{ id: 'b', record: { value: '' }, delayMs: 0 }], cancel: ['a'] })).toBe(429);
    expect([await post('schedule', { cancel: ['b'] }), await author.cancel(name, 'a')]).toEqual([200, true]);
  },
);

test("a repeating job uses its author's producer quota, pauses without it, and resumes", async () => {
  const [author, jobs] = [await newAuthor(root, node.gateway, 'slow'), watchJobs(root, 'slow')];
  await tick(author, 'slow', 'tick', 'x'.repeat(100_000));
  await root.admin.setQuotas({ user: 'slow' }, { producer_byte_rate: 100 });
  await jobs.untilPaused('producer_byte_rate');
  const write = await rest(node.url, userAuth('slow'), 'POST /api/v1/topics/slow/records', { records: [{ value: '' }] });
  expect(write.status).toBe(429);
  await root.admin.setQuotas({ user: 'slow' }, { producer_byte_rate: null });
  await jobs.untilRunning();
  await author.cancel('slow', 'tick');
});

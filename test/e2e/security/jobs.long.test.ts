import { type Client, connect } from '@millrace/client';
import { read } from '@millrace/client/low-level';
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest';
import { TestAuthority } from '../../support/certificates.js';
import { commandsAt } from '../../support/cli/command.js';
import { ProcessCluster } from '../../support/cluster-process.mjs';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { metricsOf, totalOf } from '../../support/metrics.js';
import { killAll, startNode } from '../../support/node-process.mjs';
import { newAuthor, open, patience, tick, watchJobs, writeAcl } from '../../support/security/jobs.js';
import { password, securityOptions } from '../../support/security/secured-node.js';
import { tokenFor, userAuth } from '../../support/security/web-clients.js';

// Repeating jobs and their authors, on three secured nodes. Each test has a topic and a user of the same name.

let cluster: ProcessCluster;
let root: Client;

removeDirectoriesAfterwards();
afterAll(killAll);
beforeAll(async () => {
  // At the default rate, a user needs two minutes to schedule 10,000 jobs.
  const options = [...(await securityOptions()), '--quota-request-element-rate', '100000'];
  cluster = await ProcessCluster.start(await newDirectory(), { options });
  root = await connect(cluster.gateways, { auth: userAuth('admin') });
  return () => root.destroy();
}, 120_000);

const denied = 'may not write';

test('a job outlasts a new password, pauses while an ACL denies its host, and sends one run for those it missed', async () => {
  const [author, jobs] = [await newAuthor(root, cluster.gateways, 'acls'), watchJobs(root, 'acls')];
  await tick(author, 'acls');
  for (const next of ['first', 'second']) await root.admin.setUserPassword('acls', `${next} ${password}`);
  await root.admin.createAcls([writeAcl('acls', 'acls', { permission: 'deny', host: '10.0.0.1' })]);
  await jobs.untilRunning();
  const denial = writeAcl('acls', 'acls', { permission: 'deny', host: '127.0.0.1' });
  await root.admin.createAcls([denial]);
  await jobs.untilPaused(denied);

  await root.admin.createTopic('clock', { partitions: 1 });
  await tick(root, 'clock');
  await expect.poll(watchJobs(root, 'clock').end, patience).toBeGreaterThan(20);
  await root.cancel('clock', 'tick');
  const pausedEnd = await jobs.end();
  await root.admin.deleteAcls(denial);
  await jobs.untilRunning();
  await root.cancel('acls', 'tick');
  const timestamps = [];
  for await (const { timestamp } of read(root, { topic: 'acls', partition: 0, from: { offset: pausedEnd } }))
    timestamps.push(timestamp);
  // Three runs span at least one whole interval.
  expect((timestamps[2] ?? 0) - (timestamps[0] ?? 0)).toBeGreaterThanOrEqual(20);
}, 120_000);

test("a token's job outlasts its expiry, and pauses when its issuer's tokens or all tokens are revoked", async () => {
  const [, jobs] = [await newAuthor(root, cluster.gateways, 'tokens'), watchJobs(root, 'tokens')];
  const url = `http://${cluster.gateways[0]}`;
  const issue = (lifetimeMs: number) =>
    tokenFor(url, userAuth('tokens'), { writeTopics: ['tokens'], allowKafka: true, lifetimeMs });
  const brief = await issue(4000);
  await tick(await open(cluster.gateways, brief), 'tokens');
  const logIn = () => connect(cluster.gateways, { auth: brief }).then((client) => client.destroy(), String);
  await expect.poll(logIn, patience).toContain('expired');
  await jobs.untilRunning();
  await root.admin.revokeIssuer('tokens');
  await jobs.untilPaused('revoked');
  await tick(await open(cluster.gateways, await issue(60_000)), 'tokens');
  await jobs.untilRunning();
  await root.admin.revokeTokens();
  await jobs.untilPaused('revoked');
  expect([await root.cancel('tokens', 'tick'), await jobs.describe()]).toEqual([true, { count: 0, next: [] }]);
}, 120_000);

test("a removed super user's job pauses, and goes away with its topic", async () => {
  await root.admin.createTopic('super', { partitions: 1 });
  await root.admin.alterSettings({ set: { 'super.users': 'User:admin;User:bob' } });
  const bob = await open(cluster.gateways, userAuth('bob'));
  await vi.waitFor(() => tick(bob, 'super'), patience);
  await watchJobs(root, 'super').untilRunning();
  await root.admin.alterSettings({ reset: ['super.users'] });
  await watchJobs(root, 'super').untilPaused(denied);
  await root.admin.deleteTopic('super');
  await expect.poll(pausedTotal, patience).toBe(0);
}, 120_000);

async function pausedTotal(): Promise<number> {
  const headers = { authorization: `Basic ${btoa(`admin:${password}`)}` };
  const all = await Promise.all(cluster.gateways.map((gateway) => metricsOf(`http://${gateway}`, headers)));
  return all.reduce((sum, metrics) => sum + totalOf('millrace_scheduled_jobs_paused', metrics), 0);
}

test('10,000 paused jobs write nothing and hold up no other job, stay paused on another node, and all resume', async () => {
  const [author, jobs] = [await newAuthor(root, cluster.gateways, 'many'), watchJobs(root, 'many')];
  const ids = Array.from({ length: 10_000 }, (_, index) => `job-${index}`);
  await Promise.all(ids.map((id) => author.schedule({ topic: 'many', key: id, value: '' }, { id, everyMs: 2000 })));
  await root.admin.deleteAcls(writeAcl('many', 'many'));
  await jobs.untilPaused(denied, ids.length);
  await expect.poll(pausedTotal, patience).toBe(ids.length);
  const [pausedEnd, rows] = [await jobs.end(), watchJobs(root, '__scheduled_jobs')];
  const rowsEnd = await rows.end();
  await root.schedule({ topic: 'many', value: 'other' }, { delayMs: 3000 });
  await expect.poll(jobs.end, patience).toBe(pausedEnd + 1);
  expect((await rows.end()) - rowsEnd).toBeLessThan(20);

  const leader = (await root.admin.describeTopic('__scheduled_jobs')).partitions[0]?.leaderId ?? 0;
  await cluster.node(leader).kill('SIGKILL');
  expect(await root.cancel('many', 'job-9999')).toBe(true);
  await jobs.untilPaused(denied, ids.length - 1);
  await cluster.start(leader);
  expect([await jobs.end(), (await jobs.describe()).count]).toEqual([pausedEnd + 1, ids.length - 1]);

  await root.admin.createAcls([writeAcl('many', 'many')]);
  await jobs.untilRunning();
  await expect.poll(jobs.end, patience).toBeGreaterThanOrEqual(pausedEnd + ids.length);
  await root.admin.deleteTopic('many');
}, 240_000);

test("without security, many small jobs share their client id's quota in turns, and job list says why they wait", async () => {
  const node = await startNode(await newDirectory());
  const [client, other] = [await open(node.gateway, undefined, 'small'), await open(node.gateway)];
  await other.admin.createTopic('small', { partitions: 1 });
  const ids = Array.from({ length: 600 }, (_, index) => `job-${index}`);
  await Promise.all(ids.map((id) => client.schedule({ topic: 'small', key: id, value: '' }, { id, everyMs: 10 })));
  const [jobs, rate, startMs] = [watchJobs(other, 'small'), 20_000, performance.now()];
  await other.admin.setQuotas({ clientId: 'small' }, { producer_byte_rate: rate });
  await jobs.untilPaused('producer_byte_rate', expect.any(Number));
  const offset = await jobs.end();
  await expect.poll(jobs.end, patience).toBeGreaterThan(offset + 2 * ids.length);
  const keys = [];
  for await (const { key } of read(other, { topic: 'small', partition: 0, from: { offset } })) keys.push(String(key));
  expect(new Set(keys.slice(0, 2 * ids.length)).size).toBe(ids.length);
  // A run costs at least 100 bytes. A slow machine only raises this bound.
  expect(100 * ((await jobs.end()) - offset)).toBeLessThan(rate * (2 + (performance.now() - startMs) / 1000));
  const listed = await commandsAt(node.gateway).run(['job', 'list', 'small']);
  await node.kill('SIGKILL');
  expect(listed.stdout).toMatch(/\njob-\d+ .* producer_byte_rate quota\n/);
}, 120_000);

test("a job from before security was turned on pauses, and a certificate's principal takes it over", async () => {
  const [data, authority] = [await newDirectory(), new TestAuthority()];
  const unsecured = await startNode(data);
  const before = await open(unsecured.gateway);
  await before.admin.createTopic('old', { partitions: 1 });
  await tick(before, 'old');
  await before.destroy();
  await unsecured.kill('SIGTERM');

  const tls = [
    '--gateway',
    'https://127.0.0.1:0',
    '--listener-name-https-ssl-client-auth',
    'requested',
    ...authority.writeFiles(await newDirectory()),
  ];
  const { url } = await startNode(data, [...(await securityOptions()), ...tls]);
  const { ca } = authority;
  const owner = await connect(url, { ssl: { ca }, auth: userAuth('admin') });
  onTestFinished(() => owner.destroy());
  const jobs = watchJobs(owner, 'old');
  await jobs.untilPaused('without a login');
  await owner.admin.createAcls([writeAcl('old', 'CN=cron')]);
  const cron = await connect(url, { ssl: { ca, ...authority.issue({ subject: 'cron' }) } });
  onTestFinished(() => cron.destroy());
  await vi.waitFor(() => tick(cron, 'old'), patience);
  await jobs.untilRunning();
  await owner.admin.deleteAcls(writeAcl('old', 'CN=cron'));
  await jobs.untilPaused('User:CN=cron may not write');
}, 120_000);

import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { type Client, connect, text } from '@millrace/client';
import { type Admin, adminClient } from '@millrace/client/admin';
import { read } from '@millrace/client/low-level';
import { afterAll, afterEach, beforeAll, expect, onTestFinished, test, vi } from 'vitest';
import { Keyring } from '../../ts/services/backup/bucket/encryption.js';
import { hashBulk, holdRequests, isUpload, writeBulk } from '../support/backup/bulk.js';
import { expectNoOrphans, fewCoordinators } from '../support/backup/engine.js';
import { endOf, newKeyFile, successOf } from '../support/backup/jobs.js';
import { runCommand } from '../support/cli/command.js';
import { newDirectory, removeDirectoriesAfterwards } from '../support/directory.js';
import { secureMetricsOf, totalOf } from '../support/metrics.js';
import { killAll, type RunningNode } from '../support/node-process.mjs';
import { startCredentialServer } from '../support/s3/credential-server.js';
import { noFaults } from '../support/s3/fault-proxy.js';
import { keysOf, startS3, type TestS3 } from '../support/s3/server.js';
import { adminOf, initSecure, initSecureCluster, startInitialized } from '../support/security/init.js';
import { tick, watchJobs, writeAcl } from '../support/security/jobs.js';
import { userAuth } from '../support/security/web-clients.js';

// Four secured nodes with three replicas, a backup key, tiered storage and a container role, operated through the SDK.

removeDirectoriesAfterwards();
const patience = { timeout: 120_000, interval: 250 };
let s3: TestS3;
let role: Awaited<ReturnType<typeof startCredentialServer>>;
let keyFile: Awaited<ReturnType<typeof newKeyFile>>;
let cluster: Awaited<ReturnType<typeof initSecureCluster>>;
let client: Client;
let admin: Admin;
const nodes = new Map<number, RunningNode>();

const optionsFor = (tier: string) => [
  ...['--remote-storage', s3.urlOf(tier), '--remote-log-manager-task-interval-ms', '500'],
  ...['--backup-encryption-key-file', keyFile.path, '--auto-leader-rebalance-enable=false', ...fewCoordinators],
];
const start = async (nodeId: number) => void nodes.set(nodeId, await cluster.start(nodeId, ...optionsFor('tier')));

beforeAll(async () => {
  [s3, keyFile, cluster] = await Promise.all([startS3(), newKeyFile(), initSecureCluster()]);
  role = await startCredentialServer(s3);
  for (const [name, value] of Object.entries({ ...role.env, AWS_ENDPOINT_URL: s3.proxy.endpoint })) vi.stubEnv(name, value);
  await Promise.all(cluster.nodeIds.map(start));
  client = await cluster.connect(cluster.nodeIds);
  admin = adminClient(cluster.nodeIds.map(cluster.gatewayOf), cluster.login);
}, 300_000);
afterEach(() => {
  s3.proxy.rule = noFaults;
});
afterAll(async () => {
  await client.destroy();
  killAll();
  await s3.stop();
});

function metricsOn(name: string, label?: string): Promise<number[]> {
  const scrape = async (nodeId: number) =>
    totalOf(`millrace_${name}`, await secureMetricsOf(cluster.gatewayOf(nodeId), cluster.login), label);
  return Promise.all(cluster.nodeIds.map(scrape));
}
const sumOf = async (name: string, label?: string) => (await metricsOn(name, label)).reduce((a, b) => a + b);

async function valuesIn(from: Client, topic: string, partition = 0): Promise<string[]> {
  const options = {
    topic,
    partition,
    from: 'beginning',
    isolation: 'read_committed',
    valueDeserializer: text.deserialize,
  } as const;
  const values = [];
  for await (const { offset, value } of read(from, options)) values.push(`${offset}:${value}`);
  return values;
}

test('every node uploads its share, encrypted, and the backup survives the death of a node in mid-upload', async () => {
  const url = s3.urlOf('shared');
  const bucket = s3.clientOf('shared');
  await client.admin.createTopic('spread', { partitions: 8, replicationFactor: 3 });
  const producer = client.producer();
  for (let partition = 0; partition < 8; partition++) await producer.send({ topic: 'spread', partition, value: 'confidential' });
  await producer.close();
  await successOf(admin, admin.createBackup({ url }));
  expect(await metricsOn('backup_uploaded_bytes_total')).not.toContain(0);

  const leaderOf = async (topic: string) => (await client.admin.describeTopic(topic)).partitions[0]?.leaderId ?? 0;
  const runner = await leaderOf('__backups');
  await vi.waitUntil(async () => {
    await client.admin.createTopic('bulk', { partitions: 1 });
    return (await leaderOf('bulk')) !== runner || client.admin.deleteTopic('bulk').then(() => false);
  }, patience);
  await writeBulk(client, 12);
  const victim = await leaderOf('bulk');
  const holding = holdRequests(s3.proxy, (request) => isUpload(request) && request.bodySize > 1 << 20, 1);
  const job = await admin.createBackup({ url });
  const release = await holding;
  expect((await admin.describeBackups()).jobs).toMatchObject([{ id: job.id, kind: 'create' }]);
  await nodes.get(victim)?.kill('SIGKILL');
  release();
  const { notices, backup } = await successOf(admin, job);
  expect(notices).toContainEqual(expect.stringContaining(`node ${victim} did not finish its share`));
  await start(victim);

  expect((await admin.listBackups({ url })).backups.at(-1)).toEqual(backup);
  expect(await successOf(admin, admin.verifyBackup({ url }))).toMatchObject({ verified: { id: backup?.id, problemsCount: 0 } });
  await successOf(admin, admin.pruneBackups({ url, keep: 1 }));
  await expectNoOrphans(bucket, await Keyring.read(keyFile.path));
  for (const key of await keysOf(bucket)) expect((await bucket.get(key)).includes('confidential'), key).toBe(false);
  const dataDirectories = cluster.nodeIds.map(cluster.dataOf);
  expect(spawnSync('grep', ['-rlF', '-e', keyFile.key, ...dataDirectories.map((path) => join(path, 'metadata'))]).status).toBe(1);

  const bulk = await hashBulk(client);
  for (const topic of ['bulk', 'spread']) await client.admin.deleteTopic(topic);
  await successOf(admin, admin.restoreBackup({ url, topics: ['bulk', 'spread'] }));
  expect(await hashBulk(client)).toBe(bulk);
  for (let partition = 0; partition < 8; partition++)
    expect(await valuesIn(client, 'spread', partition)).toEqual(['0:confidential']);
  await client.admin.deleteTopic('bulk');

  const verify = (...args: string[]) => runCommand(['backup', 'verify', '--from', url, ...args]);
  expect(await verify()).toMatchObject({ status: 1, stderr: expect.stringContaining('no key is configured') });
  expect(await verify('--backup-encryption-key-file', keyFile.path)).toMatchObject({ status: 0 });
}, 560_000);

test("the nodes' role is not used for another endpoint, and its credentials are renewed without a restart", async () => {
  const url = s3.urlOf('role');
  const elsewhere = { url, endpoint: s3.endpoint };
  const refusal = 'its operator has not named that endpoint';
  await expect(admin.createBackup(elsewhere)).rejects.toThrow(refusal);
  await expect(admin.listBackups(elsewhere)).rejects.toThrow(refusal);
  await expect(admin.setBackupSchedule({ ...elsewhere, intervalMs: 1000, keep: 1 })).rejects.toThrow(refusal);
  const credentials = { accessKeyId: s3.env.AWS_ACCESS_KEY_ID, secretAccessKey: s3.env.AWS_SECRET_ACCESS_KEY };
  expect(await admin.listBackups({ ...elsewhere, credentials })).toEqual({ backups: [], problems: [] });

  const outcome = () => admin.listBackups({ url }).then(() => 'listed', String);
  role.state.secret = 'revoked';
  await expect.poll(outcome, patience).toContain('SignatureDoesNotMatch');
  role.state.secret = credentials.secretAccessKey;
  await expect.poll(outcome, patience).toBe('listed');
}, 300_000);

test('a backup holds tiered segments instead of copying them, and a restore copies them from bucket to bucket', async () => {
  const url = s3.urlOf('tiered');
  const configs = { 'remote.storage.enable': 'true', 'segment.bytes': '4000', 'local.retention.bytes': '0' };
  await client.admin.createTopic('events', { partitions: 1, configs });
  const { topicId } = await client.admin.describeTopic('events');
  const producer = client.producer({ transactionalId: 'events' });
  for (let count = 0; count < 12; count++) {
    const transaction = producer.transaction(async (tx) => {
      await tx.send({ topic: 'events', value: `${count}`.padEnd(1500) });
      if (count % 3 === 0) throw new Error('aborted by the test');
    });
    await (count % 3 === 0 ? expect(transaction).rejects.toThrow('aborted by the test') : transaction);
  }
  const tieringOf = async (from: Client) => (await from.admin.describeTopic('events')).usage[0]?.tiering?.localStartOffset;
  await expect.poll(() => tieringOf(client), patience).toBeGreaterThan(16);
  const values = await valuesIn(client, 'events');
  const { backup } = await successOf(admin, admin.createBackup({ url }));
  expect(backup?.tieredSize).toBeGreaterThan(8 * 1500);

  const originals = () => keysOf(s3.clientOf('tier'), `tiered/${topicId}/`);
  await client.admin.deleteTopic('events');
  await expect.poll(() => sumOf('tier_held_segments'), patience).toBeGreaterThan(3);
  expect(await successOf(admin, admin.verifyBackup({ url }))).toMatchObject({ verified: { problemsCount: 0 } });

  const directory = join(await newDirectory(), 'node');
  await initSecure(directory);
  const listeners = ['--gateway', 'https://127.0.0.1:0', '--kafka', 'SASL_SSL://127.0.0.1:0', '--shards', '2'];
  const node = await startInitialized(directory, ...listeners, ...optionsFor('second-tier'));
  const { ca, name: username, secret: password } = adminOf(directory);
  const login = { ssl: { ca }, auth: { username, password } };
  const [second, secondAdmin] = [await connect(node.url, login), adminClient(node.url, login)];
  onTestFinished(() => second.destroy());
  await successOf(secondAdmin, secondAdmin.restoreBackup({ url }));
  await vi.waitFor(async () => expect(await valuesIn(second, 'events')).toEqual(values), patience);
  expect(await tieringOf(second)).toBeGreaterThan(16);
  expect((await second.admin.describeTopic('events')).usage[0]?.size).toBeLessThan(8000);

  // Deleting a restored topic leaves the backup intact.
  const held = await originals();
  await successOf(admin, admin.restoreBackup({ url, topics: ['events'], newName: 'copy' }));
  const copyId = (await vi.waitFor(() => client.admin.describeTopic('copy'), patience)).topicId;
  await client.admin.deleteTopic('copy');
  await expect.poll(() => keysOf(s3.clientOf('tier'), `tiered/${copyId}/`), patience).toEqual([]);
  expect(await originals()).toEqual(held);

  // Pruning the backup releases its segments, and the restored cluster does not need them.
  await successOf(admin, admin.createBackup({ url, keep: 1 }));
  await expect.poll(originals, patience).toEqual([]);
  expect(await second.producer().send({ topic: 'events', value: 'next' })).toMatchObject({ offset: 24 });
  expect(await valuesIn(second, 'events')).toEqual([...values, '24:next']);
  await node.kill('SIGKILL');
}, 560_000);

test('a restore into a new cluster keeps the authors of repeating jobs, so only those that ran before run again', async () => {
  const url = s3.urlOf('jobs');
  for (const name of ['kept', 'replaced']) {
    await client.admin.createTopic(name, { partitions: 1 });
    await client.admin.createAcls([writeAcl(name, name)]);
    await client.admin.createUser(name, userAuth(name).password);
    const author = await vi.waitFor(() => connect(cluster.gatewayOf(1), { ...cluster.login, auth: userAuth(name) }), patience);
    await tick(author, name);
    await author.destroy();
  }
  await client.admin.setUserPassword('kept', 'another long password');
  await client.admin.deleteUser('replaced');
  await client.admin.createUser('replaced', 'the password of a namesake');
  await watchJobs(client, 'replaced').untilPaused('deleted');
  await successOf(admin, admin.createBackup({ url }));
  for (const name of ['kept', 'replaced']) await client.admin.deleteTopic(name);

  const directory = join(await newDirectory(), 'node');
  await initSecure(directory);
  const listeners = ['--gateway', 'https://127.0.0.1:0', '--kafka', 'SASL_SSL://127.0.0.1:0', '--shards', '2'];
  const node = await startInitialized(directory, ...listeners, ...optionsFor('jobs-tier'));
  const { ca, name: username, secret: password } = adminOf(directory);
  const login = { ssl: { ca }, auth: { username, password } };
  const [second, secondAdmin] = [await connect(node.url, login), adminClient(node.url, login)];
  onTestFinished(() => second.destroy());
  await successOf(secondAdmin, secondAdmin.restoreBackup({ url }));
  await watchJobs(second, 'replaced').untilPaused('deleted');
  await watchJobs(second, 'kept').untilRunning();
  await second.admin.deleteAcls(writeAcl('kept', 'kept'));
  await watchJobs(second, 'kept').untilPaused('User:kept may not write');
  await node.kill('SIGKILL');
}, 300_000);

test('a hung bucket is counted as stalled before any request has failed, and a job can be cancelled meanwhile', async () => {
  const failures = () =>
    Promise.all(['backup_request_errors_total', 'tier_errors_total'].map((name) => sumOf(name, 'reason="unreachable"')));
  const stalls = (name: string) => sumOf(name, 'reason="stalled"');
  const before = {
    failures: await failures(),
    backup: await stalls('backup_request_errors_total'),
    tier: await stalls('tier_errors_total'),
  };
  await client.admin.createTopic('hung', {
    partitions: 1,
    configs: { 'remote.storage.enable': 'true', 'segment.bytes': '4000' },
  });
  s3.proxy.rule = () => 'hang';
  const producer = client.producer();
  for (let count = 0; count < 3; count++) await producer.send({ topic: 'hung', value: 'x'.repeat(3000) });
  const job = await admin.createBackup({ url: s3.urlOf('hung') });
  await expect.poll(() => stalls('backup_request_errors_total'), patience).toBeGreaterThan(before.backup);
  await expect.poll(() => stalls('tier_errors_total'), patience).toBeGreaterThan(before.tier);
  expect(await failures()).toEqual(before.failures);
  await admin.cancelBackupJob({ id: job.id });
  expect(await endOf(admin, job)).toMatchObject({ state: 'cancelled', notices: [expect.stringContaining('is stalled')] });
}, 300_000);

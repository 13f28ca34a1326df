import { execFile } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { connect } from '@millrace/client';
import { afterEach, expect, onTestFailed, onTestFinished, test } from 'vitest';
import { postgresProgram } from '../../tools/stages/postgres.js';
import { ProcessCluster } from '../support/cluster-process.mjs';
import { killWorkers, startWorker } from '../support/connect.js';
import { newDirectory, removeDirectoriesAfterwards } from '../support/directory.js';
import { killAll, startNode } from '../support/node-process.mjs';
import { largeText } from '../support/postgres/column-samples.js';
import { type TestDatabase, useDatabases } from '../support/postgres/database.js';
import { canonicalRows } from '../support/postgres/rebuilt-table.js';
import { rebuildFromTopic } from '../support/postgres/topics.js';

// The PostgreSQL source and sink in a real worker, with the worker, the brokers and the database killed by SIGKILL.

removeDirectoriesAfterwards();
afterEach(killWorkers);
afterEach(killAll);

const newDatabase = useDatabases();
const patiently = { timeout: 240_000, interval: 300 };
const eagerly = { ...patiently, interval: 20 };
const nodeOptions = ['--group-initial-rebalance-delay-ms', '0'];

/** A worker that copies one database to another. */
async function startPipeline(bootstrap: string, origin: TestDatabase, copy: TestDatabase, nodeFlags: readonly string[] = []) {
  let worker = await startWorker(bootstrap, { nodeFlags });
  onTestFailed(() => console.error(worker.log.slice(-30).join('\n')));
  const common = { 'errors.retry.delay.max.ms': '1000', 'errors.tolerance': 'none' };
  const sink = { ...common, ...copy.config, 'connector.class': 'postgres-sink', 'table.name.format': `\${table}` };
  await worker.put('source', {
    ...common,
    ...origin.sourceConfig,
    'connector.class': 'postgres-source',
    'transaction.boundary.interval.ms': '20',
  });
  return {
    startSink: () => worker.put('sink', { ...sink, 'topics.regex': `${origin.name}\\..*`, 'tasks.max': '2' }),
    /** The committed part of the transaction that the source is reading. */
    committedChanges: async () => {
      const { offsets } = (await worker.request('GET', '/connectors/source/offsets')).body;
      return offsets.find(({ offset }: { offset: object }) => 'lsn' in offset).offset.changes;
    },
    peakSize: () => 1024 * Number(/VmHWM:\s+(\d+)/.exec(readFileSync(`/proc/${worker.pid}/status`, 'utf8'))?.[1]),
    kill: () => worker.kill('SIGKILL'),
    async restart(): Promise<void> {
      worker = await startWorker(bootstrap, { nodeFlags });
    },
  };
}

function pgbench({ server, name }: TestDatabase, ...args: readonly string[]) {
  return promisify(execFile)(postgresProgram('pgbench'), [...args, name], { env: { ...process.env, ...server.environment } });
}

/** The history has no key, so a change that is delivered or applied twice shows as an extra row. */
async function newBank(initializationSteps: string): Promise<TestDatabase> {
  const database = await newDatabase('CREATE TABLE documents (id integer PRIMARY KEY, version integer, body text NOT NULL)');
  await pgbench(database, '--initialize', '--init-steps', initializationSteps);
  await database.query('ALTER TABLE pgbench_history REPLICA IDENTITY FULL; DELETE FROM pgbench_accounts WHERE aid % 3 > 0');
  return database;
}

/** Updates, moves, deletes and inserts rows with TOAST values, and moves accounts across the snapshot's position. */
const changeKeys = `
  \\set id random(1, 30)
  \\set account random(1, 100000)
  INSERT INTO documents SELECT :id, 0, ${largeText(':account')} WHERE NOT EXISTS (SELECT FROM documents WHERE abs(id) = :id);
  UPDATE documents SET version = version + 1 WHERE abs(id) = :id;
  UPDATE documents SET id = -id WHERE abs(id) = :id;
  DELETE FROM documents WHERE version > 3;
  UPDATE pgbench_accounts SET aid = -aid WHERE aid = :account;`;

/** Returns a function that stops the load. */
async function startLoad(database: TestDatabase): Promise<() => Promise<void>> {
  const script = join(await newDirectory(), 'change-keys.sql');
  writeFileSync(script, changeKeys);
  const options = ['--no-vacuum', '--time', '600', '--rate', '10'];
  const runs = [pgbench(database, ...options, '--client', '3'), pgbench(database, ...options, '--file', script)];
  const ended = Promise.allSettled(runs);
  const stop = async () => {
    for (const { child } of runs) child.kill();
    await ended;
  };
  onTestFinished(stop);
  return stop;
}

const digestOf = (database: TestDatabase, table: string) =>
  database.query(`SELECT count(*), sum(hashtextextended(whole::text, 0)) FROM ${table} whole`);

test('under pgbench, the topics and the copy equal the source after every process was killed', { timeout: 600_000 }, async () => {
  const cluster = await ProcessCluster.start(await newDirectory(), { options: nodeOptions });
  const [origin, copy] = [await newBank('tGp'), await newBank('tp')];
  const client = await connect(cluster.gateways);
  onTestFinished(() => client.close());
  let stopLoad = await startLoad(origin);
  const pipeline = await startPipeline(cluster.gateways.join(','), origin, copy);
  const waitForNewChanges = async () => {
    const copied = () => copy.number('SELECT extract(epoch FROM max(mtime)) FROM pgbench_history');
    await expect.poll(copied, patiently).toBeGreaterThan(await origin.number('extract(epoch FROM localtimestamp)'));
  };

  // The first kill comes early in the snapshot of 33,333 accounts.
  const accountsEnd = async () => (await client.admin.listOffsets(`${origin.name}.public.pgbench_accounts`, 'end'))[0]?.offset;
  await expect.poll(accountsEnd, eagerly).toBeGreaterThan(5000);
  await pipeline.kill();
  await pipeline.restart();
  await pipeline.startSink();
  await waitForNewChanges();

  await origin.query('TRUNCATE documents');
  await pipeline.kill();
  for (const database of [copy, origin]) await database.query('ALTER TABLE pgbench_tellers ADD note text');
  await origin.query(`UPDATE pgbench_tellers SET note = 'added' WHERE tid = 1`);
  await pipeline.restart();
  await waitForNewChanges();

  for (const nodeId of cluster.nodeIds) {
    await cluster.node(nodeId).kill('SIGKILL');
    await waitForNewChanges();
    await cluster.start(nodeId);
    await expect.poll(() => isFullyReplicated(cluster), patiently).toBe(true);
  }

  await origin.server.kill();
  await stopLoad();
  await origin.server.restart();
  stopLoad = await startLoad(origin);
  await waitForNewChanges();
  await stopLoad();
  await expect.poll(() => origin.query(`SELECT FROM pg_stat_activity WHERE application_name = 'pgbench'`), patiently).toEqual([]);

  for (const table of ['documents', 'pgbench_accounts', 'pgbench_branches', 'pgbench_tellers', 'pgbench_history']) {
    await expect.poll(() => digestOf(copy, table), patiently).toEqual(await digestOf(origin, table));
    const columns = table === 'pgbench_history' ? '*, (extract(epoch FROM mtime) * 1000000)::float8 AS mtime' : '*';
    const { rows, operations } = await rebuildFromTopic(client, `${origin.name}.public.${table}`);
    expect(rows).toEqual(canonicalRows(await origin.query(`SELECT ${columns} FROM ${table}`)));
    if (table === 'documents') expect([...operations]).toEqual(expect.arrayContaining(['c', 'u', 'd', 't']));
  }
});

async function isFullyReplicated(cluster: ProcessCluster): Promise<boolean> {
  const client = await connect(cluster.gateways);
  const topics = await client.admin.listTopics().finally(() => client.close());
  return topics.every(({ partitions }) =>
    partitions.every(({ replicas, inSyncReplicas }) => inSyncReplicas.length === replicas.length),
  );
}

test("a transaction larger than the worker's memory is copied once, with a kill in its middle", {
  timeout: 600_000,
}, async () => {
  const [rowsCount, rowSize] = [24_000, 16_000];
  const node = await startNode(join(await newDirectory(), 'data'), nodeOptions);
  const table = 'CREATE TABLE items (n integer, body text COMPRESSION lz4); ALTER TABLE items REPLICA IDENTITY FULL';
  const [origin, copy] = [await newDatabase(`${table}; INSERT INTO items VALUES (0)`), await newDatabase(table)];
  const pipeline = await startPipeline(node.gateway, origin, copy, ['--max-old-space-size=96']);
  await pipeline.startSink();
  const copiedCount = () => copy.number('SELECT count(*) FROM items');
  await expect.poll(copiedCount, patiently).toBe(1);

  await origin.query(`INSERT INTO items SELECT n, repeat(md5(n::text), ${rowSize / 32}) FROM generate_series(1, ${rowsCount}) n`);
  await expect.poll(pipeline.committedChanges, eagerly).toBeGreaterThan(1000);
  await pipeline.kill();
  expect(await copiedCount()).toBeLessThan(rowsCount);
  await pipeline.restart();

  await expect.poll(() => copy.number('SELECT max(n) FROM items'), patiently).toBe(rowsCount);
  const hashes = '(SELECT n, hashtext(body) FROM items)';
  expect(await digestOf(copy, hashes)).toEqual(await digestOf(origin, hashes));
  expect(pipeline.peakSize()).toBeLessThan(rowsCount * rowSize);
});

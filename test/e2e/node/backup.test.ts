import { randomBytes } from 'node:crypto';
import { gzipSync } from 'node:zlib';
import { defineTopic, type ScheduleOptions } from '@millrace/client';
import { errorForName } from '@millrace/client/internal/core/errors';
import { beforeEach, describe, expect, test, vi } from 'vitest';
import { Keyring } from '../../../ts/services/backup/bucket/encryption.js';
import { keys } from '../../../ts/services/backup/bucket/layout.js';
import { listBackups, type Manifest, readManifest, writeIndex } from '../../../ts/services/backup/bucket/manifest.js';
import { pruneBackups } from '../../../ts/services/backup/bucket/prune.js';
import { verifyBackup } from '../../../ts/services/backup/bucket/verify.js';
import { totalSize } from '../../../ts/services/backup/job.js';
import type { RestoreOptions } from '../../../ts/services/backup/restore/plan.js';
import { restoreBackup } from '../../../ts/services/backup/restore/restore.js';
import { backUpLocally, expectNoOrphans, jobOn, localShares, readRecords } from '../../support/backup/engine.js';
import { createLedger, readLedger, type Teller } from '../../support/backup/ledger.js';
import { CompactedPartition, eagerCompaction, patience, updates } from '../../support/compacted-topic.js';
import { removeDirectoriesAfterwards } from '../../support/directory.js';
import { batchAt } from '../../support/imports.js';
import { keysOf } from '../../support/s3/server.js';
import {
  backUp,
  chunksIn,
  client,
  cluster,
  deleteAndRestore,
  deleteTopics,
  prune,
  restore,
  shareNode,
  store,
  valuesOf,
  write,
} from './backup-node.js';

// The backup engine against a real node, with races placed exactly. test/conformance/backup*.test.ts add the CLI and an S3
// server.

removeDirectoriesAfterwards();
shareNode();

test('a restored state topic keeps its rules, its TTL and the offsets of its keys', async () => {
  const stock = defineTopic<number>('stock', { kind: 'state', partitions: 3, configs: { 'key.ttl.ms': '3600000' } });
  await client.admin.ensureTopic(stock);
  const { offset, partition } = await client.producer().send({ topic: stock, key: 'lamp', value: 10 });
  await backUp();
  await deleteAndRestore();
  await client.admin.ensureTopic(stock);
  const producer = client.producer();
  await expect(producer.send({ topic: stock, key: 'lamp', value: 0, partition: (partition + 1) % 3 })).rejects.toThrow(/belong/);
  await producer.send({ topic: stock, key: 'lamp', value: 9, ifOffset: offset });
  expect((await client.update(stock, 'lamp', (left = 0) => left - 1))?.value).toBe(8);
  expect((await client.admin.describeTopic(stock)).configs).toContainEqual(
    expect.objectContaining({ name: 'key.ttl.ms', value: '3600000' }),
  );
});

test('a restore schedules the jobs that were pending or being sent, and not those that were sent, replaced or cancelled', async () => {
  const at = Date.now() + 3_600_000;
  for (const topic of ['mail', 'blocked', 'other']) await client.admin.ensureTopic(topic, { partitions: 1 });
  const schedule = (id: string, options: ScheduleOptions, topic = 'mail') =>
    client.schedule({ topic, key: id, value: id, headers: { of: id } }, { id, ...options });
  await schedule('sent', { delayMs: 0 });
  await schedule('a/b', { at: at - 1 });
  await schedule('a/b', { at });
  await schedule('cancelled', { at });
  await client.cancel('mail', 'cancelled');
  await schedule('repeats', { at: at + 1, everyMs: 60_000 });
  await Promise.all(Array.from({ length: 1500 }, (_, index) => schedule(`many-${index}`, { at: at + 2 })));
  await schedule('left-out', { at }, 'other');
  await schedule('stuck', { delayMs: 500 }, 'blocked');
  await client.admin.alterTopicConfigs('blocked', { 'read.only': 'true' });
  const scheduleOf = (topic: string) => client.admin.describeSchedule({ topic });
  await vi.waitFor(async () => expect((await scheduleOf('blocked')).problem).toBeDefined(), patience);
  await backUp();
  await deleteAndRestore({ topics: ['mail', 'blocked'] });

  const { count, next } = await scheduleOf('mail');
  expect([count, ...next.slice(0, 2)]).toEqual([1502, { id: 'a/b', atMs: at }, { id: 'repeats', atMs: at + 1 }]);
  expect((await schedule('repeats', { at: at + 1, everyMs: 60_000 })).isNew).toBe(false);
  expect(await valuesOf('mail')).toEqual(['0:sent']);
  await vi.waitFor(async () => expect(await valuesOf('blocked')).toEqual(['0:stuck']), patience);
  expect((await client.history('blocked')).records[0]?.headers).toMatchObject([{ name: 'of' }]);
});

test('jobs that are sent right after the cut are not lost, and a restore sends them in the order of their times', async () => {
  await client.admin.ensureTopic('late', { partitions: 1 });
  const listOffsets = cluster.listOffsets.bind(cluster);
  const counts = new Map<string, number>();
  const atMs = Date.now() + 3000;
  for (const delayMs of [2, 1, 0]) await client.schedule({ topic: 'late', value: `${delayMs}` }, { at: atMs + delayMs });
  // On a slow machine, a job may be sent during the cut, and is then repeated.
  const firstValues = async () => [...new Set((await readRecords(client, 'late')).map(({ value }) => `${value}`))];
  const allSent = () => vi.waitFor(async () => expect(await firstValues()).toEqual(['0', '1', '2']), patience);
  // The third read of the ends comes after those that decide where the backup ends.
  cluster.listOffsets = async (topic, ...rest) => {
    if (counts.set(topic, (counts.get(topic) ?? 0) + 1).get(topic) === 3) await allSent();
    return listOffsets(topic, ...rest);
  };
  await backUp();
  await deleteAndRestore();
  await allSent();
});

test('a job that a restore could not schedule again is refused', async () => {
  await client.admin.ensureTopic('large');
  const jobs = [{ id: 'large', record: { value: 'x'.repeat(770 << 10) }, delayMs: 60_000 }];
  expect((await client.admin.changeSchedule({ topic: 'large', jobs })).jobs[0]?.error?.message).toContain('700 KiB');
});

describe('transactions', () => {
  let teller: Teller;
  const transfers = async () => (await readLedger(client, 0)).map(({ value }) => value);
  beforeEach(async () => {
    [teller] = (await createLedger(client, 1)) as [Teller];
    await teller.transfer();
  });

  test('commits between the reads of any two log ends are restored whole, and are torn without the exclusions', async () => {
    const listOffsets = cluster.listOffsets.bind(cluster);
    let previous = Promise.resolve<readonly number[]>([]);
    cluster.listOffsets = (...args) => {
      previous = previous.then(() => teller.transfer()).then(() => listOffsets(...args));
      return previous;
    };
    const manifest = await backUp();
    await deleteAndRestore();
    expect(await transfers()).toContain('1');

    const naive: Manifest = { ...manifest, excludedCommits: [] };
    await writeIndex(jobOn(store), keys.manifest(manifest.id), naive);
    await deleteAndRestore();
    await expect(transfers()).rejects.toThrow('torn transaction');
  });

  test('an open transaction does not delay a backup, and is only in the next one', async () => {
    let backupId = '';
    await teller.transfer(async () => {
      backupId = (await backUp()).id;
    });
    await backUp();
    await deleteAndRestore({ backupId });
    expect(await transfers()).toEqual(['1']);
    await deleteAndRestore();
    expect(await transfers()).toEqual(['1', '2']);
  });

  test('a point in time includes a transaction and its offsets from the millisecond of its commit', async () => {
    await teller.transfer();
    const committedMs = Math.max(...chunksIn(await backUp(), 'debits').map(({ maxTimestamp }) => maxTimestamp));
    await deleteAndRestore({ untilMs: committedMs - 1 });
    expect(await transfers()).toEqual(['1']);
    await deleteAndRestore({ untilMs: committedMs });
    expect(await transfers()).toEqual(['1', '2']);
  });
});

describe('an incremental backup', () => {
  test('uploads only new records, drops deleted ones, and restores the log start', async () => {
    await write('orders', 'a', 'b');
    await backUp();
    await write('orders', 'c', 'd');
    const second = await backUp();
    expect(chunksIn(second, 'orders').map(({ baseOffset, key }) => [baseOffset, key.includes(second.id)])).toEqual([
      [0, false],
      [2, true],
    ]);
    await client.admin.deleteRecords('orders', 0, 3);
    await write('emptied', 'x');
    await client.admin.deleteRecords('emptied', 0, 1);
    expect(chunksIn(await backUp(), 'orders')).toHaveLength(1);
    await prune(1);
    await expectNoOrphans(store);
    await deleteAndRestore();
    await write('emptied', 'y');
    expect([await valuesOf('orders'), await valuesOf('emptied')]).toEqual([['3:d'], ['1:y']]);
  });

  test('starts again for a recreated topic, and uploads a missing object again', async () => {
    await write('orders', 'old');
    await backUp();
    await deleteTopics();
    await write('orders', 'new', 'newer');
    for (const { key } of chunksIn(await backUp(), 'orders')) await store.delete(key);
    await backUp();
    await deleteAndRestore();
    expect(await valuesOf('orders')).toEqual(['0:new', '1:newer']);
  });

  test('does not take a topic for deleted because one node does not know it', async () => {
    await write('orders', 'a');
    const listOffsets = cluster.listOffsets.bind(cluster);
    let count = 0;
    // The second read of a topic's ends decides where its backup ends.
    cluster.listOffsets = (topic, ...rest) =>
      topic === 'orders' && ++count === 2 ? Promise.reject(errorForName('unknown-topic')) : listOffsets(topic, ...rest);
    await backUp();
    await deleteAndRestore();
    expect(await valuesOf('orders')).toEqual(['0:a']);
  });

  test.each([
    [1, 'an earlier development build wrote it'],
    [3, 'use a newer release'],
  ])('in format %i is refused, and keeps its objects', async (format, advice) => {
    await write('orders', 'a');
    const manifest = await backUp();
    const key = keys.manifest(manifest.id);
    await store.put(key, gzipSync(JSON.stringify({ ...manifest, format })));
    const before = await keysOf(store, 'data/');
    await expect(readManifest(jobOn(store), key)).rejects.toThrow(advice);
    await expect(prune()).rejects.toThrow(advice);
    expect(await keysOf(store, 'data/')).toEqual(before);
  });

  test('takes another cut if a node is lost while it copies the last seconds', async () => {
    await write('orders', 'a');
    const job = jobOn(store);
    const shares = localShares(job, cluster);
    let cutsCount = 0;
    const start: typeof shares.start = async (share, limit) => {
      const isLost = share.tasks.some(({ markersFrom }) => markersFrom !== undefined) && ++cutsCount === 1;
      if (!isLost) return shares.start(share, limit);
      await write('orders', 'b');
    };
    await backUpLocally(job, cluster, { sharesOn: () => ({ ...shares, start }) });
    await deleteAndRestore();
    expect(await valuesOf('orders')).toEqual(['0:a', '1:b']);
  });
});

describe('a compacted topic', () => {
  let prices: CompactedPartition;
  beforeEach(async () => {
    prices = new CompactedPartition('prices');
    await client.admin.createTopic('prices', { partitions: 1, configs: { 'cleanup.policy': 'compact' } });
  });

  /** Compaction stops afterwards, so that it cannot hide what a restore brings back. */
  async function compact(): Promise<void> {
    await client.admin.alterTopicConfigs('prices', { ...eagerCompaction, 'delete.retention.ms': '0' });
    await expect.poll(() => readRecords(client, 'prices'), patience).toEqual(prices.live);
    await client.admin.alterTopicConfigs('prices', { 'min.compaction.lag.ms': '3600000' });
  }

  test('does not bring back a key whose tombstone was removed between two backups', async () => {
    await prices.write(client, [{ key: 'deleted', value: 'old' }]);
    await prices.write(client, updates(10, 10));
    await backUp();
    await prices.write(client, [
      { key: 'deleted', value: null },
      { key: 'last', value: 'kept' },
    ]);
    await compact();
    const { id } = await backUp();
    await deleteAndRestore();
    expect(await readRecords(client, 'prices')).toEqual(prices.live);
    await expect(restore({ backupId: id, untilMs: 1 })).rejects.toThrow('prices was compacted before it was backed up');
  });

  test('does not bring back a key that is deleted and removed while its first copy runs', async () => {
    await client.admin.alterTopicConfigs('prices', { 'delete.retention.ms': '0' });
    await prices.write(client, [{ key: 'deleted', value: 'old' }]);
    await prices.write(client, [
      { key: 'deleted', value: null },
      { key: 'last', value: 'kept' },
    ]);
    const fetchBatches = client.admin.fetchBatches.bind(client.admin);
    const spy = vi.spyOn(client.admin, 'fetchBatches').mockImplementation(async (options) => {
      if (options.topic !== 'prices') return fetchBatches(options);
      spy.mockRestore();
      return fetchBatches({ ...options, maxBytes: 1 }).finally(compact);
    });
    await backUp();
    await deleteAndRestore();
    expect(await readRecords(client, 'prices')).toEqual(prices.live);
  });

  test('shrinks in the backup when it shrinks in the cluster', async () => {
    await prices.write(client, updates(200, 3));
    await prices.write(client, [{ key: 'last', value: 'kept' }]);
    const sizeBefore = totalSize(chunksIn(await backUp(), 'prices'));
    await compact();
    expect(totalSize(chunksIn(await backUp(), 'prices'))).toBeLessThan(sizeBefore / 10);
  });

  test('keeps a key whose value is replaced and removed right after the cut', async () => {
    // The three requests for pending commits come at the start of the run, and before and after the ends are read.
    const replace = () => prices.write(client, [{ key: 'key', value: 'after' }]).then(compact);
    const actions = [undefined, () => prices.write(client, [{ key: 'key', value: 'before' }]), replace];
    const requestOnce = cluster.requestOnce.bind(cluster);
    cluster.requestOnce = async (attempt) => {
      await actions.shift()?.();
      return requestOnce(attempt);
    };
    await backUp();
    await deleteAndRestore();
    expect(await valuesOf('prices')).toEqual(['1:after']);
  });
});

describe('a restore', () => {
  test('leaves an existing topic alone, and turns a read-only one into an ordinary one under another name', async () => {
    await client.admin.createTopic('mirrored', { partitions: 1, configs: { 'read.only': 'true', 'retention.ms': '-1' } });
    await client.admin.importBatches({ topic: 'mirrored', partition: 0, expectedEndOffset: 0, batches: batchAt(7, 'a') });
    const job = jobOn(store);
    await backUpLocally(job, cluster);
    expect(job.notices).toEqual([expect.stringContaining('read-only topics (mirrored)')]);
    await expect(restore()).rejects.toThrow('topic mirrored already exists');
    await restore({ topics: ['mirrored'], newName: 'copy' });
    await write('copy', 'b');
    expect(await valuesOf('copy')).toEqual(['7:a', '8:b']);
    const { configs } = await client.admin.describeTopic('copy');
    expect(configs.filter(({ source }) => source === 'topic')).toMatchObject([{ name: 'retention.ms', value: '-1' }]);
  });

  test.each(['none', 'zstd'] as const)('to a point in time cuts inside a batch with compression %s', async (compression) => {
    await write('orders');
    const producer = client.producer({ compression });
    const untilMs = Date.now();
    const value = 'v'.repeat(500);
    await Promise.all([-1, 5, 0, 1].map((shift) => producer.send({ topic: 'orders', value, timestamp: untilMs + shift })));
    await backUp();
    await deleteTopics();
    await backUp();
    await restore({ topics: ['orders'], untilMs });
    await write('orders', 'next');
    expect(await valuesOf('orders')).toEqual([`0:${value}`, `2:${value}`, '3:next']);
  });

  test("keeps the old cluster's retention where this cluster's default differs", async () => {
    await write('orders', 'a');
    const manifest = await backUp();
    const unlimited: Manifest = { ...manifest, retentionDefaults: { ...manifest.retentionDefaults, 'retention.ms': '-1' } };
    await writeIndex(jobOn(store), keys.manifest(manifest.id), unlimited);
    await deleteAndRestore();
    const { configs } = await client.admin.describeTopic('orders');
    expect(configs.filter(({ source }) => source === 'topic')).toMatchObject([{ name: 'retention.ms', value: '-1' }]);
  });

  test('lets a share group continue at its oldest unfinished record', async () => {
    await write('jobs', 'done', 'pending');
    const queue = client.queue({ group: 'workers', topics: ['jobs'], from: 'beginning' });
    for await (const job of queue) {
      await job.acknowledge();
      break;
    }
    await queue.close();
    await backUp();
    await client.admin.deleteGroup('workers');
    await deleteAndRestore();
    expect(await client.admin.describeGroup('workers')).toMatchObject({
      type: 'share',
      partitions: [{ topic: 'jobs', offset: 1 }],
    });
  });
});

describe('an encrypted backup', () => {
  const [oldKey, newKey] = [randomBytes(32).toString('base64'), randomBytes(32).toString('base64')];
  const withKeys = (...lines: readonly string[]) => ({ ...jobOn(store), keyring: Keyring.parse(lines.join('\n')) });
  const restoreCopy = (job: ReturnType<typeof jobOn>, options?: RestoreOptions) =>
    restoreBackup(job, cluster, { topics: ['orders'], newName: 'copy', ...options });
  let first: Manifest;
  beforeEach(async () => {
    await write('orders', 'secret-1');
    first = await backUpLocally(withKeys(oldKey), cluster);
  });

  test('names its key if that is missing or wrong, and is not continued without encryption', async () => {
    const needsKey = `is encrypted with the key ${first.keyId}, but`;
    await expect(restoreCopy(jobOn(store))).rejects.toThrow(`${needsKey} no key is configured`);
    await expect(restoreCopy(withKeys(newKey))).rejects.toThrow(`${needsKey} the key file has only`);
    await expect(backUp()).rejects.toThrow(needsKey);
    await expect(prune()).rejects.toThrow(needsKey);
    expect(await listBackups(jobOn(store))).toEqual({ backups: [], problems: [expect.stringContaining(needsKey)] });
  });

  test('stays readable after a rotation, and the next backup needs only the new key', async () => {
    await backUpLocally(withKeys(newKey, oldKey), cluster);
    await restoreCopy(withKeys(newKey, oldKey), { backupId: first.id, newName: 'old' });
    await restoreCopy(withKeys(newKey));
    expect([await valuesOf('old'), await valuesOf('copy')]).toEqual([['0:secret-1'], ['0:secret-1']]);
  });

  test.each<[string, (key: string, other: string) => Promise<void>]>([
    ['swapped', async (key, other) => store.put(key, await store.get(other))],
    ['truncated', async (key) => store.put(key, (await store.get(key)).subarray(0, 50))],
    [
      'changed',
      async (key) =>
        store.put(
          key,
          (await store.get(key)).map((byte, at) => (at < 32 ? byte : byte ^ 1)),
        ),
    ],
  ])('reports a %s chunk or manifest', async (_, spoil) => {
    const job = withKeys(oldKey);
    const second = await backUpLocally(job, cluster, { isFull: true });
    await spoil(chunksIn(second, 'orders')[0]?.key ?? '', chunksIn(first, 'orders')[0]?.key ?? '');
    await expect(restoreCopy(job)).rejects.toThrow('fail their authentication');
    expect((await verifyBackup(job, second)).problems).toContainEqual(expect.objectContaining({ topic: 'orders' }));
    await spoil(keys.manifest(second.id), keys.manifest(first.id));
    await expect(readManifest(job, keys.manifest(second.id))).rejects.toThrow('fails its authentication');
  });

  test('cannot be replaced by an unencrypted one without the consent of the operator', async () => {
    const { id } = await backUp(true);
    const forged = { ...(await readManifest(jobOn(store), keys.manifest(id))), keyId: first.keyId };
    await writeIndex(jobOn(store), keys.manifest(id), forged);
    await expect(restoreCopy(withKeys(oldKey))).rejects.toThrow('--allow-unencrypted');
    await restoreCopy(withKeys(oldKey), { allowUnencrypted: true });
    expect(await valuesOf('copy')).toEqual(['0:secret-1']);
  });
});

describe('pruning', () => {
  beforeEach(() => write('orders', 'a'));

  test('spares the objects of a backup that finishes after the manifests were read', async () => {
    const [uploaded, released] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
    store.before('PUT manifests/', () => {
      uploaded.resolve();
      return released.promise;
    });
    const creating = backUp();
    await uploaded.promise;
    store.before('LIST leases/', () => {
      released.resolve();
      return creating;
    });
    await prune();
    expect((await verifyBackup(jobOn(store), await creating)).problems).toEqual([]);
  });

  test('cancels a stalled backup, which then withdraws its manifest', async () => {
    store.before('PUT manifests/', () => {
      store.age(60_000);
      return prune();
    });
    await expect(backUp()).rejects.toThrow('cancelled by pruning');
    expect(await keysOf(store, 'manifests/')).toEqual([]);
  });

  test("never deletes other objects, and after a backup spares another cluster's backups", async () => {
    await store.put('data/notes.txt', []);
    const { id } = await backUp();
    await backUp(true);
    expect(await pruneBackups(jobOn(store), { keep: 1, clusterId: 'another' })).toMatchObject({ deletedBackups: [] });
    expect(await prune(1)).toMatchObject({ deletedBackups: [id] });
    expect(await keysOf(store, `data/${id}`)).toEqual([]);
    expect(await keysOf(store)).toContain('data/notes.txt');
  });
});

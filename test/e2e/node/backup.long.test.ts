import { describe, expect, test } from 'vitest';
import { keys } from '../../../ts/services/backup/bucket/layout.js';
import { verifyBackup } from '../../../ts/services/backup/bucket/verify.js';
import { restoreBackup } from '../../../ts/services/backup/restore/restore.js';
import { expectNoOrphans, jobOn } from '../../support/backup/engine.js';
import { removeDirectoriesAfterwards } from '../../support/directory.js';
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

// The tests of the backup engine that need many backups each.

removeDirectoriesAfterwards();
shareNode();

describe('a long series of incremental backups', () => {
  test('lists old chunks in pages, which retention shortens and pruning follows', async () => {
    // The large records keep the small chunks from being merged.
    for (let round = 0; round < 34; round++) {
      await write('orders', ...(round % 12 === 11 ? ['x'.repeat(600_000), 'x'.repeat(600_000)] : ['a']));
      await backUp();
    }
    await client.admin.deleteRecords('orders', 0, 2);
    const manifest = await backUp();
    const [log] = manifest.topics.find(({ name }) => name === 'orders')?.partitions ?? [];
    expect([log?.pages, log?.chunks.length]).toMatchObject([[{ baseOffset: 2, entriesCount: 15 }], 17]);
    await prune(1);
    await expectNoOrphans(store);
    const values = await valuesOf('orders');
    await restore({ topics: ['orders'], newName: 'copy' });
    expect(await valuesOf('copy')).toEqual(values);

    await store.delete(log?.pages?.[0]?.key ?? '');
    expect((await verifyBackup(jobOn(store), manifest)).problems).toMatchObject([{ topic: 'orders' }]);
    await backUp();
    await deleteAndRestore();
    expect(await valuesOf('orders')).toEqual(values);
  });

  test('merges a long run of small chunks', async () => {
    const counts: number[] = [];
    for (let round = 0; round < 17; round++) {
      await write('orders', 'a');
      counts.push(chunksIn(await backUp(), 'orders').length);
    }
    expect(counts.slice(-2)).toEqual([16, 1]);
    await deleteAndRestore();
    expect(await valuesOf('orders')).toHaveLength(17);
  });
});

describe('a restore', () => {
  test.each([
    ['recreated', () => deleteTopics().then(() => write('orders'))],
    ['emptied', () => client.admin.deleteRecords('orders', 0, 1)],
  ])('to a time before a topic was %s names the backup that still has its records', async (_, destroy) => {
    await write('orders', 'a');
    const { id, timeMs } = await backUp();
    await destroy();
    await backUp();
    const request = { topics: ['orders'], newName: 'copy', untilMs: timeMs + 1 };
    await expect(restore(request)).rejects.toThrow(`${id} has its old records`);
    await restore({ ...request, backupId: id });
    expect(await valuesOf('copy')).toEqual(['0:a']);
  });

  test('of a recreated topic names the last backup of the deleted one, and survives damage to that backup', async () => {
    const noticesOf = async (newName: string) => {
      const job = jobOn(store);
      await restoreBackup(job, cluster, { topics: ['orders'], newName });
      return job.notices;
    };
    await write('orders', 'old');
    await backUp();
    const { id } = await backUp();
    expect(await noticesOf('first')).toEqual([]);
    await deleteTopics();
    await backUp();
    await write('orders', 'new');
    await backUp();
    expect(await noticesOf('second')).toEqual([expect.stringContaining(`restore backup ${id}`)]);
    await store.put(keys.manifest(id), []);
    expect(await noticesOf('third')).toEqual([expect.stringContaining('deleted and recreated')]);
  });
});

import { readdirSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterEach, describe, expect, test } from 'vitest';
import { DriveCluster } from '../../e2e/cluster/drives.js';
import { Ledger } from '../../e2e/cluster/ledger.js';
import { directoriesOf, partitionsOf, patience, valuesOf } from '../../e2e/cluster/moves.js';
import { SdkLoad } from '../../e2e/cluster/sdk-load.js';
import { removeDirectoriesAfterwards } from '../../support/directory.js';
import { FaultyDisk } from '../../support/faulty-disk.mjs';
import { killAll } from '../../support/node-process.mjs';

// The last node keeps its data on two small disks. The first of them held its metadata log before the second was added.

removeDirectoriesAfterwards();

const cleanups: (() => unknown)[] = [];

afterEach(async () => {
  for (const cleanUp of cleanups.splice(0).reverse()) await cleanUp();
});

describe.for(['ext4', 'xfs'] as const)('on %s', { timeout: 300_000 }, (filesystem) => {
  async function setUp(size: number, configs: Readonly<Record<string, string>> = {}) {
    const disks = [new FaultyDisk(512, undefined, filesystem), new FaultyDisk(512, undefined, filesystem)] as const;
    cleanups.push(() => Promise.all(disks.map((disk) => disk.remove())), killAll);
    cleanups.push(() => Promise.all(disks.map((disk) => disk.release())));
    const cluster = await DriveCluster.start({ size }, () => ({ [size]: disks.map(({ path }) => path) }));
    const { client } = cluster;
    const { topicId } = await client.admin.createTopic('t', { partitions: 6, configs });
    const load = new SdkLoad(client, 't', 6);
    cleanups.push(
      () => client.destroy(),
      () => load.stop(),
    );
    await load.progress();
    const partitionsOn = ({ path }: FaultyDisk) =>
      directoriesOf(path, topicId)
        .map((name) => Number(name.split('-')[1]))
        .sort();
    const inSync = async () =>
      (await partitionsOf(client, 't')).flatMap(({ inSyncReplicas }, index) => (inSyncReplicas.includes(size) ? [index] : []));
    const states = async () => (await cluster.drivesOf(size)).map(({ state }) => state);
    const isReady = async () => (await fetch(`${cluster.nodes.node(size).url}/readyz`)).ok;
    return { disks, cluster, client, load, partitionsOn, inSync, states, isReady };
  }

  test('when a drive fails, only its partitions fail over, the node still changes its metadata, and a new drive is refilled', async () => {
    const { disks, cluster, client, load, partitionsOn, inSync, states, isReady } = await setUp(3);
    const kept = partitionsOn(disks[1]);
    const leaders = async () =>
      (await partitionsOf(client, 't')).filter((_, index) => kept.includes(index)).map(({ leaderId }) => leaderId);
    const leadersBefore = await leaders();
    disks[0].fail();
    await expect.poll(inSync, patience).toEqual(kept);
    await load.progress();
    expect([await states(), await isReady(), await leaders()]).toEqual([['failed', 'online'], true, leadersBefore]);

    await client.admin.createTopic('later', { partitions: 2 });
    await Promise.all([0, 1].map((partition) => client.producer().send({ topic: 'later', partition, value: 'x' })));
    expect([await cluster.inSyncCount(3, 'later'), await cluster.summaryOf(3)]).toEqual([2, ['failed 3', 'online 5']]);

    await cluster.restart(3);
    // A drive that the node could not open is listed last.
    expect([await states(), await inSync()]).toEqual([['online', 'failed'], kept]);
    await cluster.restart(3, () => disks[0].replaceWithEmpty(), 'SIGTERM');
    await expect.poll(inSync, patience).toHaveLength(6);
    expect(await states()).toEqual(['online', 'online']);
    await load.progress();
    await load.finish();
  });

  test.for([
    ['fills up', 'full', (disk: FaultyDisk) => disk.fill(4096), (disk: FaultyDisk) => disk.empty()],
    ['hangs', 'stalled', (disk: FaultyDisk) => disk.hang(), (disk: FaultyDisk) => disk.release()],
  ] as const)(
    'when a drive %s, only its partitions fail over, and new ones go to the other drive',
    async ([, state, begin, end]) => {
      const { disks, cluster, client, load, partitionsOn, inSync, states, isReady } = await setUp(3);
      const kept = partitionsOn(disks[1]);
      await begin(disks[0]);
      await expect.poll(states, patience).toEqual([state, 'online']);
      await expect.poll(inSync, patience).toEqual(kept);
      await load.progress();
      await client.admin.createTopic('later', { partitions: 2 });
      await Promise.all([0, 1].map((partition) => client.producer().send({ topic: 'later', partition, value: 'x' })));
      expect([await cluster.inSyncCount(3, 'later'), await cluster.summaryOf(3)]).toEqual([2, [`${state} 3`, 'online 5']]);
      await expect.poll(isReady, patience).toBe(true);
      await end(disks[0]);
      await expect.poll(inSync, patience).toHaveLength(6);
      // The drive that has recovered must hold the metadata log again, or the node would stop now.
      disks[1].fail();
      await expect.poll(states, patience).toEqual(['online', 'failed']);
      await client.admin.createTopic('last');
      await expect.poll(() => cluster.summaryOf(3), patience).toEqual(['online 4', 'failed 5']);
      await load.progress();
      await load.finish();
    },
  );

  test('a single node starts although both drives are full, and drains one of them once the other has room', async () => {
    const { disks, cluster, load, partitionsOn, states } = await setUp(1);
    await load.finish();
    await cluster.restart(1, () => {
      for (const disk of disks) disk.fill();
    });
    await expect.poll(states, patience).toEqual(['full', 'full']);
    disks[1].empty();
    await expect.poll(states, patience).toEqual(['full', 'online']);
    await cluster.drain(1, disks[0].path);
    await cluster.untilEmpty(1, disks[0].path);
    await cluster.restart(1, () => disks[0].unmount());
    expect([partitionsOn(disks[1]).length, (await valuesOf(cluster.client, 't')).length > 0]).toEqual([6, true]);
  });

  test.for(['fsync', 'buffered'])(
    'a single node loses nothing of a %s topic when it crashes while replicas change drives',
    async (durability) => {
      const { disks, cluster, client, load, partitionsOn } = await setUp(1, { durability, 'segment.bytes': '16384' });
      const ledger = await Ledger.create(client, 'ledger');
      await ledger.transfer();
      for (const [round, crashAfterMs] of [0, 20, 50, 90, 140, 200, 300, 450].entries()) {
        const [from, to] = round % 2 === 0 ? disks : [disks[1], disks[0]];
        await cluster.drain(1, to.path, false);
        await cluster.drain(1, from.path);
        await sleep(crashAfterMs);
        // A `buffered` topic survives only the end of the process.
        await cluster.restart(1, () => durability === 'fsync' && Promise.all(disks.map((disk) => disk.cutPower())));
        await load.progress();
        await ledger.transfer();
      }
      await cluster.untilEmpty(1, disks[1].path);
      await expect.poll(() => disks.map(partitionsOn), patience).toEqual([[0, 1, 2, 3, 4, 5], []]);
      await Promise.all([load.finish(), ledger.verify()]);
    },
  );

  // The tests above show on both filesystems that a failed, full or hung drive is recognized. The others need only one.
  if (filesystem === 'xfs') return;

  test('a drive that has failed is drained from the other nodes, without a restart', async () => {
    const { disks, cluster, load, inSync, states } = await setUp(3);
    disks[1].fail();
    await expect.poll(states, patience).toEqual(['online', 'failed']);
    await cluster.drain(3, disks[1].path);
    await expect.poll(inSync, patience).toHaveLength(6);
    expect(await cluster.summaryOf(3)).toEqual(['online 6', 'failed 0']);
    await cluster.restart(3, () => disks[1].replace());
    await expect.poll(() => readdirSync(`${disks[1].path}/topics`), patience).toEqual([]);
    await load.progress();
    await load.finish();
  });

  test.for([20, 80, 200])('a drive that fails %i ms into its drain is drained from the other nodes', async (failAfterMs) => {
    const { disks, cluster, client, load, inSync } = await setUp(3);
    await cluster.drain(3, disks[0].path);
    await sleep(failAfterMs);
    disks[0].fail();
    await cluster.untilEmpty(3, disks[0].path);
    await client.admin.createTopic('later');
    await expect.poll(inSync, patience).toHaveLength(6);
    await load.progress();
    await load.finish();
  });

  test('nothing is written to the mount point of a drive that is not mounted, and its replicas return with it', async () => {
    const { disks, cluster, load, partitionsOn, inSync, states } = await setUp(3);
    const before = disks.map(partitionsOn);
    // In its second start, the node has only a drive that has missed the first.
    for (const [index, absent] of disks.entries()) {
      await cluster.restart(3, async () => {
        await disks[1 - index]?.replace();
        await absent.unmount();
      });
      await expect.poll(inSync, patience).toEqual(before[1 - index]);
      expect([await states(), readdirSync(absent.path)]).toEqual([['online', 'missing'], []]);
      await load.progress();
    }
    await cluster.restart(3, () => disks[1].replace());
    await expect.poll(inSync, patience).toHaveLength(6);
    expect(disks.map(partitionsOn)).toEqual(before);
    await load.finish();
  });

  test.for([
    ['fails', (disk: FaultyDisk) => disk.fail()],
    ['hangs', (disk: FaultyDisk) => disk.hang()],
  ] as const)('replicas stay in service on their drive if the one that they are moving to %s', async ([, begin]) => {
    const { disks, cluster, load, partitionsOn, inSync } = await setUp(3);
    const staying = partitionsOn(disks[0]);
    await begin(disks[1]);
    // The controller may already know of the fault, and then refuses.
    await cluster.drain(3, disks[0].path).catch(() => undefined);
    await expect
      .poll(
        async () => (await cluster.drivesOf(3)).map(({ state, leavingCount }) => [state === 'online', leavingCount]),
        patience,
      )
      .toEqual([
        [true, 0],
        [false, 0],
      ]);
    await load.progress();
    await expect.poll(inSync, patience).toEqual(staying);
    await load.finish();
  });
});

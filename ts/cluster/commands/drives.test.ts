import type { DriveState } from '@millrace/protocol/admin/cluster-status';
import { expect, test } from 'vitest';
import { type DriveReport, firstDriveId } from '../../model/drives.js';
import { describeDrives } from '../balance/drive-usage.js';
import type { BodyOf, CommandName } from '../controller/requests.js';
import { decide } from '../controller/requests.js';
import type { ControllerSettings } from '../controller/settings.js';
import { emptyImage } from '../metadata/image.js';
import { snapshotRecords } from '../metadata/snapshot.js';
import { deltaOf, nextStart, TestCluster } from './cluster.fixture.js';
import { registerNode } from './register-node.js';

function drive(id: number, state: DriveState = 'online', freeSize = 100): DriveReport {
  return { id, path: `/${id}`, state, shardsCount: state === 'missing' ? 0 : 1, totalSize: 300, freeSize };
}

const withDrives = (...drives: readonly DriveReport[]) => ({
  drives,
  shardsCount: drives.reduce((sum, each) => sum + each.shardsCount, 0),
});

function setUp(nodesCount: number, partitions = 4, assignments?: number[][]) {
  const cluster = new TestCluster(nodesCount, () => withDrives(drive(1), drive(2)));
  const topicId = cluster.create('t', assignments ? { assignments } : { partitions });
  const send = <N extends CommandName>(name: N, body: BodyOf<N>) =>
    decide(cluster.image, { name, body }, {} as ControllerSettings);
  const summary = (nodeId = 1) =>
    describeDrives(cluster.image, new Map()).flatMap((each) =>
      each.nodeId === nodeId ? [`${each.path} ${each.state} ${each.replicasCount}`] : [],
    );
  return { cluster, topicId, send, summary };
}

test('new replicas go to the drives in proportion to their free space, and to none that is full', () => {
  const cluster = new TestCluster(1, () => withDrives(drive(1, 'online', 100), drive(2, 'online', 300), drive(3, 'full')));
  for (let index = 0; index < 8; index++) cluster.create(`t${index}`);
  expect(describeDrives(cluster.image, new Map()).map(({ replicasCount }) => replicasCount)).toEqual([2, 6, 0]);
});

test('the replicas of a node that gains a second drive stay on its first', () => {
  const directoryId = '0000000a0000';
  const cluster = new TestCluster(1, () => ({ directoryId }));
  cluster.create('t', { partitions: 3 });
  cluster.start(1, withDrives(drive(7), drive(firstDriveId(directoryId))));
  expect(describeDrives(cluster.image, new Map()).map(({ replicasCount }) => replicasCount)).toEqual([0, 3]);
});

test('if every node comes back without one drive, no replica is given up until one of those drives has returned', () => {
  // With one leader for all, every node puts the same partitions on its first drive.
  const { cluster, summary } = setUp(3, 4, new Array(4).fill([1, 2, 3]));
  const before = cluster.partitions('t').map(({ drives }) => drives);
  cluster.fence(1, 2, 3);
  for (const nodeId of [1, 2, 3]) cluster.start(nodeId, { ...withDrives(drive(3), drive(2)), hasStoppedCleanly: true });
  expect(summary()).toEqual(['/3 online 0', '/2 online 2', '/1 removed 2']);
  expect(cluster.partitions('t').map(({ emptied, drives }) => [emptied, drives])).toEqual(before.map((drives) => [[], drives]));
  cluster.start(1, { ...withDrives(drive(1), drive(2)), hasStoppedCleanly: true });
  expect([summary(1), summary(2)]).toEqual([
    ['/1 online 2', '/2 online 2'],
    ['/3 online 2', '/2 online 2'],
  ]);
});

test('the replicas of a missing drive wait for it, and those of a replaced drive start again empty', () => {
  const { cluster, summary } = setUp(3);
  const listed = (list: 'failed' | 'emptied') => cluster.partitions('t').filter((state) => state[list].includes(1)).length;
  cluster.start(1, withDrives(drive(2), drive(1, 'missing')));
  expect([summary(), listed('failed'), listed('emptied')]).toEqual([['/2 online 2', '/1 missing 2'], 2, 0]);
  cluster.start(1, withDrives(drive(3), drive(2)));
  expect([summary(), listed('failed'), listed('emptied')]).toEqual([['/3 online 2', '/2 online 2'], 0, 2]);
});

test('a delayed request does not complete a move that was cancelled and started again', () => {
  const { cluster, topicId, send, summary } = setUp(1, 1);
  const move = (path: string) => cluster.commit(send('moveToDrives', { moves: [{ topic: 't', partition: 0, nodeId: 1, path }] }));
  const request = () => ({
    ...cluster.run(1),
    topicId,
    partition: 0,
    leaderEpoch: cluster.partitions('t')[0]?.leaderEpoch ?? 0,
    drive: 2,
  });
  move('/2');
  const delayed = request();
  move('/1');
  move('/2');
  cluster.commit(send('recordDrive', delayed));
  expect(summary()).toEqual(['/1 online 1', '/2 online 0']);
  cluster.commit(send('recordDrive', request()));
  expect([summary(), cluster.partitions('t')[0]?.drives]).toEqual([['/1 online 0', '/2 online 1'], { 1: { drive: 2 } }]);
});

test('a drain outlasts a restart and a snapshot, and the last working drive cannot be drained', () => {
  const { cluster, send } = setUp(1);
  cluster.commit(send('drainDrive', { nodeId: 1, path: '/1', isDraining: true }));
  cluster.start(1, withDrives(drive(1), drive(2)));
  const restored = deltaOf(emptyImage, {
    ok: true,
    value: { records: snapshotRecords(cluster.image), response: undefined },
  }).after;
  expect(describeDrives(restored, new Map())).toMatchObject([{ isDraining: true, leavingCount: 2 }, { arrivingCount: 2 }]);
  expect(restored.loads).toEqual(cluster.image.loads);
  expect(send('drainDrive', { nodeId: 1, path: '/2', isDraining: true })).toMatchObject({
    error: { message: expect.stringContaining('no other working drive') },
  });
  expect(send('abandonDrive', { nodeId: 1, path: '/1' })).toMatchObject({
    error: { message: expect.stringContaining('is not offline') },
  });
});

test('a replica loses its target when its drive is removed during a drain', () => {
  const { cluster, send } = setUp(1);
  cluster.commit(send('drainDrive', { nodeId: 1, path: '/1', isDraining: true }));
  cluster.start(1, withDrives(drive(2)));
  expect(describeDrives(cluster.image, new Map())).toMatchObject([
    { arrivingCount: 0 },
    { state: 'removed', replicasCount: 2, leavingCount: 0 },
  ]);
});

test('a node cannot forget that it has several drives', () => {
  const { image } = setUp(1).cluster;
  expect(registerNode(image, nextStart(image, 1))).toMatchObject({
    error: { message: expect.stringContaining('drives.json is gone') },
  });
});

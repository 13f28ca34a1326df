import { setImmediate as nextIteration } from 'node:timers/promises';
import { failed, ok } from '@millrace/common/result';
import type { DriveState } from '@millrace/protocol/admin/cluster-status';
import { expect, test } from 'vitest';
import type { HandoverCall } from '../../model/shard-moves.js';
import { hostedPartition } from '../assignments/diff.js';
import { TestCluster } from '../commands/cluster.fixture.js';
import { type BodyOf, type CommandName, decide } from '../controller/requests.js';
import type { ControllerSettings } from '../controller/settings.js';
import type { NodeImage, TopicImage } from '../metadata/image.js';
import { DriveMover } from './drive-mover.js';

const drivesIn = (...states: readonly DriveState[]) =>
  states.map((state, index) => ({ id: index + 1, path: `/${index + 1}`, state, shardsCount: 1, totalSize: 300, freeSize: 100 }));

/**
 * Starts moving a replica from drive 1 to drive 2, and pauses the move once drive 2 has opened the copy. `resume` continues it.
 */
async function pausedMove(failure?: { readonly step: HandoverCall['step']; readonly error: 'storage-failed' | 'internal' }) {
  const cluster = new TestCluster(3, () => ({ drives: drivesIn('online', 'online'), shardsCount: 2 }));
  const name = { topicId: cluster.create('t', { assignments: [[2, 3, 1]] }), partition: 0 };
  const commit = <N extends CommandName>(command: N, body: BodyOf<N>) =>
    cluster.commit(decide(cluster.image, { name: command, body }, {} as ControllerSettings));
  const events: string[] = [];
  const done = () => Promise.resolve();
  let resume: () => void = () => undefined;
  const keep = () => new Promise<void>((resolve) => (resume = resolve));
  const withdraw = async () => void events.push('withdrawn');
  const mover = new DriveMover({
    clock: { monotonicMs: () => 0, wallMs: () => 0, after: () => () => undefined },
    layout: cluster.image.nodes.get(1) as NodeImage,
    image: () => cluster.image,
    handOver: async (shard, { step }) => {
      if (shard === 1 && step === failure?.step) return failed({ error: failure.error });
      return ok(step === 'adopt' ? { ...name, handle: 1 } : undefined);
    },
    copyReplica: () => ({ source: 1, copyClosedSegments: done, copyRest: done, keep, withdraw, cancel: done }),
    remove: (shard) => nextIteration().then(() => void events.push(`removed from shard ${shard}`)),
    onReady: () => undefined,
    recordDrive: () => undefined,
    onDriveMoveFailed: () => undefined,
  });
  cluster.onDelta = ({ touched }) => mover.review(touched);
  commit('drainDrive', { nodeId: 1, path: '/1', isDraining: true });
  await nextIteration();
  const hosted = hostedPartition(cluster.image, cluster.image.topics.get(name.topicId) as TopicImage, 0);
  void mover.finish(0, hosted).then(() => events.push('ended'));
  await nextIteration();
  const report = (...states: readonly DriveState[]) => commit('reportDrives', { ...cluster.run(1), drives: drivesIn(...states) });
  return { events, report, resume };
}

test('when the drained drive fails, the cancelled copy is removed before the replica can start again on the same drive', async () => {
  const { events, report, resume } = await pausedMove();
  report('failed', 'online');
  await nextIteration();
  resume();
  await expect.poll(() => events).toEqual(['removed from shard 1', 'ended']);
});

test.for(['stalled', 'full'] as const)('a move ends without waiting for a target drive that is %s', async (state) => {
  const { events, report } = await pausedMove();
  report('online', state);
  await nextIteration();
  expect(events).toEqual(['ended']);
});

test('a copy is withdrawn if the shard rejects it, but not if the journal of an offline shard may name it', async () => {
  expect((await pausedMove({ step: 'adopt', error: 'internal' })).events).toEqual(['withdrawn']);
  expect((await pausedMove({ step: 'await-checkpoint', error: 'storage-failed' })).events).toEqual([]);
});

import { rmSync } from 'node:fs';
import { afterEach, expect, test } from 'vitest';
import { commandsAt } from '../../support/cli/command.js';
import { removeDirectoriesAfterwards } from '../../support/directory.js';
import { killAll } from '../../support/node-process.mjs';
import { DriveCluster } from './drives.js';
import { directoriesOf, patience } from './moves.js';

removeDirectoriesAfterwards();
afterEach(killAll);

test('an operator adds a drive, evens out the replicas, drains it, and abandons a lost one', async () => {
  const cluster = await DriveCluster.start({ size: 1 }, (pathOf) => ({ 1: [pathOf(1, 'a')] }));
  const [a, b] = [cluster.pathOf(1, 'a'), cluster.pathOf(1, 'b')];
  const cli = () => commandsAt(cluster.nodes.node(1).gateway);
  const metrics = async () => (await fetch(`${cluster.nodes.node(1).url}/metrics`)).text();
  const { topicId } = await cluster.client.admin.createTopic('t', { partitions: 4 });
  expect(await cli().out(['drive', 'list'])).toMatch(new RegExp(`\\n +1 +${a} +online .* 4 +\\d +0 +0\\n$`));
  expect(await metrics()).toContain(`millrace_drive_replicas{drive="${a}"} 4`);

  await cluster.restart(1, () => cluster.paths.set(1, [a, b]));
  expect(await cli().out(['drive', 'rebalance', '1', '--execute'])).toContain('moving 2 replicas');
  await expect.poll(() => cluster.summaryOf(1), patience).toEqual(['online 2', 'online 2']);
  expect(await cli().out(['drive', 'rebalance'])).toBe('nothing to move\n');
  expect(await cli().out(['drive', 'drain', '1', `${b}/`, '--wait'])).toContain('is empty');
  const move = ['drive', 'move', 't', '--partition', '3', '--node', '1', '--to', b];
  expect((await cli().run(move)).stderr).toContain('that drive is being drained');
  await cli().out(['drive', 'drain', '1', b, '--stop']);
  await cli().out(move);
  await expect.poll(() => cluster.summaryOf(1), patience).toEqual(['online 3', 'online 1']);
  expect(await cli().out(['shard', 'list', 't'])).toMatch(new RegExp(`\\nt +3 +1 +\\d +${b}\\n`));
  expect(directoriesOf(b, topicId)).toEqual([`${topicId}-3`]);
  expect(await metrics()).toContain(`millrace_drive_metadata_copy{drive="${b}"} 1`);

  await cluster.restart(1, () => {
    rmSync(b, { recursive: true });
    cluster.paths.set(1, [a]);
  });
  expect(await metrics()).toContain(`millrace_drive_state{drive="${b}",state="removed"} 1`);
  expect((await cli().run(['cluster', 'status'])).stdout).toContain(`the drive ${b} of node 1 was removed`);
  expect((await cli().run(['drive', 'drain', '1', b, '--wait'])).stderr).toMatch(
    /no other complete copy.*\nt +3 +all records\n/s,
  );
  expect(await cli().run(['drive', 'abandon', '1', b])).toMatchObject({
    stdout: expect.stringMatching(/\nt +3 +all records\n$/),
    stderr: expect.stringContaining('add --yes'),
  });
  expect(await cli().out(['drive', 'abandon', '1', b, '--yes'])).toContain('gave up 1 replica');
  expect(await cluster.summaryOf(1)).toEqual(['online 4']);
  // The health series change only with the node's next check.
  await expect.poll(metrics).not.toContain(b);
  expect(await cli().status()).not.toContain(b);
  await cluster.client.close();
}, 180_000);

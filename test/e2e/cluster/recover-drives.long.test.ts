import { renameSync, rmSync } from 'node:fs';
import { connect, text } from '@millrace/client';
import { read } from '@millrace/client/low-level';
import { afterEach, expect, test } from 'vitest';
import type { ClusterRecoveryReport } from '../../../ts/broker/cluster-recovery.js';
import { runCommand } from '../../support/cli/command.js';
import { removeDirectoriesAfterwards } from '../../support/directory.js';
import { killAll } from '../../support/node-process.mjs';
import { DriveCluster } from './drives.js';
import { directoriesOf, patience } from './moves.js';

removeDirectoriesAfterwards();
afterEach(killAll);

test('a survivor with two drives recovers the cluster, and a drive that is away at that time keeps its replicas', async () => {
  const cluster = await DriveCluster.start({});
  const [a, b] = [cluster.pathOf(1, 'a'), cluster.pathOf(1, 'b')];
  const { topicId } = await cluster.client.admin.createTopic('t', { partitions: 4, configs: { 'min.insync.replicas': '3' } });
  const partitions = [0, 1, 2, 3];
  for (const partition of partitions) await cluster.client.producer().send({ topic: 't', partition, value: `kept ${partition}` });
  await cluster.client.close();
  await Promise.all([1, 2, 3].map((nodeId) => cluster.nodes.node(nodeId).kill('SIGKILL')));
  const onB = directoriesOf(b, topicId);
  expect(onB).toHaveLength(2);

  const verified = await runCommand(['log', 'verify', `${a},${b}`]);
  expect(verified.stdout.match(/, 2 batches\n/g)).toHaveLength(2);
  expect((await runCommand(['log', 'dump', `${a},${b}`, '--only-records'])).stdout.match(/kept/g)).toHaveLength(4);

  // Either drive leads to the other.
  const recovered = await runCommand(['cluster', 'recover', '--data', b, '--gone', '2,3', '--json']);
  const report = JSON.parse(recovered.stdout) as ClusterRecoveryReport;
  expect(report.partitions.map(({ copy, end }) => `${copy} ${end}`)).toEqual(partitions.map(() => 'in-sync 1'));

  renameSync(b, `${b}.away`);
  await cluster.nodes.start(1, { options: ['--data-must-exist'] });
  await expect.poll(() => cluster.summaryOf(1), patience).toEqual(['online 2', 'missing 2']);
  await cluster.restart(1, () => {
    rmSync(b, { recursive: true, force: true });
    renameSync(`${b}.away`, b);
  });
  const client = await connect(cluster.nodes.node(1).gateway);
  for (const partition of partitions) {
    const values = [];
    for await (const { value } of read(client, { topic: 't', partition, valueDeserializer: text.deserialize }))
      values.push(value);
    expect(values).toEqual([`kept ${partition}`]);
  }
  expect(directoriesOf(b, topicId)).toEqual(onB);
  await client.close();
}, 240_000);

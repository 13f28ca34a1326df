// Causes each fault on a real cluster under load, checks the verdict and the alerts' metric, follows the runbook, and checks that
// the cluster is healthy again. Node 1 has a clock that can be set, node 2 one small disk, and node 3 two. The faults that take
// hours or another system are in test/integration/cluster/health-conditions.test.ts.

import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from '@millrace/client';
import { adminClient } from '@millrace/client/admin';
import { expect, onTestFinished, test } from 'vitest';
import { commandsAt } from '../../support/cli/command.js';
import { blocksOf } from '../../support/cli/readme.js';
import { ProcessCluster } from '../../support/cluster-process.mjs';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { FaultyClock } from '../../support/faulty-clock.mjs';
import { FaultyDisk } from '../../support/faulty-disk.mjs';
import { killAll } from '../../support/node-process.mjs';
import { smallInternalTopics } from '../../support/transactions.js';

removeDirectoriesAfterwards();

const patience = { timeout: 140_000, interval: 1000 };
const ignore = () => undefined;

async function setUp() {
  const directory = await newDirectory();
  const disks = [new FaultyDisk(512), new FaultyDisk(512), new FaultyDisk(512)] as const;
  const [disk, drive, otherDrive] = disks;
  const clock = new FaultyClock(join(directory, 'clock'));
  const paths = [[join(directory, 'data')], [disk.path], [drive.path, otherDrive.path]];
  const cluster = await ProcessCluster.plan(directory, {
    options: ['--journal', '8MiB', ...smallInternalTopics],
    drivesOf: (nodeId) => paths[nodeId - 1] ?? [],
  });
  onTestFinished(async () => {
    await Promise.all(disks.map((each) => each.release()));
    killAll();
    await Promise.all(disks.map((each) => each.remove()));
  });
  await Promise.all(cluster.nodeIds.map((nodeId) => cluster.start(nodeId, nodeId === 1 ? { env: clock.env } : {})));
  const client = await connect(cluster.gateways);
  await client.admin.createTopic('orders', { partitions: 6 });
  const [producer, down, state] = [client.producer(), new Set<number>(), { isFaulty: false }];
  const writeAll = () =>
    Promise.all([0, 1, 2, 3, 4, 5].map((partition) => producer.send({ topic: 'orders', partition, value: 'x' })));
  const timers = [setInterval(() => writeAll().catch(ignore), 200)];
  onTestFinished(() => {
    timers.forEach(clearInterval);
    client.destroy();
  });
  await writeAll();
  await client.admin.commitOffsets('shipping', [{ topic: 'orders', partition: 0, offset: 0 }]);
  const cli = commandsAt(cluster.node(1).gateway);
  const running = () => cluster.nodeIds.filter((nodeId) => !down.has(nodeId)).map((nodeId) => cluster.node(nodeId));
  return {
    ...{ cluster, client, cli, disk, drive, clock, state, writeAll, running },
    run: (command: string) => cli.out(command.split(' ')),
    health: (nodeId = 1) => adminClient(cluster.node(nodeId).url).describeHealth(),
    /** Repeats an action until the remedy begins. */
    repeat: (action: () => Promise<unknown>) => timers.push(setInterval(() => state.isFaulty && action().catch(ignore), 200)),
    kill: (nodeId: number, signal: NodeJS.Signals = 'SIGKILL') => down.add(nodeId) && cluster.node(nodeId).kill(signal),
    startAll: () => Promise.all([...down].map((nodeId) => down.delete(nodeId) && cluster.start(nodeId))),
  };
}

type Step = (scene: Awaited<ReturnType<typeof setUp>>) => unknown;

interface Fault {
  readonly cause: Step;
  /** What the runbook says in words, or leaves to the host. Nodes that are down are always started at the end. */
  readonly remedy?: Step;
}

const dead = (nodeId: number): Fault => ({ cause: ({ kill }) => kill(nodeId) });
const full = (which: 'disk' | 'drive'): Fault => ({
  cause: (scene) => scene[which].fill(8192),
  remedy: (scene) => scene[which].empty(),
});
/** Only the runbook's commands help, because the other program's files stay. */
const filledForGood: Fault = { cause: full('drive').cause };
const failed = (which: 'disk' | 'drive', nodeId: number): Fault => ({
  cause: (scene) => scene[which].fail(),
  remedy: (scene) => scene.kill(nodeId).then(() => scene[which].replace()),
});
const hung: Fault = { cause: ({ drive }) => drive.hang(), remedy: ({ drive }) => drive.release() };
const command = (cause: string, remedy?: string): Fault => ({
  cause: ({ run }) => run(cause),
  remedy: ({ run }) => remedy && run(remedy),
});
const slow = (stallMs: number): Fault => ({
  cause: ({ drive }) => drive.stallRepeatedly(stallMs, 1),
  remedy: ({ drive }) => drive.release(),
});
const tooLarge: Fault = {
  async cause({ run, repeat, cluster }) {
    await run('topic create tiny --config max.message.bytes=100');
    const records = [{ value: 'x'.repeat(200) }];
    const post = { method: 'POST', headers: { 'content-type': 'application/json' }, body: JSON.stringify({ records }) };
    repeat(async () => (await fetch(`${cluster.node(1).url}/api/v1/topics/tiny/records`, post)).text());
  },
};
const newClients: Fault = {
  cause: ({ repeat, cluster }) =>
    repeat(() =>
      connect(cluster.node(2).gateway, { connectTimeoutMs: 500 }).then((client) => sleep(1000).then(() => client.destroy())),
    ),
};

/** The name, the verdict, the problems whose runbooks are followed, and the faults. */
const incidents: readonly (readonly [string, 'degraded' | 'unhealthy', readonly string[], ...Fault[]])[] = [
  ['a node that stays stopped', 'degraded', ['NodeFenced', 'UnderReplicated'], { cause: ({ kill }) => kill(3, 'SIGTERM') }],
  ['two dead nodes', 'unhealthy', ['NoController'], dead(2), dead(3)],
  [
    'a dead node with the only replica',
    'unhealthy',
    ['LeaderlessPartitions'],
    command('topic create single --partitions 3 --replication-factor 1'),
    dead(3),
  ],
  ['a full disk', 'unhealthy', ['ProduceBlocked'], full('disk')],
  ['a drive that another program has filled', 'degraded', ['DriveFull'], filledForGood],
  ['a full drive and a dead node', 'unhealthy', ['DriveFull', 'UnderMinIsr', 'ProduceBlocked'], filledForGood, dead(2)],
  ['a full disk and a full drive', 'unhealthy', ['UnderMinIsr', 'ProduceBlocked'], full('disk'), full('drive')],
  ['a failed drive', 'degraded', ['DriveOffline'], failed('drive', 3)],
  ['a failed drive and a dead node', 'unhealthy', ['UnderMinIsr', 'DriveOffline'], failed('drive', 3), dead(2)],
  [
    'a failed disk, which ends its node',
    'degraded',
    ['NodeFenced'],
    failed('disk', 2),
    { cause: ({ cluster, kill }) => cluster.node(2).exited.then(() => kill(2)) },
  ],
  ['a hung drive', 'unhealthy', ['Stalled'], hung],
  ['a hung drive and a full disk', 'unhealthy', ['Stalled', 'UnderMinIsr'], full('disk'), hung],
  ['a slow drive', 'degraded', ['SlowDrive', 'SlowProduce'], slow(900)],
  [
    'a wrong clock',
    'degraded',
    ['ClockWrong'],
    { cause: ({ clock }) => clock.set(3_600_000), remedy: ({ clock }) => clock.set(0) },
  ],
  ['batches that are too large', 'unhealthy', ['BatchesRejected'], tooLarge],
  [
    'too many clients',
    'unhealthy',
    ['ConnectionsRejected'],
    command('cluster alter --node 2 --config connections-max=2', 'cluster alter --node 2 --delete-config connections-max'),
    newClients,
  ],
];

test.for(incidents)('with %s the cluster is %s until the runbook has been followed', async ([, verdict, names, ...faults]) => {
  const scene = await setUp();
  const found = async () => {
    const health = await scene.health();
    return [
      health.verdict,
      ...health.problems.filter(({ severity }) => severity !== 'notice').map(({ alert }) => alert.slice('Millrace'.length)),
    ];
  };
  expect(await found()).toEqual(['healthy']);
  scene.state.isFaulty = true;
  for (const { cause } of faults) await cause(scene);
  await expect.poll(found, patience).toEqual(expect.arrayContaining([verdict, ...names]));
  const { status, stdout } = await scene.cli.run(['cluster', 'status']);
  expect([status, stdout.split('\n')[0]]).toEqual([verdict === 'degraded' ? 8 : 9, `health: ${verdict}`]);
  const metrics = (await Promise.all(scene.running().map(async ({ url }) => (await fetch(`${url}/metrics`)).text()))).join();
  for (const name of names) expect(metrics).toContain(`millrace_health_problem{problem="${name}"`);

  for (const name of names) {
    expect(stdout).toContain(`/runbooks.html#millrace${name.toLowerCase()}`);
    for (const [line] of blocksOf(`Millrace${name}`, 'docs/OPERATING.md')
      .join('')
      .matchAll(/(?<=^millrace ).*/gm))
      if (line !== 'cluster status') await scene.run(line);
  }
  scene.state.isFaulty = false;
  for (const { remedy } of faults) await remedy?.(scene);
  await scene.startAll();
  await expect.poll(found, patience).toEqual(['healthy']);
  await scene.writeAll();
  await scene.run('cluster status');
});

test('load, idle groups and a rolling restart leave the cluster healthy', async () => {
  const { client, cluster, health, kill, startAll, run } = await setUp();
  await client.admin.createTopic('quiet');
  await client.producer({ transactionalId: 'once' }).transaction((tx) => tx.send({ topic: 'quiet', value: 'x', timestamp: 1 }));
  await client.admin.commitOffsets('abandoned', [{ topic: 'quiet', partition: 0, offset: 0 }]);
  // As kafkajs does, this member stays in front of aborted records.
  await client.admin.createTopic('aborted', { partitions: 1 });
  const aborting = client.producer({ transactionalId: 'never' }).transaction(async (tx) => {
    for (let count = 0; count < 20; count++) await tx.send({ topic: 'aborted', value: 'x'.repeat(10_000) });
    throw new Error('abort');
  });
  await expect(aborting).rejects.toThrow('abort');
  await client.admin.commitOffsets('careful', [{ topic: 'aborted', partition: 0, offset: 0 }]);
  client
    .consumer({ group: 'careful', topics: ['aborted'], autoCommit: false })
    .run({ eachMessage: ignore })
    .catch(ignore);
  const stopped = client.consumer({ group: 'stopped', topics: ['orders'] });
  await stopped.run({ eachMessage: () => void stopped.close() });
  for (const topic of ['orders', 'quiet'])
    client
      .consumer({ group: topic, topics: [topic], from: 'beginning' })
      .run({ eachMessage: ignore })
      .catch(ignore);
  const watch = async (nodeId: number, until: Promise<unknown>) => {
    while (await Promise.race([until.then(() => false), sleep(100, true)])) {
      const { verdict, problems } = await health(nodeId);
      expect(verdict, JSON.stringify(problems)).toBe('healthy');
    }
  };
  await watch(1, sleep(30_000));
  for (const nodeId of cluster.nodeIds)
    await watch(
      (nodeId % 3) + 1,
      kill(nodeId, 'SIGTERM')
        .then(() => sleep(3000))
        .then(startAll)
        .then(() => run('cluster status --wait')),
    );
});

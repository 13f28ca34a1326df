import { execFileSync } from 'node:child_process';
import { renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { ProcessCluster } from '../../support/cluster-process.mjs';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { freeze } from '../../support/freeze.js';
import { expectLostTail, expectPlantedFindings, startLoad } from '../../support/load-faults.js';
import { killAll, type RunningNode, startNode } from '../../support/node-process.mjs';

removeDirectoriesAfterwards();

describe.each(['websocket', 'kafka'])('one node over %s', (protocol) => {
  let [node, data] = [] as unknown as [RunningNode, string];
  beforeAll(async () => {
    data = join(await newDirectory(), 'data');
    node = await startNode(data);
  });
  afterAll(killAll);
  const kafka = () => node.kafka.replace(/^\w+:\/\//, '');
  const start = (options: string) =>
    startLoad(kafka(), `${protocol === 'kafka' ? `--kafka ${kafka()}` : `--bootstrap ${node.gateway}`} ${options}`);
  const copy = async () => {
    await freeze(node.pid);
    execFileSync('cp', ['-a', '--sparse=always', data, `${data}.old`]);
    process.kill(node.pid, 'SIGCONT');
  };
  const restartFromCopy = async () => {
    await node.kill('SIGKILL');
    rmSync(data, { recursive: true });
    renameSync(`${data}.old`, data);
    node = await startNode(data, ['--gateway', node.gateway, '--kafka', kafka()]);
  };

  test.each([1, 0])('a restart from an older copy of the directory is reported as loss, with %i subscriptions', async (count) => {
    const load = await start(`--subscriptions ${count}`);
    await load.paused(copy);
    await expectLostTail(load, restartFromCopy);
  });

  // With no batch in flight at the crash, the SDK's producer carries on under a new producer ID.
  test.runIf(protocol === 'websocket')('delivered records are lost if later records take their offsets', async () => {
    const load = await start('--rate 4 --duration 14');
    await copy();
    await load.grow();
    await restartFromCopy();
    expect((await load.result(7)).findings.lost).toBeGreaterThanOrEqual(9);
  });

  test('planted loss, duplicates and reordering are counted once, however many subscriptions see them', async () => {
    await expectPlantedFindings(await start('--subscriptions 2'));
  });

  test('delivered records that retention may have deleted are expired, and not lost', async () => {
    const load = await start('--topic-config retention.bytes=1000000000');
    await load.grow();
    await load.paused(() => load.deleteBelow(5));
    expect((await load.result(0)).readBack).toMatchObject({ expired: 5, unchecked: 0 });
  });
});

test.each(['websocket', 'kafka'])(
  'over %s, transactions and a group survive a failover and an outage, and the result has both',
  async (protocol) => {
    onTestFinished(killAll);
    const nodes = await ProcessCluster.start(await newDirectory(), { options: ['--shards', '1'] });
    const target = protocol === 'kafka' ? `--kafka ${nodes.kafkaAddresses}` : `--bootstrap ${nodes.gateways}`;
    const load = await startLoad(
      nodes.addressesOf(1).kafka,
      `${target} --duration 30 --partitions 3 --transactions --delivery group --consumers 2`,
    );
    await load.grow();
    await nodes.node(3).kill('SIGKILL');
    await load.grow();
    await load.grow();
    await nodes.node(2).kill('SIGKILL');
    await setTimeout(3000);
    await Promise.all([nodes.start(2), nodes.start(3)]);
    const { events, outages, generatorBottleneck, readBack } = await load.result(0);
    for (const kind of ['node-down', 'failover']) expect(events).toContainEqual(expect.objectContaining({ kind, nodeId: 3 }));
    // The cluster had no quorum to record this death.
    expect(events).toContainEqual(expect.objectContaining({ kind: 'node-down', nodeId: 2 }));
    expect(outages).not.toEqual([]);
    expect([generatorBottleneck, readBack?.found]).toEqual([undefined, 600]);
  },
);

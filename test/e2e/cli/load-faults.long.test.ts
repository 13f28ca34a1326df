import { execFileSync } from 'node:child_process';
import { renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { recordCheckText, warningsOf } from '../../../ts/load/summary.js';
import { ProcessCluster } from '../../support/cluster-process.mjs';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { freeze } from '../../support/freeze.js';
import { expectLostTail, expectPlantedFindings, startLoad } from '../../support/load-faults.js';
import { killAll, type RunningNode, startNode } from '../../support/node-process.mjs';

removeDirectoriesAfterwards();

const eagerCleaner = ['--log-cleaner-backoff-ms', '200'];

describe.each(['websocket', 'kafka'])('one node over %s', (protocol) => {
  let [node, data] = [] as unknown as [RunningNode, string];
  beforeAll(async () => {
    data = join(await newDirectory(), 'data');
    node = await startNode(data, eagerCleaner);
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
    node = await startNode(data, ['--gateway', node.gateway, '--kafka', kafka(), ...eagerCleaner]);
  };

  test('a node that stops responding for a while is not reported as down, and its stall is no outage', async () => {
    const load = await start('--duration 15');
    await load.grow();
    await freeze(node.pid);
    await setTimeout(5000);
    process.kill(node.pid, 'SIGCONT');
    const { events, outages, stalls } = await load.result(0);
    expect([events?.filter(({ nodeId }) => nodeId !== undefined), outages]).toEqual([[], []]);
    expect(stalls).not.toEqual([]);
  });

  test.each([1, 0])('a restart from an older copy of the directory is reported as loss, with %i subscriptions', async (count) => {
    const load = await start(`--subscriptions ${count}`);
    await load.paused(copy);
    await expectLostTail(load, restartFromCopy);
  });

  // With no batch in flight at the crash, the SDK's producer carries on under a new producer ID.
  if (protocol === 'websocket')
    test('delivered records are lost if later records take their offsets', async () => {
      const load = await start('--rate 4 --duration 14');
      await copy();
      await load.grow();
      await restartFromCopy();
      expect((await load.result(7)).findings.lost).toBeGreaterThanOrEqual(9);
    });

  test('planted loss, duplicates and reordering are counted once, however many subscriptions see them', async () => {
    await expectPlantedFindings(await start('--subscriptions 2'));
  });

  // Retention is judged alike for both protocols. test/conformance/load-kafka.test.ts has it over Kafka's.
  if (protocol === 'kafka') return;

  test.each([
    'retention.bytes=1000000000 --duration 4',
    'cleanup.policy=compact,delete --keys 1000 --duration 4',
    // By the end of this run, the deleted records are old enough to expire.
    'retention.ms=12000 --duration 14',
  ])('records that are deleted too early are lost, with %s', async (options) => {
    const load = await start(`--topic-config ${options}`);
    await load.paused(() => load.deleteBelow(5));
    expect(await load.result(7)).toMatchObject({ findings: { lost: 5 }, readBack: { expired: 0, unchecked: 0 } });
  });

  test.each(['retention.ms=2000', 'retention.bytes=4000', 'cleanup.policy=compact --keys 7 --producers 3'])(
    'records that %s removes before they are read are not lost, and the check is partial',
    async (options) => {
      // A node applies retention every 10 s.
      const load = await start(
        `--subscriptions 0 --duration 14 --rate 50 --partitions 2 --topic-config segment.bytes=2000 --topic-config ${options}`,
      );
      const result = await load.result(0);
      expect(recordCheckText(result)).toBe('partial');
      expect([...warningsOf(result), ...result.notes].join()).toMatch(/could not be read back.*Consumers missed/);
    },
  );

  test('replies that are deleted after their delivery are lost', async () => {
    const load = await start('--delivery request --partitions 2');
    await load.grow();
    await load.paused(() => load.deleteBelow(5, `${load.topic}.replies`));
    expect(await load.result(7)).toMatchObject({
      findings: { lost: 5 },
      examples: [expect.stringContaining('of the replies')],
    });
  });
});

test('the result says so if its topics have fewer replicas because a node is down', async () => {
  onTestFinished(killAll);
  const nodes = await ProcessCluster.start(await newDirectory(), { options: ['--shards', '1'] });
  await nodes.node(3).kill('SIGTERM');
  const load = await startLoad(nodes.addressesOf(1).kafka, `--bootstrap ${nodes.gateways} --duration 4`);
  expect((await load.result(0)).notes).toContainEqual(expect.stringContaining('2 replicas instead of 3'));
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
    expect((await load.exited).stderr).toContain(': stalled for ');
    expect([generatorBottleneck, readBack?.found]).toEqual([undefined, 600]);
  },
);

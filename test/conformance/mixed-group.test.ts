import { setTimeout as sleep } from 'node:timers/promises';
import { type Client, connect } from '@millrace/client';
import type { Browser } from 'playwright-core';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { launch } from '../e2e/browser/chromium.js';
import { ProcessCluster } from '../support/cluster-process.mjs';
import { newDirectory, removeDirectoriesAfterwards } from '../support/directory.js';
import { violationsOf } from '../support/groups/member-history.js';
import { killAll } from '../support/node-process.mjs';
import { smallInternalTopics } from '../support/transactions.js';
import { Members, type RunningMember } from './mixed-group/members.js';

// Two Chromium tabs, a Node process and a Java consumer in one group on three nodes, while members and nodes are killed.

removeDirectoriesAfterwards();

const partitionsCount = 8;
const patience = { timeout: 60_000, interval: 50 };
const timeouts = ['--group-consumer-session-timeout-ms', '8000', '--group-consumer-heartbeat-interval-ms', '300'];

let cluster: ProcessCluster;
let browser: Browser;
let client: Client;
let members: Members;
let isRunning = true;

beforeAll(async () => {
  const optionsOf = () => ['--origins', `http://${cluster.addressesOf(1).gateway}`];
  cluster = await ProcessCluster.plan(await newDirectory(), { options: [...smallInternalTopics, ...timeouts], optionsOf });
  [browser] = await Promise.all([launch(), ...cluster.nodeIds.map((nodeId) => cluster.start(nodeId))]);
  members = new Members(cluster, browser);
  client = await connect(cluster.gateways);
  await client.admin.createTopic('mixed', { partitions: partitionsCount });
});

afterAll(async () => {
  isRunning = false;
  await members?.killAll();
  await Promise.all([client?.destroy(), browser?.close()]);
  killAll();
});

/** Writes to every partition until `isOver`, and returns the end offsets. */
async function produce(isOver: () => boolean): Promise<readonly number[]> {
  const producer = client.producer();
  const endOffsets = Array.from({ length: partitionsCount }, () => 0);
  for (let round = 0; isRunning && !isOver(); round++) {
    const sends = endOffsets.map((_, partition) =>
      producer.send({ topic: 'mixed', partition, key: `k${round % 3}`, value: 'x' }),
    );
    for (const { partition, offset = Number.NaN } of await Promise.all(sends)) endOffsets[partition] = offset + 1;
    await sleep(60);
  }
  return endOffsets;
}

/** Adds the group's offsets to the history, whichever member committed them. */
async function watchCommits(committed: Map<number, number>, regressions: string[]): Promise<void> {
  while (isRunning) {
    const offsets = await client.admin.fetchOffsets('mixed').catch(() => undefined);
    for (const [partition, { offset }] of offsets?.get('mixed') ?? []) {
      const before = committed.get(partition) ?? 0;
      if (offset < before) regressions.push(`partition ${partition}: the committed offset fell from ${before} to ${offset}`);
      if (offset !== before) members.events.push({ type: 'committed', member: 'observer', partition, offset, at: Date.now() });
      committed.set(partition, offset);
    }
    await sleep(25);
  }
}

/** Waits until exactly these members share the partitions, and each partition has been processed since. */
async function expectWorking(expected: readonly RunningMember[]): Promise<void> {
  const since = Date.now();
  const progress = () => {
    const owners = new Map<number, string>();
    for (const event of members.events)
      if (event.type === 'processed' && event.at > since) owners.set(event.partition, event.member);
    return { partitionsCount: owners.size, names: [...new Set(owners.values())].sort(), failures: members.failures };
  };
  await expect
    .poll(progress, patience)
    .toEqual({ partitionsCount, names: expected.map(({ name }) => name).sort(), failures: [] });
}

test('every record is processed, none again after its commit, and no partition has two owners', async () => {
  let isOver = false;
  const producing = produce(() => isOver);
  const committed = new Map<number, number>();
  const regressions: string[] = [];
  void watchCommits(committed, regressions);
  const kinds = ['tab', 'tab', 'node', 'java'] as const;
  const group = await Promise.all(kinds.map((kind, index) => members.start(kind, (index % 3) + 1)));
  await expectWorking(group);

  for (const [index, kind] of kinds.entries()) {
    await group[index]?.kill();
    await expectWorking(group.toSpliced(index, 1));
    group[index] = await members.start(kind, (index % 3) + 1);
    await expectWorking(group);
  }

  // The frozen process wakes up with records in its buffer and its socket, after its partitions have moved.
  group[2]?.signal?.('SIGSTOP');
  await expectWorking(group.toSpliced(2, 1));
  group[2]?.signal?.('SIGCONT');
  await expectWorking(group);

  // Each node serves a member and leads partitions, and at least one of them is the coordinator when it dies.
  for (const nodeId of cluster.nodeIds) {
    await cluster.node(nodeId).kill('SIGKILL');
    await expectWorking(group);
    await cluster.start(nodeId);
    await expect.poll(async () => (await client.admin.describeCluster()).unhealthy, patience).toEqual([]);
  }

  isOver = true;
  const endOffsets = await producing;
  await expect.poll(() => endOffsets.map((_, partition) => committed.get(partition)), patience).toEqual(endOffsets);
  await members.killAll();
  const violations = violationsOf({ events: members.events, endOffsets, isConcurrent: (member) => member.startsWith('node') });
  expect([...members.failures, ...regressions, ...violations]).toEqual([]);
}, 280_000);

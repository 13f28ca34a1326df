// Porcupine checks the histories of a state topic on four real nodes, each in its own network namespace, under every kind of
// fault. The clients' links lose responses and delay requests throughout.

import { beforeAll, expect, onTestFinished, test } from 'vitest';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { buildMutantProgram } from '../../support/mutant-program.js';
import { killAll } from '../../support/node-process.mjs';
import { StateLoad } from '../../support/state/load.js';
import { between, Network } from '../cluster/network.mjs';
import { openLink } from './link.js';
import { NamespacedCluster } from './namespaced-cluster.js';

const nodeIds = [1, 2, 3, 4];
const network = new Network();

removeDirectoriesAfterwards();
beforeAll(async () => {
  openLink();
  await network.create(nodeIds);
});

async function startLoad(main?: string, options: readonly string[] = []): Promise<StateLoad> {
  const cluster = new NamespacedCluster(await newDirectory(), network, { size: nodeIds.length, votersCount: 3, options });
  cluster.main = main;
  onTestFinished(async () => {
    killAll();
    await Promise.all(nodeIds.map((nodeId) => cluster.node(nodeId).exited));
  });
  await Promise.all(nodeIds.map((nodeId) => cluster.start(nodeId)));
  return StateLoad.start(cluster);
}

/** Cuts a node off from the others. Its clients still reach it. */
async function isolate(nodeId: number) {
  const others = nodeIds.filter((other) => other !== nodeId);
  const remove = await network.block(between([nodeId], others, 'drop'));
  let removed: Promise<void> | undefined;
  const heal = () => (removed ??= remove());
  onTestFinished(heal);
  return heal;
}

const faults: Readonly<Record<string, (load: StateLoad, role: 'leader' | 'gateway') => Promise<void>>> = {
  kills: (load, role) => load.endure(role, load.kill),
  freezes: (load, role) => load.endure(role, load.freeze),
  isolation: (load, role) => load.endure(role, isolate),
  moves: (load) => load.reassign().then(() => load.moveShards()),
};

test.for(Object.entries(faults))('a history with %s is linearizable', async ([name, inject], { annotate }) => {
  const load = await startLoad();
  for (const role of ['leader', 'gateway', 'leader', 'leader'] as const) await inject(load, role);
  await load.untilEachOccurred(15);
  const findings = await load.finish(name);
  await annotate(JSON.stringify(load.counts()));
  expect(findings).toEqual({ porcupine: [], log: [] });
  expect(load.counts()['uncertain']).toBeLessThanOrEqual(25);
});

test('a history is linearizable when leaders forget their keys, and they and the controller are isolated', async ({
  annotate,
}) => {
  // Each shard then holds about 40 keys, and leads about 500.
  const load = await startLoad(undefined, ['--latest-values-memory', '1KiB']);
  await load.startCrowd();
  for (const role of ['controller', 'leader', 'controller'] as const) await load.endure(role, isolate);
  await load.untilEachOccurred(15);
  const findings = await load.finish('forgetful leaders');
  await annotate(JSON.stringify(load.counts()));
  expect(findings).toEqual({ porcupine: [], log: [] });
  expect(load.counts()['uncertain']).toBeLessThanOrEqual(25);
});

test('both checks reject the history of nodes on which a deposed leader answers', async () => {
  const load = await startLoad(await buildMutantProgram('a get does not wait for the metadata sync to succeed'));
  await load.endure('leader', isolate);
  await load.endure('leader', load.freeze);
  const { porcupine, log } = await load.finish('deposed leader');
  expect(porcupine).toContainEqual(expect.stringMatching(/^Illegal/));
  expect(log).not.toEqual([]);
});

test.for([
  'the gateway appends a conditional write without its condition',
  'a conditional write that is sent again takes its own record for a conflict',
])('both checks reject the history of nodes with a planted bug: %s', async (mutant, { annotate }) => {
  const load = await startLoad(await buildMutantProgram(mutant));
  await load.untilEachOccurred(30);
  const { porcupine, log } = await load.finish('mutant');
  await annotate(JSON.stringify({ porcupine, log }));
  expect(porcupine).toContainEqual(expect.stringMatching(/^Illegal/));
  expect(log).not.toEqual([]);
});

// Recovery from a lost quorum in the control-plane simulation. simulation.long.test.ts runs more seeds.

import { expect, test } from 'vitest';
import { simulateRandomRecovery } from '../../support/control-plane/random-recovery.js';
import { type Simulation, simulate } from '../../support/control-plane/simulation.js';

const fourNodes = { votersCount: 3, learnersCount: 1 };

function runOf({ runs }: Simulation, nodeId: number) {
  const run = runs.find((each) => each.nodeId === nodeId);
  if (run === undefined) throw new Error(`node ${nodeId} is not running`);
  return run;
}

/** Stops all nodes, wipes the lost ones, and requests a recovery on one. */
function loseQuorum(simulation: Simulation, lost: readonly number[], requesting: number, gone: readonly number[] = []) {
  const { disk } = runOf(simulation, requesting);
  for (const nodeId of simulation.nodes) simulation.crash(nodeId, 'kill');
  for (const nodeId of lost) simulation.wipe(nodeId, 'kill');
  simulation.requestRecovery(disk, gone);
  return disk;
}

test('ten nodes keep the best surviving copy of every partition', async () => {
  await simulateRandomRecovery(1);
});

test('recovery waits for a node that may hold data until the operator says that it is gone', async () => {
  await simulate(1, fourNodes, async (simulation) => {
    await simulation.heal();
    const disk = loseQuorum(simulation, [1, 2], 3);
    simulation.start(3);
    await simulation.advance(20_000);
    expect(runOf(simulation, 3).controlPlane.obstacle).toMatch(/needs these nodes, .*: 4\. .* --gone 4 /);
    simulation.crash(3, 'kill');
    simulation.requestRecovery(disk, [4]);
    simulation.start(3);
    simulation.advanceUntil(() => runOf(simulation, 3).isReady);
    simulation.start(4);
    await expect(simulation.advance(1000)).rejects.toThrow('this node took no part in that');
  });
});

test('a request has no effect if the quorum is alive after all', async () => {
  await simulate(2, fourNodes, async (simulation) => {
    await simulation.heal();
    loseQuorum(simulation, [1], 4, [1, 2]);
    await simulation.heal();
    await simulation.advance(5000);
    expect(runOf(simulation, 4).controlPlane.image.recovery).toBeUndefined();
  });
});

test('recovery waits for a survivor that still serves clients to be restarted', async () => {
  await simulate(3, fourNodes, async (simulation) => {
    await simulation.heal();
    const { disk } = runOf(simulation, 3);
    for (const nodeId of [1, 2]) simulation.wipe(nodeId, 'kill');
    simulation.crash(3, 'kill');
    simulation.requestRecovery(disk, []);
    simulation.start(3);
    await simulation.advance(5000);
    expect(runOf(simulation, 3).controlPlane.obstacle).toContain('while node 4 serves clients');
    simulation.crash(4, 'kill');
    await simulation.heal();
  });
});

test('wiped voters that start together with their usual settings join the recovered cluster, and found no other', async () => {
  await simulate(4, fourNodes, async (simulation) => {
    await simulation.heal();
    simulation.createTopic(runOf(simulation, 4), 't');
    await simulation.heal();
    loseQuorum(simulation, [1, 2, 3], 4, [1, 2, 3]);
    simulation.start(4);
    simulation.advanceUntil(() => runOf(simulation, 4).isReady);
    await simulation.heal();
  });
});

test('a survivor that was down while its replica was reassigned keeps it if no complete replica is left', async () => {
  await simulate(5, { votersCount: 3, learnersCount: 2 }, async (simulation) => {
    await simulation.heal();
    const send = async (what: Parameters<Simulation['command']>[2]) => {
      simulation.command(runOf(simulation, 5), 'command', what, (result) => expect(result.ok).toBe(true));
      await simulation.advance(2000);
    };
    await send((commands) => commands.createTopic({ name: 't', assignments: [[1, 4]], configs: {} }, false));
    simulation.crash(4, 'kill');
    await send((commands) => commands.reassignPartitions({ partitions: [{ topic: 't', partition: 0, replicas: [1, 2] }] }));
    const partition = () => runOf(simulation, 5).controlPlane.image.byName.get('t')?.partitions[0];
    expect(partition()?.replicas).toEqual([1, 2]);
    loseQuorum(simulation, [1, 2], 5);
    await simulation.heal();
    expect(partition()?.leader).toBe(4);
  });
});

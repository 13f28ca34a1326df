// The scenario of the seeded control-plane simulations: random commands and faults, from the founding of the cluster on.

import type { NodeRun } from './node-run.js';
import { type Shape, type Simulation, simulate } from './simulation.js';

const shapes: readonly Shape[] = [
  { votersCount: 3, learnersCount: 0 },
  { votersCount: 3, learnersCount: 1 },
  { votersCount: 5, learnersCount: 0 },
];

/** Short delays put one fault in the middle of the recovery from another. Long ones let timeouts fire. */
const delaysMs = [1, 3, 10, 30, 100, 300, 1000, 4000];

export type Action = (simulation: Simulation, run: NodeRun, step: number) => void;

export const commands: readonly Action[] = [
  (simulation, run, step) =>
    simulation.createTopic(run, `t${step}`, { durability: simulation.random.pick(['fsync', 'buffered']) }),
  (simulation, run) => simulation.allocateProducer(run),
  (simulation, run) => simulation.allocateProducer(run),
  (simulation, run) => simulation.command(run, 'create the offsets topic', (each) => each.createOffsetsTopic()),
  (simulation, run) => simulation.command(run, 'elect preferred leaders', (each) => each.electLeaders({ kind: 'preferred' })),
  (simulation, run) => simulation.command(run, 'rebalance', (each) => each.startRebalance({})),
  (simulation, run, step) => {
    const set = { 'min.insync.replicas': String(1 + (step % 3)), 'log.retention.ms': String(step + 1) };
    simulation.command(run, 'alter the defaults', (each) => each.alterTopicDefaults({ set, reset: [] }, false));
  },
  (simulation, run, step) => {
    const name = simulation.random.pick([...run.controlPlane.image.byName.keys(), 'missing']);
    if (step % 2 === 0 && name.startsWith('t')) simulation.deleteTopic(run, name);
    else simulation.command(run, `grow ${name}`, (each) => each.addPartitions(name, 3, false));
  },
  (simulation, run) => {
    const { random, nodes } = simulation;
    const topic = random.pick([...run.controlPlane.image.byName.keys(), 'missing']);
    const chosen = [...new Set(Array.from({ length: random.below(5) }, () => random.pick(nodes)))];
    const partitions = [{ topic, partition: 0, replicas: chosen.length === 0 ? undefined : chosen }];
    const throttle = random.pick([undefined, 1000]);
    simulation.command(run, `reassign ${topic}-0 to [${chosen}]`, (each) => each.reassignPartitions({ partitions, throttle }));
  },
  (simulation, run) => {
    const { random } = simulation;
    const change = {
      topic: random.pick([...run.controlPlane.image.byName.keys(), 'missing']),
      replicationFactor: 1 + random.below(4),
    };
    const what = `give ${change.topic} ${change.replicationFactor} replicas`;
    simulation.command(run, what, (each) => each.changeReplicationFactor(change, false));
  },
  (simulation, run) => {
    const { random } = simulation;
    const moves = [...run.controlPlane.image.topics.values()].flatMap(({ name: topic, partitions: [first] }) =>
      (topic.startsWith('t') ? (first?.replicas ?? []) : []).map((nodeId) => ({
        topic,
        partition: 0,
        nodeId,
        shard: random.below(2),
      })),
    );
    simulation.command(run, `move ${moves.length} replicas between shards`, (each) => each.moveToShards(moves));
  },
];

export const faults: readonly Action[] = [
  (simulation, { nodeId }) => simulation.crash(nodeId, 'kill'),
  (simulation, { nodeId }) => simulation.crash(nodeId, 'power cut'),
  (simulation, run) => simulation.stopCleanly(run),
  (simulation, { nodeId }) => {
    if (!simulation.mayWipe(nodeId)) return;
    simulation.wipe(nodeId, simulation.random.pick(['kill', 'power cut'] as const));
    simulation.start(nodeId);
  },
  (simulation, { nodeId, process }) => {
    simulation.trace(nodeId, 'pauses');
    process.pause();
  },
  (simulation, { nodeId }) => {
    const { network, random, nodes } = simulation;
    const others = random.pick([nodes, [random.pick(nodes)]]);
    const direction = random.pick(['to', 'from', 'to and from']);
    simulation.trace(nodeId, `is cut off ${direction} nodes ${others}`);
    for (const other of others) {
      if (direction !== 'from') network.block(nodeId, other);
      if (direction !== 'to') network.block(other, nodeId);
    }
  },
  (simulation, run) => {
    const { random, scheduler } = simulation;
    const stallMs = random.pick([300, 2000, 4000, Number.POSITIVE_INFINITY]);
    simulation.trace(run.nodeId, `has a disk that stalls for ${stallMs} ms`);
    run.stalledUntilMs = scheduler.nowMs + stallMs;
  },
  (simulation, run) => {
    run.syncMsMax = simulation.random.pick([10, 100, 1000]);
    simulation.trace(run.nodeId, `has syncs of up to ${run.syncMsMax} ms`);
  },
  ({ network }) => network.resetOne(),
  ({ network, random }) => {
    network.delayMsMax = random.pick([2, 2, 20, 200]);
  },
];

function repair(simulation: Simulation): void {
  const { random, network, nodes, runs } = simulation;
  for (const nodeId of nodes) if (random.below(2) === 0) simulation.start(nodeId);
  if (random.below(2) > 0) return;
  simulation.trace(0, 'pauses, stalls and partitions end');
  network.unblockAll();
  for (const run of runs) run.recover();
}

/** Each step takes an action from one of the lists, or repairs some faults. At the end, the cluster must heal. */
export async function runRandomSteps(simulation: Simulation, stepsCount: number, kinds: readonly (readonly Action[])[]) {
  const { random } = simulation;
  for (let step = 0; step < stepsCount; step++) {
    const { runs, controller } = simulation;
    const kind = runs.length === 0 ? undefined : random.pick([...kinds, undefined, undefined]);
    if (kind === undefined) repair(simulation);
    else random.pick(kind)(simulation, random.pick([controller, undefined, undefined]) ?? random.pick(runs), step);
    await simulation.advance(1 + random.below(random.pick(delaysMs)));
  }
  await simulation.heal();
  // A clean stop that was still running may have ended a node since.
  await simulation.advance(5000);
  await simulation.heal();
}

/** Returns the simulation's events. */
export function simulateRandomFaults(seed: number, stepsCount: number): Promise<readonly string[]> {
  return simulate(seed, shapes[seed % shapes.length] as Shape, async (simulation) => {
    // Every other cluster is founded under faults.
    if (seed % 2 === 0) await simulation.heal();
    await runRandomSteps(simulation, stepsCount, [commands, commands, faults, faults]);
  });
}

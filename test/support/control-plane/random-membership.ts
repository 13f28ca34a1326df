// The seeded scenario in which nodes join, are drained and are removed, among the commands and faults of random-faults.ts.

import { type Action, commands, faults, runRandomSteps } from './random-faults.js';
import { type Shape, simulate } from './simulation.js';

const shapes: readonly Shape[] = [
  { votersCount: 1, learnersCount: 2, isResizing: true },
  { votersCount: 3, learnersCount: 1, isResizing: true },
  { votersCount: 3, learnersCount: 2, isResizing: true },
  { votersCount: 5, learnersCount: 0, isResizing: true },
];

const nodesMax = 6;

const departures = (['draining', 'draining', 'removing', 'removing', undefined] as const).map(
  (departure): Action =>
    (simulation, run) => {
      const { random, nodes } = simulation;
      const leaving = nodes.filter((nodeId) => run.controlPlane.image.nodes.get(nodeId)?.departure !== undefined);
      const nodeId = random.pick([...nodes, ...(departure === 'draining' ? [] : [...leaving, ...leaving, ...leaving])]);
      simulation.command(run, `${departure ?? 'keeping'} node ${nodeId}`, (each) => each.setDeparture({ nodeId, departure }));
    },
);

const join: Action = (simulation) => void (simulation.nodes.length < nodesMax && simulation.addNode());

/** Returns the simulation's events. */
export function simulateRandomMembership(seed: number, stepsCount: number): Promise<readonly string[]> {
  return simulate(seed, shapes[seed % shapes.length] as Shape, async (simulation) => {
    await simulation.heal();
    await runRandomSteps(simulation, stepsCount, [commands, [...departures, join], faults]);
  });
}

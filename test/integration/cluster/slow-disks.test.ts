// The shipped control plane on simulated nodes whose metadata writes are slow or never end.

import { expect, test } from 'vitest';
import { failureTimeoutsOf } from '../../../ts/model/config/failure-timeouts.js';
import { type Simulation, simulate } from '../../support/control-plane/simulation.js';

const threeVoters = { votersCount: 3, learnersCount: 0 };

const quorumEpochs = ({ runs }: Simulation) => runs.map(({ log }) => log.state().quorumEpoch);

function controllerOf({ controller }: Simulation) {
  if (controller === undefined) throw new Error('there is no controller');
  return controller;
}

test.for([
  { stallMs: 2000, disks: 'all' },
  { stallMs: 4000, disks: 'all' },
  { stallMs: 4000, disks: "the controller's" },
])('stalls of $stallMs ms on $disks disks cause no election and fence no node', async ({ stallMs, disks }) => {
  await simulate(1, threeVoters, async (simulation) => {
    await simulation.heal();
    const [controller, before] = [controllerOf(simulation), quorumEpochs(simulation)];
    const { nodes } = controller.controlPlane.image;
    for (let round = 0; round < 4; round++) {
      for (const run of disks === 'all' ? simulation.runs : [controller])
        run.stalledUntilMs = simulation.scheduler.nowMs + stallMs;
      simulation.createTopic(controller, `t${round}`);
      await simulation.advance(stallMs);
      expect(simulation.runs.map(({ view }) => view.controllerId)).toEqual(Array(3).fill(controller.nodeId));
      await simulation.advance(200);
    }
    await simulation.heal();
    expect(quorumEpochs(simulation)).toEqual(before);
    expect(controller.controlPlane.image.nodes).toEqual(nodes);
    expect(controller.controlPlane.image.topics.size).toBe(4);
  });
});

test('a controller with a hung disk commits with the others and routes by it, but creates no files', async () => {
  await simulate(2, threeVoters, async (simulation) => {
    await simulation.heal();
    const hung = controllerOf(simulation);
    hung.stalledUntilMs = Number.POSITIVE_INFINITY;
    for (const run of simulation.runs) simulation.createTopic(run, `t${run.nodeId}`);
    await simulation.advance(1000);
    expect(simulation.runs.map(({ view }) => [...view.topics()].length)).toEqual([3, 3, 3]);
    expect(simulation.runs.map((run) => run.disk.hosted.size)).toEqual(simulation.runs.map((run) => (run === hung ? 0 : 6)));
    await simulation.heal();
  });
});

test('voters whose every sync takes seconds elect a controller', async () => {
  await simulate(3, threeVoters, async (simulation) => {
    await simulation.heal();
    const before = Math.max(...quorumEpochs(simulation));
    for (const run of simulation.runs) run.syncMsMax = 4000;
    simulation.crash(controllerOf(simulation).nodeId, 'kill');
    await simulation.advance(25_000);
    expect(controllerOf(simulation).log.state().quorumEpoch).toBeLessThanOrEqual(before + 3);
    await simulation.heal();
  });
});

test('with longer timeouts, a controller that is silent for 3.5 s stays, and one that is silent for longer is replaced', async () => {
  const timeouts = failureTimeoutsOf({ 'broker.session.timeout.ms': 9000, 'controller.quorum.election.timeout.ms': 4000 });
  await simulate(4, { ...threeVoters, timeouts }, async (simulation) => {
    await simulation.heal();
    const [controller, before] = [controllerOf(simulation), quorumEpochs(simulation)];
    const stateOfController = () => controllerOf(simulation).controlPlane.image.nodes.get(controller.nodeId)?.state;
    controller.process.pause();
    await simulation.advance(3500);
    expect(quorumEpochs(simulation)).toEqual(before);
    await simulation.advance(4500);
    expect([controllerOf(simulation) === controller, stateOfController()]).toEqual([false, 'active']);
    await simulation.advance(3000);
    expect(stateOfController()).toBe('fenced');
    await simulation.heal();
  });
});

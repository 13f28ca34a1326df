// Changes of the controller and of the voters, interrupted at chosen steps.

import { expect, test } from 'vitest';
import { nodeIdsOf } from '../../../ts/cluster/quorum/voters.js';
import { type ControlPlaneCluster, withCluster } from '../../support/control-plane/cluster.js';

const threeVoters = { votersCount: 3, learnersCount: 0 };

function controllerOf({ controller }: ControlPlaneCluster) {
  if (controller === undefined) throw new Error('there is no controller');
  return controller;
}

test('one node grows to three voters, and a dead voter is replaced with its replicas', async () => {
  await withCluster(1, { votersCount: 1, learnersCount: 2, isResizing: true }, async (cluster) => {
    await cluster.heal();
    cluster.createTopic(controllerOf(cluster), 't');
    await cluster.heal();
    cluster.addNode();
    await cluster.heal();
    cluster.crash(1, 'power cut');
    await cluster.advance(8000);
    cluster.command(controllerOf(cluster), 'remove', (each) => each.setDeparture({ nodeId: 1, departure: 'removing' }));
    await cluster.advance(8000);
    const { controlPlane, log } = controllerOf(cluster);
    expect([...controlPlane.image.nodes.keys()].sort()).toEqual([2, 3, 4]);
    expect(log.members().map(({ isVoter }) => isVoter)).toEqual([true, true, true]);
    expect(controlPlane.image.byName.get('t')?.partitions.map(({ isr }) => isr.length)).toEqual([3, 3]);
    await cluster.heal();
    expect(cluster.nodes).toEqual([2, 3, 4]);
  });
});

test('a change of all voters completes although the controller dies after its first step', async () => {
  await withCluster(1, { votersCount: 3, learnersCount: 3, isResizing: true }, async (cluster) => {
    const voters = () => nodeIdsOf(cluster.controller?.log.members().filter(({ isVoter }) => isVoter) ?? []);
    await cluster.heal();
    cluster.command(controllerOf(cluster), 'choose', (each) => each.chooseVoters({ nodeIds: [4, 5, 6] }));
    cluster.advanceUntil(() => voters().length === 4);
    cluster.crash(controllerOf(cluster).nodeId, 'power cut');
    await cluster.advance(15_000);
    expect(voters()).toEqual([4, 5, 6]);
    // The founders restart without a vote, and their --quorum does not give it back.
    for (const nodeId of cluster.nodes) cluster.crash(nodeId, 'kill');
    await cluster.heal();
    expect(voters()).toEqual([4, 5, 6]);
  });
});

test('a controller that has just been cut off allows no stop', async () => {
  await withCluster(1, { votersCount: 3, learnersCount: 1 }, async (cluster) => {
    await cluster.heal();
    const controller = controllerOf(cluster);
    const outcomes: boolean[] = [];
    const check = async () => {
      const request = { nodeIds: [4], ignoredTopics: [] };
      cluster.command(
        controller,
        'check',
        (each) => each.checkStop(request),
        (result) => outcomes.push(result.ok && result.value.isOk),
      );
      await cluster.advance(20_000);
    };
    await check();
    for (const nodeId of cluster.voters) if (nodeId !== controller.nodeId) cluster.crash(nodeId, 'power cut');
    await check();
    expect(outcomes).toEqual([true, false]);
  });
});

test('a clean stop of the controller fails no command, although none may be repeated', async () => {
  await withCluster(1, threeVoters, async (cluster) => {
    await cluster.heal();
    cluster.createTopic(controllerOf(cluster), 't');
    await cluster.advance(100);
    const outcomes: string[] = [];
    for (let round = 0; round < 20; round++) {
      await cluster.heal();
      const controller = controllerOf(cluster);
      let isStopped = false;
      const keepAltering = (run: typeof controller) =>
        cluster.command(
          run,
          'alter',
          (commands) => commands.alterTopic('t', { set: { 'retention.ms': `${1000 + outcomes.length}` }, reset: [] }, false),
          (result) => {
            outcomes.push(result.ok ? 'done' : result.error.error);
            if (!isStopped) keepAltering(run);
          },
        );
      // With only one fast disk, the successor has an entry long before a majority does.
      const others = cluster.runs.filter((run) => run !== controller);
      for (const run of [controller, ...others.slice(round % 2)].slice(0, 2)) run.syncMsMax = 30;
      for (const run of [...others, ...others, ...others]) keepAltering(run);
      controller.process.run(async () => {
        await controller.controlPlane.handOver();
        isStopped = true;
      });
      while (!isStopped) await cluster.advance(1);
      await cluster.advance(5);
      expect(cluster.controller).not.toBe(controller);
      cluster.crash(controller.nodeId, 'exit');
    }
    await cluster.heal();
    expect(new Set(outcomes)).toEqual(new Set(['done']));
  });
});

test('a topic and a block of producer IDs that were in flight when the controller died are not issued twice', async () => {
  await withCluster(1, threeVoters, async (cluster) => {
    let inheritedCount = 0;
    await cluster.heal();
    for (let round = 0; round < 8; round++) {
      // A fresh run has no producer IDs left, so its first producer needs a block.
      for (const { nodeId } of cluster.runs) cluster.crash(nodeId, 'kill');
      await cluster.heal();
      const controller = controllerOf(cluster);
      const others = cluster.runs.filter((run) => run !== controller);
      const request = (runs: typeof others) => {
        for (const run of runs) {
          cluster.createTopic(run, `t${round}`);
          cluster.allocateProducer(run);
        }
      };
      request([controller]);
      await cluster.advance(1 + (round % 4));
      cluster.crash(controller.nodeId, 'kill');
      if (others.some(({ log }) => log.state().lastIndex > log.state().commitIndex)) inheritedCount += 1;
      // The new controller gets these as soon as it is elected, before it has committed its predecessor's entry.
      await cluster.advance(8);
      request(others);
      await cluster.advance(1000);
      await cluster.heal();
      expect(controllerOf(cluster).controlPlane.image.byName.has(`t${round}`)).toBe(true);
    }
    expect(inheritedCount).toBeGreaterThan(0);
  });
});

test.for(['kill', 'partition', 'second wipe'] as const)(
  'replacing a wiped voter loses nothing if a %s interrupts it at any step',
  async (fault) => {
    await withCluster(2, threeVoters, async (cluster) => {
      const { network } = cluster;
      await cluster.heal();
      // The replacement takes four entries: the new learner, its registration, the removal and the promotion.
      for (let step = 0; step < 8; step++) {
        const controller = controllerOf(cluster);
        const wiped = 1 + (controller.nodeId % 3);
        const first = controller.log.state().lastIndex + 2; // The first entry fences the node.
        cluster.wipe(wiped, 'kill');
        cluster.start(wiped);
        const position = step % 2 === 0 ? 'lastIndex' : 'commitIndex';
        cluster.advanceUntil(() => controller.log.state()[position] >= first + Math.floor(step / 2));
        if (fault === 'kill') cluster.crash(controller.nodeId, 'kill');
        else if (fault === 'second wipe') cluster.wipe(wiped, 'power cut');
        else for (const nodeId of cluster.nodes) network.block(nodeId, controller.nodeId);
        for (const run of cluster.runs) cluster.createTopic(run, `t${step}`);
        await cluster.advance(fault === 'partition' ? 4000 : 100);
        await cluster.heal();
      }
    });
  },
);

test('a request to join that arrives late does not evict the node that has joined since', async () => {
  await withCluster(3, { votersCount: 5, learnersCount: 0 }, async (cluster) => {
    const { network, nodes } = cluster;
    await cluster.heal();
    const controller = controllerOf(cluster);
    const [forwarder = 0, joiner = 0] = nodes.filter((nodeId) => nodeId !== controller.nodeId);
    const cutOffJoinerFrom = (others: readonly number[]) => {
      network.unblockAll();
      for (const nodeId of others) network.cut(nodeId, joiner);
    };
    cluster.wipe(joiner, 'kill');
    await cluster.advance(100);
    cutOffJoinerFrom(nodes.filter((nodeId) => nodeId !== forwarder));
    network.block(forwarder, controller.nodeId);
    cluster.start(joiner);
    await cluster.advance(100);
    // The first request is still on its way, and the node joins through another member.
    cutOffJoinerFrom([forwarder]);
    network.block(forwarder, controller.nodeId);
    cluster.advanceUntil(() => cluster.runs.every(({ isReady }) => isReady));
    const memberId = controller.controlPlane.image.nodes.get(joiner)?.memberId;
    cutOffJoinerFrom([controller.nodeId]);
    await cluster.advance(1000);
    await cluster.heal();
    expect(controller.controlPlane.image.nodes.get(joiner)?.memberId).toBe(memberId);
  });
});

test('after all nodes have died, the new controller fences its own earlier run along with the others', async () => {
  await withCluster(4, threeVoters, async (cluster) => {
    await cluster.heal();
    cluster.createTopic(controllerOf(cluster), 't', { durability: 'buffered', 'min.insync.replicas': '1' });
    await cluster.heal();
    for (const nodeId of cluster.nodes) cluster.crash(nodeId, 'kill');
    for (const nodeId of [1, 2]) cluster.start(nodeId);
    await cluster.advance(14_000);
    // The controller was elected after 10 s. Node 3 may be the only one that has lost no record, so it gets 5 s more.
    const { partitions } = controllerOf(cluster).controlPlane.image.byName.get('t') ?? {};
    expect(partitions).toMatchObject(Array(2).fill({ isr: [], elr: [3] }));
    await cluster.heal();
  });
});

test.each([
  ['the controller', 'cut off', 0],
  ['the controller', 'frozen', 0],
  ['a voter', 'cut off', 1],
  ['a node without a vote', 'frozen', 3],
])('on %s that was %s, a sync succeeds only when the view has what was committed meanwhile', async (_, fault, index) => {
  await withCluster(1, { votersCount: 3, learnersCount: 1 }, async (cluster) => {
    await cluster.heal();
    const controller = controllerOf(cluster);
    const run = [controller, ...cluster.runs.filter((other) => other !== controller)][index] ?? expect.unreachable();
    if (fault === 'frozen') run.process.pause();
    for (const nodeId of cluster.nodes) if (nodeId !== run.nodeId) cluster.network.block(nodeId, run.nodeId);
    await cluster.advance(10_000);
    cluster.createTopic(controllerOf(cluster), 'later');
    await cluster.advance(2000);
    run.process.resume();
    const outcomes = new Set<string>();
    for (let step = 0; step < 200; step++) {
      if (step === 20) cluster.network.unblockAll();
      const record = ({ ok }: { ok: boolean }) => ok && outcomes.add(run.view.topic('later') ? 'current' : 'behind');
      cluster.command(run, 'sync', (commands) => commands.syncMetadata(), record);
      await cluster.advance(50);
    }
    expect([...outcomes]).toEqual(['current']);
  });
});

// A node answers no handshake while it recovers its logs. Before its start, the same silence could hide a whole run.
test.for([
  { silent: 'after', waits: false },
  { silent: 'before', waits: true },
])('a crashed voter that is silent $silent its start waits for an absent one: $waits', async ({ silent, waits }) => {
  await withCluster(1, threeVoters, async (cluster) => {
    await cluster.heal();
    const witness = controllerOf(cluster);
    const [absent = 0, crashed = 0] = cluster.nodes.filter((nodeId) => nodeId !== witness.nodeId);
    cluster.crash(absent, 'power cut');
    await cluster.advance(8000);
    cluster.crash(crashed, 'kill');
    await cluster.advance(8000);
    cluster.network.cut(witness.nodeId, crashed);
    if (silent === 'after') cluster.start(crashed);
    await cluster.advance(6000);
    cluster.start(crashed);
    cluster.network.unblockAll();
    cluster.advanceUntil(() => cluster.runs.every(({ isReady }) => isReady));
    // A voter that has waited in vain skips 100 epochs.
    expect(witness.log.state().quorumEpoch > 100).toBe(waits);
  });
});

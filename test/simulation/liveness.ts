// TigerBeetle's liveness check. The core is a set of nodes with a majority of the voters and enough replicas of every partition.
// Only the links within the core, and from it to the clients, are healed. The other link faults stay until every kind of client
// has been served.

import { setTimeout as sleep } from 'node:timers/promises';
import { until } from '../../bench/load/cluster/until.js';
import { Random } from '../fault/crash/kill/random.mjs';
import { inject, injectBriefly, type Scene, victimOf } from './faults.js';
import type { SimulatedNode } from './nodes.js';
import { type Fault, oneOf } from './plan.mjs';
import { network } from './runtime/network.js';
import { scheduler } from './runtime/scheduler.js';

/** A healthy cluster serves its clients again this long after a link fault. */
const failoverSeconds = 15;
/** Earlier operations do not count, because a fault may need a timeout or a large packet to take effect. */
const settleSeconds = 10;

/** Runs an episode on a healthy cluster. With `briefFaults`, the link faults hit the core too until those have ended. */
export async function checkCore(linkFaults: readonly Fault[], briefFaults: readonly Fault[], scene: Scene): Promise<void> {
  const { nodes, clients, report } = scene;
  const [first, isTimed] = [linkFaults[0] as Fault, briefFaults.length === 0];
  const random = new Random(first.choice + 1);
  const outside = await chooseOutside(victimOf(first, scene), random, scene);
  const core = nodes.filter((node) => !outside.includes(node));
  const healCore = () => {
    report.note('FAULT', `nodes ${core.map(({ id }) => id)} are the core, whose links work`);
    for (const { host } of [...core, scheduler.main]) network.core.add(host);
  };
  if (isTimed) healCore();
  const aimOutside = (fault: Fault) => ({ ...fault, victim: nodes.indexOf(oneOf(random, outside)) + 1 });
  const started = linkFaults.map((fault) => inject(isTimed ? aimOutside(fault) : fault, scene, { isLasting: true }));
  await injectBriefly(briefFaults, scene);
  const heals = await Promise.all(started);
  if (isTimed) await sleep(1000 * settleSeconds);
  else healCore();

  // A node outside the core may stay a leader if it has a working link. The nodes that cannot reach it then cannot proxy to it.
  const possibleLeaders = outside.filter(({ host }) => core.some((node) => network.isIntact(node.host, host)));
  const healthy = core.filter((node) => possibleLeaders.every(({ host }) => network.isIntact(node.host, host)));
  const obstacles = await Promise.all(
    clients.progressChecks(healthy).map(async ({ ownSeconds, findWaiting }) => {
      if (!isTimed) return scene.waitFor(() => (needsOutsideLeader(outside, scene) ? undefined : findWaiting()), 'unavailable');
      const obstacle = await until(failoverSeconds + ownSeconds - settleSeconds, findWaiting);
      return obstacle && `${failoverSeconds + ownSeconds} s after the last fault, ${obstacle}`;
    }),
  );
  if (obstacles.some(Boolean)) return report.onViolation('slow-failover', obstacles.filter(Boolean).join('; '));
  report.note('CHECK', 'the core serves all clients');
  for (const heal of heals) await heal();
  network.core.clear();
}

/**
 * Whether a leader outside the core reaches no follower, and the other candidates have crashed and not caught up since. Only that
 * leader is then known to have every committed record, so the partition rightly waits for its links.
 */
function needsOutsideLeader(outside: readonly SimulatedNode[], { nodes, report }: Scene): boolean {
  const partitions = [...report.controlPlane.latestImage.topics.values()].flatMap((topic) => topic.partitions);
  return partitions.some(({ leader, replicas, isr, elr, lastKnownElr }) => {
    const node = outside.find(({ id }) => id === leader);
    if (node === undefined || isr.length + elr.length > 1 || lastKnownElr.length === 0) return false;
    return !nodes.some(({ id, host }) => id !== leader && replicas.includes(id) && network.isIntact(host, node.host));
  });
}

/**
 * Returns `first` and some more nodes. Together they have a minority of the voters, and at most one replica of each partition.
 */
async function chooseOutside(first: SimulatedNode, random: Random, scene: Scene): Promise<SimulatedNode[]> {
  let voters: readonly number[] = [];
  await scene.waitFor(async () => {
    voters = (await scene.admin.describeCluster()).quorum?.voters?.current ?? [];
    return undefined;
  });
  const partitions = [...scene.report.controlPlane.latestImage.topics.values()].flatMap((topic) => topic.partitions);
  const outside = [first];
  for (const node of scene.nodes) {
    const countIn = (ids: readonly number[]) => [...outside, node].filter(({ id }) => ids.includes(id)).length;
    const isSpare = 2 * countIn(voters) < voters.length && partitions.every(({ replicas }) => countIn(replicas) <= 1);
    if (node !== first && isSpare && random.chance(0.7)) outside.push(node);
  }
  return outside;
}

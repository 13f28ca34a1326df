// What the campaign adds for nodes with several drives: the faults of one drive, and drains that are under way during other
// faults.
import { readdirSync } from 'node:fs';
import { admin, adminAt } from './built.mjs';
import { addressOf } from './network.mjs';
import { untilAccepted } from './resizing.mjs';

/** @typedef {import('./faults.mjs').Target} Target */
/** @typedef {import('./nodes.mjs').Nodes} Nodes */

/** The faults that take one drive of a running node out of service. Each begins with replicas on every drive. */
const oneDriveFaults = ['drive-fail', 'drive-unmount', 'hang', 'slow', 'full'];
/** The topics of churn.mjs, which may be deleted at any time. */
const briefPartitions = /^brief/;

/** The drive that a fault hits. The low bits of the choice have picked the node. @param {Target} target */
export function driveOf({ nodes, victim, choice }) {
  return nodes.driveOf(victim, choice >> 10);
}

/** @satisfies {Record<string, (target: Target) => Promise<import('./faults.mjs').Injected>>} */
export const driveInjectors = {
  /** Half of the time the failed drive is drained from the other nodes before it is replaced. */
  async 'drive-fail'(target) {
    const { nodes, victim, choice, waitFor } = target;
    const { disk, data } = driveOf(target);
    const checkOthers = await watchOtherDrives(target, victim, data);
    const isDrained = (choice & 0x100) !== 0;
    disk.fail();
    return {
      detail: `loses ${data}${isDrained ? ', which is drained' : ''}`,
      async check() {
        await waitFor(() => findOtherState(nodes, victim, data, 'failed'));
        await checkOthers();
        if (!isDrained) return;
        await untilAccepted(nodes, (api) => api.drainDrive({ nodeId: victim, path: data, isDraining: true }));
        await waitFor(() => findOccupiedDrain(nodes));
      },
      async heal() {
        await nodes.end(victim, 'SIGTERM', { hasFailedDrive: true });
        await disk.replaceWithEmpty();
        nodes.start(victim);
      },
    };
  },
  async 'drive-unmount'(target) {
    const { nodes, victim, choice, waitFor, service, onViolation } = target;
    const { disk, data } = driveOf(target);
    const signal = choice & 0x100 ? 'SIGKILL' : 'SIGTERM';
    await nodes.end(victim, signal);
    await disk.unmount();
    nodes.start(victim);
    return {
      detail: `starts without ${data} after ${signal}`,
      async check() {
        await waitFor(() =>
          nodes.isReady(victim) ? findOtherState(nodes, victim, data, 'missing') : `node ${victim} is not ready`,
        );
        await service();
      },
      async heal() {
        await nodes.end(victim, signal);
        if (readdirSync(disk.path).length > 0) onViolation('mount-point-used', `node ${victim} has written to ${disk.path}`);
        await disk.replace();
        nodes.start(victim);
      },
    };
  },
};

/**
 * Notes the partitions that the victim leads on the drives that a fault will spare. Returns a check that waits until all clients
 * are served, and reports any of these partitions that has lost its leader.
 * @param {import('./faults.mjs').Scene} scene @param {number} victim @param {string} faulty The data directory that the fault
 * will hit.
 */
export async function watchOtherDrives({ nodes, service, print, onViolation }, victim, faulty) {
  if (!nodes.hasSeveralDrives) return service;
  const address = addressOf(victim, 'kafka');
  await admin.electPreferredLeaders(address);
  const spared = nodes.directoriesOf(victim).filter((data) => data !== faulty);
  const names = (await Promise.all(spared.map((data) => admin.partitionsInDirectory(address, data)))).flat();
  // The controller may take any other partition from the victim at any time, to give it to its preferred leader.
  const watched = (await admin.partitionStatesAt(address)).filter(
    ({ name, leader, replicas }) =>
      names.includes(name) && leader === victim && replicas[0] === victim && !briefPartitions.test(name),
  );
  return async () => {
    await service();
    const now = await admin.partitionStatesAt(addressOf(victim === 1 ? 2 : 1, 'kafka'));
    const moved = now.filter(({ name, leader }) => leader !== victim && watched.some((before) => before.name === name));
    for (const { name, leader } of moved)
      onViolation('spared-leader-moved', `${name} is on a working drive of node ${victim}, but its leader is now ${leader}`);
    print(`  ${watched.length - moved.length} leaders have stayed on the other drives of node ${victim}`);
  };
}

/** Describes a drive that is not online. @param {Nodes} nodes */
export async function findUnhealthyDrive(nodes) {
  const found = (await describeDrives(nodes)).find(({ state }) => state !== 'online');
  return found && `the drive ${found.path} of node ${found.nodeId} is ${found.state}`;
}

/** Whether a node that has just become ready could not recover one of its drives. @param {Nodes} nodes @param {number} nodeId */
export async function hasRefusedDrive(nodes, nodeId) {
  return (await describeDrives(nodes, nodeId)).some((drive) => drive.nodeId === nodeId && drive.state === 'failed');
}

/**
 * Drains the next drive of every node at the start of each episode, so that replicas change drives while its faults are active.
 */
export class DriveDraining {
  #nodes;
  #turn = 0;

  /** @param {Nodes} nodes */
  constructor(nodes) {
    this.#nodes = nodes;
  }

  /** @param {readonly import('./schedule.mjs').Fault[]} faults @param {import('./faults.mjs').Scene} scene */
  async prepareFor(faults, { print, waitFor, recovery }) {
    await this.#setDraining(false);
    if (faults.some(({ kind }) => oneDriveFaults.includes(kind))) {
      await this.#spread();
      await waitFor(() => this.findUnfinished());
      await recovery();
      return;
    }
    this.#turn += 1;
    await this.#setDraining(true);
    print(`drain drive ${this.#turn % this.#nodes.disksOf(1).length} of every node`);
  }

  /** Describes a drive that replicas still have to leave. */
  async findUnfinished() {
    const source = (await describeDrives(this.#nodes)).find(({ leavingCount }) => leavingCount > 0);
    return source === undefined ? findOccupiedDrain(this.#nodes) : `replicas are still leaving ${JSON.stringify(source)}`;
  }

  /** @param {boolean} isDraining */
  async #setDraining(isDraining) {
    const nodes = this.#nodes;
    const drain = (/** @type {number} */ nodeId) =>
      untilAccepted(nodes, (api) => api.drainDrive({ nodeId, path: nodes.driveOf(nodeId, this.#turn).data, isDraining }));
    await Promise.all(nodes.ids.map(drain));
  }

  /**
   * Deals each node's replicas out to its drives. With `--resize` the replicas may change meanwhile, so each attempt reads them
   * again.
   */
  #spread() {
    return untilAccepted(this.#nodes, async (api) => {
      const partitions = (await admin.partitionStatesAt(addressOf(1, 'kafka'))).filter(({ name }) => !briefPartitions.test(name));
      const moves = partitions.flatMap(({ name, replicas }, index) => {
        const [topic, partition] = [name.slice(0, name.lastIndexOf('-')), Number(name.slice(name.lastIndexOf('-') + 1))];
        return replicas.map((nodeId) => ({ topic, partition, nodeId, path: this.#nodes.driveOf(nodeId, index).data }));
      });
      return api.moveToDrives({ moves });
    });
  }
}

/** @param {Nodes} nodes */
async function findOccupiedDrain(nodes) {
  const found = (await describeDrives(nodes)).find(({ isDraining, replicasCount }) => isDraining && replicasCount > 0);
  return found && `the drain has not emptied ${JSON.stringify(found)}`;
}

/** @param {Nodes} nodes @param {number} nodeId @param {string} path @param {string} state */
async function findOtherState(nodes, nodeId, path, state) {
  const found = (await describeDrives(nodes)).find((drive) => drive.nodeId === nodeId && drive.path === path);
  return found?.state === state ? undefined : `the drive ${path} of node ${nodeId} is ${found?.state} instead of ${state}`;
}

/** @param {Nodes} nodes @param {number} [askedId] The node to ask. */
async function describeDrives(nodes, askedId = 1) {
  return nodes.hasSeveralDrives ? (await adminAt(nodes.access.gatewayOf(askedId)).describeDrives()).drives : [];
}

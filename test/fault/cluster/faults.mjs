// Injects the faults of a schedule and heals them.
import { execFile } from 'node:child_process';
import { rename, rm } from 'node:fs/promises';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { admin } from './built.mjs';
import { driveInjectors } from './drives.mjs';
import { hostInjectors } from './host-faults.mjs';
import { addressOf, between, clientHost, towards } from './network.mjs';

/** @typedef {import('./network.mjs').Block} Block */
/** @typedef {import('./schedule.mjs').Fault} Fault */

/**
 * @typedef {object} Scene
 * @property {import('./nodes.mjs').Nodes} nodes
 * @property {import('./network.mjs').Network} network
 * @property {import('./volatile.mjs').VolatileTopic} volatile
 * @property {string} bufferedTopicId As in the names of its directories.
 * @property {(text: string) => void} print
 * @property {import('./history.mjs').OnViolation} onViolation
 * @property {(findObstacle: import('./run.mjs').FindObstacle) => Promise<boolean>} waitFor Reports an obstacle that stays.
 * @property {() => Promise<unknown>} service Resolves once all clients make progress.
 * @property {() => Promise<unknown>} drainage Resolves once consumers have read and committed everything.
 * @property {() => Promise<boolean>} recovery Resolves, with false after a violation, once the cluster is healthy and all clients
 * make progress.
 * @property {() => Promise<unknown>} scrub Resolves once the cluster is healthy, and a scrub has left no damage.
 */

/**
 * What a fault is applied to. `others` are the remaining nodes, in an order that depends on the seed.
 * @typedef {Scene & { victim: number, others: readonly number[], choice: number, holdMs: number }} Target
 */

/**
 * @typedef {object} Injected
 * @property {string} [detail]
 * @property {() => Promise<unknown>} [check] Waits for what must work in spite of the fault. A long fault lasts until then.
 * @property {() => unknown} heal
 */

/** @type {Readonly<Record<Fault['kind'], (target: Target) => Promise<Injected>>>} */
const injectors = {
  ...hostInjectors,
  ...driveInjectors,
  kill: (target) => endNode(target, 'SIGKILL'),
  restart: (target) => endNode(target, 'SIGTERM'),
  async 'kill-all'({ nodes }) {
    await nodes.endAll('SIGKILL');
    return { detail: 'and all others', heal: () => startAll(nodes) };
  },
  async pause({ nodes, victim }) {
    nodes.signal(victim, 'SIGSTOP');
    return { heal: () => nodes.signal(victim, 'SIGCONT') };
  },
  isolate: ({ network, victim, others }) => block(network, 'from all hosts', between([victim], [...others, clientHost], 'drop')),
  'isolate-peers': ({ network, victim, others }) => block(network, 'from its peers', between([victim], others, 'drop')),
  /** The victim is in the largest possible minority. */
  split({ network, victim, others }) {
    const [minority, majority] = [[victim, ...others.slice(others.length / 2 + 1)], others.slice(0, others.length / 2 + 1)];
    return block(network, `into ${minority} and ${majority}`, between(minority, majority, 'drop'));
  },
  'cut-link': ({ network, victim, others }) => block(network, `from ${others[0]}`, between([victim], others.slice(0, 1), 'drop')),
  'one-way'({ network, victim, others, choice }) {
    const how = choice & 0x100 ? 'drop' : 'drop-dialled';
    const [senders, receivers] = choice & 0x200 ? [[victim], others] : [others, [victim]];
    return block(network, `${how} from ${senders} to ${receivers}`, towards(senders, receivers, how));
  },
  'drop-large': ({ network, victim, others }) => block(network, 'to its peers', towards([victim], others, 'drop-large')),
  /** Imitates the evidence of a dead process, so that a node is fenced at once while it still runs and serves clients. */
  refuse: ({ network, victim, others }) => block(network, 'resets its peers', towards(others, [victim], 'refuse')),
  async wipe(target) {
    const ended = await endNode(target, 'SIGKILL');
    for (const data of target.nodes.directoriesOf(target.victim)) await rm(data, { recursive: true });
    return ended;
  },
  /** Moves leadership between live nodes. It may fail or time out during another fault. */
  async elect({ victim }) {
    const election = admin.electPreferredLeaders(addressOf(victim, 'kafka')).catch(() => undefined);
    return { detail: 'is asked for preferred leaders', heal: () => election };
  },
  async rollback({ nodes, recovery }) {
    const directories = nodes.ids.flatMap((nodeId) => nodes.directoriesOf(nodeId));
    await nodes.endAll('SIGKILL');
    for (const data of directories) await promisify(execFile)('cp', ['-a', data, `${data}.old`]);
    startAll(nodes);
    await recovery();
    await nodes.endAll('SIGKILL');
    for (const data of directories) await rm(data, { recursive: true }).then(() => rename(`${data}.old`, data));
    return { detail: 'and all others', heal: () => startAll(nodes) };
  },
};

/**
 * Injects and heals the faults of one episode.
 * @param {readonly Fault[]} faults @param {Scene} scene
 */
export async function runFaults(faults, scene) {
  /** @type {Set<number>} */
  const victims = new Set();
  /** @type {Promise<unknown>[]} */
  const healings = [];
  for (const fault of faults) {
    const { kind, aim, choice, delayMs, holdMs, isShort } = fault;
    await sleep(delayMs);
    const candidates = scene.nodes.ids.filter((nodeId) => !victims.has(nodeId));
    const aimed = await holderOf(fault, candidates, scene.nodes).catch(() => undefined);
    const victim = aimed ?? rotated(candidates, choice)[0] ?? 0;
    victims.add(victim);
    const others = rotated(scene.nodes.ids, choice).filter((nodeId) => nodeId !== victim);
    const { detail, check, heal } = await injectors[kind]({ ...scene, victim, others, choice, holdMs });
    const role = aimed === undefined ? '' : ` (${aim})`;
    scene.print(`${kind}: node ${victim}${role}${detail === undefined ? '' : ` ${detail}`}, for ${holdMs} ms`);
    healings.push(
      sleep(holdMs)
        .then(isShort ? undefined : check)
        .then(heal),
    );
  }
  await Promise.all(healings);
}

/**
 * Finds the candidate that has the role at which a fault is aimed, if there is one.
 * @param {Fault} fault @param {readonly number[]} candidates @param {Scene['nodes']} nodes
 */
async function holderOf({ aim, choice }, candidates, nodes) {
  if (aim === 'any') return undefined;
  const addresses = candidates.filter((nodeId) => nodes.isReady(nodeId)).map((nodeId) => addressOf(nodeId, 'kafka'));
  const holders = Promise.any(
    addresses.map(async (address) => {
      if (aim === 'controller') return [(await admin.quorumStateAt(address)).controller];
      const partitions = await admin.partitionStatesAt(address);
      const wanted = partitions.filter(({ name }) => name.startsWith('__') === (aim === 'coordinator'));
      return rotated(wanted, choice).map(({ leader }) => leader);
    }),
  );
  // Do not let a cluster without a controller delay the fault.
  return (await Promise.race([holders, sleep(500, [])])).find((nodeId) => candidates.includes(nodeId));
}

/** @param {Target} target @param {'SIGKILL' | 'SIGTERM'} signal */
async function endNode({ nodes, victim }, signal) {
  await nodes.end(victim, signal);
  return { heal: () => nodes.start(victim) };
}

/** @param {Scene['nodes']} nodes */
function startAll(nodes) {
  for (const nodeId of nodes.ids) nodes.start(nodeId);
}

/** @param {Scene['network']} network @param {string} detail @param {readonly Block[]} blocks */
async function block(network, detail, blocks) {
  return { detail, heal: await network.block(blocks) };
}

/** @template T @param {readonly T[]} items @param {number} by */
function rotated(items, by) {
  return [...items.slice(by % items.length), ...items.slice(0, by % items.length)];
}

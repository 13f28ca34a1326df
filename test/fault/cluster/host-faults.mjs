// The faults of a node's disk and clock. Each begins on a healthy cluster and overlaps with no other, so at most one node is
// faulty at a time. Losing power or running out of space does not make a node faulty. On a node with several drives, a power cut
// hits all of them, and any other fault only one.
import { execFile } from 'node:child_process';
import { mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { flipBit, journalWrites, metadataFrames, segmentBatches, segmentFiles } from '../../support/bit-rot.mjs';
import { Random } from '../crash/kill/random.mjs';
import { admin, adminAt, until } from './built.mjs';
import { driveOf, hasRefusedDrive, watchOtherDrives } from './drives.mjs';
import { addressOf, between, clientHost } from './network.mjs';

/** @typedef {import('./faults.mjs').Target} Target */
/** @typedef {import('./faults.mjs').Injected} Injected */
/** @typedef {import('../../support/bit-rot.mjs').Extent} Extent */
/** @typedef {import('../../support/faulty-disk.mjs').FaultyDisk} Disk */

/**
 * What else happens to the victim's disk in a power cut. `prepare` runs before the cut, and `apply` after it.
 * @typedef {object} Damage
 * @property {(target: Target, random: Random) => Promise<unknown>} [prepare]
 * @property {(target: Target, random: Random) => Promise<string> | string} apply Returns a description.
 * @property {boolean} [needsScrub] Whether the damage can stay unnoticed until a scrub.
 */

const dayMs = 86_400_000;
/** Covers the short waits of the voters and of the controller for an absent node. */
const electionSecondsMax = 30;
const run = promisify(execFile);

/** @satisfies {Record<string, Damage>} */
const damages = {
  none: { apply: () => 'intact' },
  /** Half of the time the last write of every journal, which looks like a torn tail. */
  journal: {
    apply(target, random) {
      const journals = journalWrites(driveOf(target).data);
      const recent = journals.flatMap((writes) => writes.slice(-50));
      if (random.chance(0.5)) return flip(pickOne(recent, random), random);
      const lastWrites = journals.flatMap((writes) => writes.slice(-1));
      for (const write of lastWrites) flipBit(write);
      return `with a flipped bit in the last write of ${lastWrites.length} journals`;
    },
  },
  segment: {
    apply(target, random) {
      const batches = pickOne(segmentFiles(driveOf(target).data).filter(hasBatches), random).flatMap(segmentBatches);
      return flip(random.chance(0.5) ? batches.slice(-1) : pickOne(batches, random), random);
    },
    needsScrub: true,
  },
  metadata: {
    apply(target, random) {
      const frames = metadataFrames(driveOf(target).data);
      return flip(random.chance(0.5) ? frames.slice(-1) : pickOne(frames, random), random);
    },
  },
  forget: {
    async prepare(target, random) {
      await driveOf(target).disk.snapshot();
      await sleep(random.between(500, 6000));
    },
    async apply(target) {
      await driveOf(target).disk.rollBack();
      return 'without the last seconds of its disk';
    },
  },
};

/** @satisfies {Record<string, (target: Target) => Promise<Injected>>} */
export const hostInjectors = {
  'power-cut': (target) => cutPower(target, damages.none),
  'flip-journal': (target) => cutPower(target, damages.journal),
  'flip-segment': (target) => cutPower(target, damages.segment),
  'flip-metadata': (target) => cutPower(target, damages.metadata),
  forget: (target) => cutPower(target, damages.forget),
  'power-cut-all': (target) => cutAllPower(target, damages.none),
  'power-cut-all+flip-journal': (target) => cutAllPower(target, damages.journal),
  'power-cut-all+flip-segment': (target) => cutAllPower(target, damages.segment),
  'power-cut-all+flip-metadata': (target) => cutAllPower(target, damages.metadata),
  'power-cut-all+forget': (target) => cutAllPower(target, damages.forget),
  async hang(target) {
    const { disk, data } = driveOf(target);
    const check = await watchOtherDrives(target, target.victim, data);
    await disk.hang();
    return { check, heal: () => disk.release() };
  },
  async slow(target) {
    const [{ disk }, random] = [driveOf(target), new Random(target.choice)];
    const [stallMs, workMs] = [random.pick([200, 1000, 2000, 4000]), random.pick([100, 500, 2000])];
    disk.stallRepeatedly(stallMs, workMs);
    return { detail: `stalls for ${stallMs} ms of every ${stallMs + workMs}`, check: target.service, heal: () => disk.release() };
  },
  async full(target) {
    const { disk, data } = driveOf(target);
    const check = await watchOtherDrives(target, target.victim, data);
    return { ...fill(target, [disk]), check };
  },
  async 'full-all'(target) {
    const disks = target.nodes.ids.flatMap((nodeId) => target.nodes.disksOf(nodeId));
    return { ...fill(target, disks), check: target.drainage };
  },
  'clock-ahead': (target) => setClock(target, 1, []),
  'clock-behind': (target) => setClock(target, -1, []),
  'start-ahead': (target) => setClock(target, 1, target.choice & 0x100 ? target.nodes.ids : [target.victim]),
  'start-behind': (target) => setClock(target, -1, target.choice & 0x100 ? target.nodes.ids : [target.victim]),
};

/**
 * A host without power sends no TCP resets, so its packets are dropped meanwhile.
 * @param {Target} target
 * @param {Damage} damage
 */
async function cutPower(target, damage) {
  const { nodes, network, victim, others, choice, service } = target;
  const random = new Random(choice);
  await damage.prepare?.(target, random);
  const unblock = await network.block(between([victim], [...others, clientHost], 'drop'));
  await nodes.end(victim, 'SIGKILL');
  await Promise.all(nodes.disksOf(victim).map((disk) => disk.cutPower()));
  const detail = await damage.apply(target, random);
  const heal = async () => {
    await unblock();
    await restart(target, damage);
  };
  return { detail, check: service, heal };
}

/**
 * The nodes return one by one within the time for which the fault is held, the victim first or last, or all at once.
 * @param {Target} target @param {Damage} damage
 */
async function cutAllPower(target, damage) {
  const { nodes, victim, others, choice, holdMs, volatile } = target;
  const random = new Random(choice);
  await damage.prepare?.(target, random);
  await nodes.endAll('SIGKILL');
  await Promise.all([
    ...nodes.disksOf(victim).map((disk) => disk.cutPower()),
    ...others.flatMap((nodeId) =>
      nodes.disksOf(nodeId).map((_, drive) => cutPowerAfterWriteBack(target, nodes.driveOf(nodeId, drive))),
    ),
  ]);
  volatile.onPowerCutOfAll();
  const detail = await damage.apply(target, random);
  const order = random.pick(['first', 'first', 'last', 'with them']);
  const gapMs = order === 'with them' ? 0 : holdMs / others.length;
  const starts = (order === 'last' ? [...others, victim] : [victim, ...others]).map(async (nodeId, index) => {
    await sleep(index * gapMs);
    return nodeId === victim ? restart(target, damage) : nodes.start(nodeId);
  });
  return { detail: `and all others; it returns ${order}, ${detail}`, heal: () => Promise.all(starts) };
}

/**
 * Cuts the power as if the kernel had just written back the `buffered` topic of the load. Its records must then survive, so
 * the history needs no excuses, and its idempotent producers no restart. volatile.mjs covers a `buffered` topic without this
 * luck. Copying the files, unlike syncing them, makes nothing else durable.
 * @param {Target} target @param {ReturnType<typeof driveOf>} drive
 */
async function cutPowerAfterWriteBack({ bufferedTopicId }, { disk, data }) {
  const topics = join(data, 'topics');
  const saved = mkdtempSync(join(dirname(disk.path), 'written-back-'));
  const names = readdirSync(topics).filter((name) => name.startsWith(bufferedTopicId));
  for (const name of names) await run('cp', ['-a', join(topics, name), saved]);
  await disk.cutPower();
  for (const name of names) {
    rmSync(join(topics, name), { recursive: true, force: true });
    await run('cp', ['-a', join(saved, name), topics]);
  }
  await run('sync', ['--file-system', topics]);
  rmSync(saved, { recursive: true });
}

/**
 * Starts the victim, and does what docs/operating/repair.md tells an operator. A node with several drives refuses only the
 * damaged one.
 * @param {Target} target @param {Damage} damage
 */
async function restart(target, damage) {
  const { nodes, victim, print, waitFor, scrub } = target;
  const startsWith = async (/** @type {readonly string[]} */ ...options) => {
    let isRefused = false;
    nodes.start(victim, { options, onDamage: () => (isRefused = true) });
    await waitFor(() => (isRefused || nodes.isReady(victim) ? undefined : `node ${victim} is not ready`));
    if (isRefused) return false;
    if (!nodes.isReady(victim) || !(await hasRefusedDrive(nodes, victim))) return true;
    await nodes.end(victim, 'SIGTERM');
    return false;
  };
  if (damage === damages.none) return nodes.start(victim);
  if (!(await startsWith())) {
    print(`  node ${victim} refuses its data, and is given --quarantine-corrupt`);
    if (!(await startsWith('--quarantine-corrupt'))) {
      if (!(await awaitLeadersWithoutVictim(target))) return;
      print(`  node ${victim} still refuses, and is given an empty directory`);
      rmSync(driveOf(target).data, { recursive: true });
      nodes.start(victim);
    }
  }
  if (damage.needsScrub) await scrub();
}

/**
 * A partition waits five minutes for the victim if only one other replica was in sync at the power cut. This ends that wait as
 * an operator would, which must lose nothing. It never forces a partition whose running replicas lack records.
 * @param {Target} target
 */
async function awaitLeadersWithoutVictim({ nodes, victim, others: [askedId = 0], print, waitFor }) {
  const findOffline = async () => {
    const offline = (await admin.partitionStatesAt(addressOf(askedId, 'kafka'))).find(({ leader }) => leader < 0);
    return offline && `node ${victim} cannot be emptied while ${offline.name} is offline`;
  };
  if ((await until(electionSecondsMax, findOffline)) === undefined) return true;
  const operator = adminAt(nodes.access.gatewayOf(askedId));
  return waitFor(async () => {
    const partitions = (await operator.describeCluster()).unhealthy
      .filter(({ reason }) => reason?.endsWith(`more for node ${victim}`))
      .map(({ topic, partition }) => ({ topic, partition }));
    if (partitions.length > 0) {
      await operator.electLeaders({ type: 'unclean', partitions });
      print(`  ${partitions.length} partitions are told not to wait for node ${victim}`);
    }
    return findOffline();
  });
}

/**
 * Leaves either nothing, or enough for the node to notice before a write fails.
 * @param {Target} target
 * @param {readonly Disk[]} disks
 */
function fill({ choice }, disks) {
  const leftKiB = choice & 0x100 ? 8192 : 0;
  for (const disk of disks) disk.fill(leftKiB);
  const heal = () => {
    for (const disk of disks) disk.empty();
  };
  return { detail: `${disks.length > 1 ? 'and all others, ' : ''}with ${leftKiB} KiB left`, heal };
}

/**
 * @param {Target} target @param {1 | -1} direction
 * @param {readonly number[]} restarted These nodes are killed first. The victim returns before the others.
 */
async function setClock({ nodes, victim, choice, service }, direction, restarted) {
  // Longer than the retention of records, offsets and transactional IDs. No two faults agree on a wrong time.
  const days = new Random(choice).between(8, 500);
  await Promise.all(restarted.map((nodeId) => nodes.end(nodeId, 'SIGKILL')));
  nodes.clockOf(victim).set(direction * days * dayMs);
  if (restarted.length > 0) nodes.start(victim);
  if (restarted.length > 1) await sleep(2000);
  for (const nodeId of restarted) if (nodeId !== victim) nodes.start(nodeId);
  // A restarted node leads nothing, and it is the leader that decides what expires.
  const address = addressOf(victim, 'kafka');
  const elections = setInterval(() => admin.electPreferredLeaders(address).catch(() => undefined), 2000);
  const heal = () => {
    clearInterval(elections);
    nodes.clockOf(victim).set(0);
  };
  return { detail: `by ${days} days${restarted.length > 1 ? ', after a kill of all nodes' : ''}`, check: service, heal };
}

/** @param {readonly Extent[]} extents At most one. @param {Random} random */
function flip([extent], random) {
  if (extent === undefined) return 'with nothing to damage';
  const at = random.between(0, extent.size - 1);
  flipBit(extent, at);
  return `with a flipped bit at ${extent.position} + ${at} of ${extent.file.split('/data/').at(-1)}`;
}

/** Returns one of the items, or none if there is none. @template T @param {readonly T[]} items @param {Random} random */
function pickOne(items, random) {
  const index = random.between(0, items.length - 1);
  return items.slice(index, index + 1);
}

/** @param {string} file */
function hasBatches(file) {
  return segmentBatches(file).length > 0;
}

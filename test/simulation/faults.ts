// What each kind of fault does. docs/internals/simulator.md lists them.

import { rmSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Admin } from '@millrace/client/admin';
import { Random } from '../fault/crash/kill/random.mjs';
import { type Extent, flipBit, journalWrites, metadataFrames, segmentBatches, segmentFiles } from '../support/bit-rot.mjs';
import { bucket, requestFates } from './bucket.js';
import type { Clients } from './clients.js';
import { type SimulatedNode, uncleanRecoveryMs } from './nodes.js';
import { type Fault, type FaultKind, oneOf, type Plan } from './plan.mjs';
import type { Report } from './report.js';
import { onDisk } from './runtime/files.js';
import type { DiskFault } from './runtime/kernel.js';
import { type LinkFault, network } from './runtime/network.js';
import { type Host, scheduler } from './runtime/scheduler.js';

export interface Scene {
  readonly plan: Plan;
  readonly nodes: readonly SimulatedNode[];
  readonly remote: SimulatedNode;
  readonly clients: Clients;
  readonly admin: Admin;
  readonly report: Report;
  /** Requests that undo a change. The next recovery repeats each until it succeeds. */
  readonly pendingRequests: (() => Promise<unknown>)[];
  /** Waits until an obstacle is gone, and reports a violation if it stays. */
  waitFor(findObstacle: () => Promise<string | undefined> | string | undefined, violation?: string): Promise<void>;
  awaitRecovery(): Promise<void>;
}

interface Target extends Scene {
  readonly victim: SimulatedNode;
  readonly others: readonly SimulatedNode[];
  /** One of the victim's data directories. */
  readonly drive: string;
  readonly random: Random;
  readonly forMs: number;
  /** Whether the fault stays until all clients have been served. */
  readonly isLasting: boolean;
  /** Adds a detail to the timeline. */
  say(text: string): void;
}

type Heal = () => unknown;
/** Starts a fault, and returns the function that ends it. */
type Injector = (target: Target) => Heal | undefined | Promise<Heal | undefined>;

const dayMs = 86_400_000;
/** The largest segment that passes a link with a wrong MTU. */
const smallSegmentSize = 1400;

const all =
  (heals: readonly Heal[]): Heal =>
  () =>
    Promise.all(heals.map((heal) => heal()));

/** Ends the faults in random order, spread over up to `spreadMs`. */
const staggered = (heals: readonly Heal[], spreadMs: number, random: Random) =>
  all(heals.map((heal) => () => sleep(spreadMs * random.next()).then(heal)));

// The network.

function impair(
  from: readonly Host[],
  to: readonly Host[],
  effect: LinkFault['effect'],
  isOneWay = false,
  only: Pick<LinkFault, 'aboveSize' | 'dialler'> = {},
): Heal {
  const goes = (sender: Host, receiver: Host) => from.includes(sender) && to.includes(receiver);
  const fault = { ...only, effect, matches: (a: Host, b: Host) => goes(a, b) || (!isOneWay && goes(b, a)) };
  network.faults.add(fault);
  return () => network.faults.delete(fault);
}

const hostsOf = (nodes: readonly SimulatedNode[]) => nodes.map(({ host }) => host);

function someOf<T>(items: readonly T[], count: number, random: Random): T[] {
  const left = [...items];
  return items.slice(0, count).flatMap(() => left.splice(random.between(0, left.length - 1), 1));
}

// Disks. Faults of one kind may overlap on a disk, and the last one to end heals it.

class Overlaps<T> {
  readonly #active = new WeakMap<SimulatedNode, readonly { readonly value: T }[]>();
  readonly apply: (node: SimulatedNode, values: readonly T[]) => void;

  /** `apply` receives the values of a node's active faults whenever they change. */
  constructor(apply: (node: SimulatedNode, values: readonly T[]) => void) {
    this.apply = apply;
  }

  add(node: SimulatedNode, value: T): Heal {
    const entry = { value };
    const set = (entries: readonly { readonly value: T }[]) => {
      this.#active.set(node, entries);
      this.apply(
        node,
        entries.map((each) => each.value),
      );
    };
    set([...(this.#active.get(node) ?? []), entry]);
    return () => set(this.#active.get(node)?.filter((other) => other !== entry) ?? []);
  }
}

const hangs = new Overlaps<string>(({ disk, host, process }, [first, ...more]) => {
  host.hungPrefix = more.some((prefix) => prefix !== first) ? '/' : first;
  disk.hang(host.hungPrefix);
  // The scheduler learns of released operations with the node's next event.
  process?.after(0, () => undefined);
});

const capacities = new Overlaps<number>(({ disk, host }, sizes) => {
  host.capacity = sizes.length === 0 ? undefined : Math.min(...sizes);
  disk.setCapacity(host.capacity);
});

const diskFaults = new Overlaps<readonly DiskFault[]>(({ disk }, faults) => disk.setFaults(faults.flat()));

/** Lets the node exit during a fault. A stop that began meanwhile may fail up to 30 s later. */
function excusingExit(node: SimulatedNode, heal: Heal): Heal {
  node.diskFaultsCount += 1;
  return () => {
    const { process } = node;
    const endExcuse = () => (process !== undefined && node.process === process && !node.isReady ? 31_000 : 0);
    scheduler.main.after(endExcuse(), () => {
      node.diskFaultsCount -= 1;
    });
    return heal();
  };
}

/** Leaves either nothing, or enough for the node to notice before a write fails. */
function fill({ random, say }: Target, nodes: readonly SimulatedNode[]): Heal {
  const leftSize = random.pick([0, 8 << 20]);
  say(`with ${leftSize >> 10} KiB left`);
  return all(nodes.map((node) => excusingExit(node, capacities.add(node, node.disk.usedSize() + leftSize))));
}

/** Half of the time, the cut comes while the disks hold back one folder's writes, so that it hits writes that are partly done. */
async function cutPower({ drive, clients, random, forMs, say }: Target, nodes: readonly SimulatedNode[]): Promise<Heal> {
  const endWithCut: Heal[] = [];
  if (random.chance(0.5)) {
    const folder = `${drive}/${random.pick(['topics', 'topics', 'topics', 'journal', 'metadata'])}`;
    say(`the last writes to ${folder} do not complete`);
    endWithCut.push(clients.streamLargeRecords());
    await sleep(random.between(250, 400));
    endWithCut.push(...nodes.map((node) => hangs.add(node, folder)));
    await sleep(random.between(60, 100));
  }
  const restores = nodes.map((node) => node.cutPower());
  for (const end of endWithCut) end();
  return staggered(restores, random.pick([0, forMs]), random);
}

// Damage. Each begins soon after the cluster was healthy, and ends once the node has been repaired.

/** Cuts the power of the victim or of all nodes, damages the victim's disk, and later does what the runbook tells an operator. */
function damage(target: Target, apply: () => void, { needsScrub = false, drives = [target.drive] } = {}): Heal {
  const { victim, others, random, forMs, say } = target;
  const cutsAll = random.chance(0.6);
  const restore = victim.cutPower();
  const restoreOthers = cutsAll ? others.map((node) => node.cutPower()) : [];
  if (cutsAll) say('all nodes lose power');
  onDisk(victim.disk, apply);
  return async () => {
    await staggered([() => repair(target, drives, restore), ...restoreOthers], random.pick([0, forMs]), random)();
    if (needsScrub) await scrub(target);
  };
}

/** Follows "A node that does not start" in docs/operating/repair.md. A node with several drives refuses only the damaged one. */
async function repair({ victim, admin, say, waitFor }: Target, drives: readonly string[], restore: Heal): Promise<void> {
  let release = restore;
  const startsWith = async (options: SimulatedNode['nextOptions']) => {
    let isRefused = false;
    victim.nextOptions = options;
    victim.onDamage = () => {
      [isRefused, release] = [true, victim.kill()];
    };
    release();
    await waitFor(() => (isRefused || victim.isReady || victim.hasRefusedDrive ? undefined : `node ${victim.id} is not ready`));
    if (!isRefused && victim.hasRefusedDrive) victim.onDamage();
    victim.onDamage = undefined;
    return !isRefused;
  };
  if (await startsWith({})) return;
  say(`node ${victim.id} refuses its data, and is given --quarantine-corrupt`);
  if (await startsWith({ 'quarantine-corrupt': 'true' })) return;
  await waitFor(async () => {
    const { counts, controllerId } = await admin.describeCluster();
    return counts.offline === 0 && ![0, victim.id].includes(controllerId)
      ? undefined
      : `${counts.offline} partitions are offline`;
  });
  say(`node ${victim.id} still refuses, and is given an empty directory`);
  onDisk(victim.disk, () => drives.forEach((path) => void rmSync(path, { recursive: true, force: true })));
  release();
}

async function scrub({ admin, waitFor, awaitRecovery }: Target): Promise<void> {
  await awaitRecovery();
  await waitFor(() => admin.startScrub().then(() => undefined));
  await waitFor(async () => {
    const { nodes } = await admin.describeScrub();
    const busy = nodes.find(({ status }) => status?.damagedCount !== 0 || status.progress?.isRequested === true);
    return busy && `the scrub reports ${JSON.stringify(busy)}`;
  });
}

/** Half of the time it hits the last extent, where the damage looks like a torn write. */
function flipOne({ random, say }: Target, extents: readonly Extent[]): void {
  const extent = random.chance(0.5) ? extents.at(-1) : oneOf(random, extents);
  if (extent === undefined) return;
  const at = random.between(0, extent.size - 1);
  flipBit(extent, at);
  say(`a bit flips at ${extent.position} + ${at} of ${extent.file}`);
}

// Administration. A request may fail, because it is made in the middle of other faults.

function request({ say }: Target, description: string, send: () => Promise<unknown>): Promise<undefined> {
  say(description);
  return send().then(
    () => undefined,
    (error) => void say(`failed: ${error}`),
  );
}

/** Makes a request, and has it undone after the fault, unless a new node has replaced the victim by then. */
async function temporarily(target: Target, description: string, change: (isOn: boolean) => Promise<unknown>): Promise<Heal> {
  const { id } = target.victim;
  await request(target, description, () => change(true));
  return () => void target.pendingRequests.push(async () => target.victim.id === id && change(false));
}

const injectors: Readonly<Record<FaultKind, Injector>> = {
  kill: ({ victim }) => victim.kill(),
  'kill-all': ({ nodes, forMs, random }) =>
    staggered(
      nodes.map((node) => node.kill()),
      random.pick([0, forMs]),
      random,
    ),
  restart: ({ victim }) => victim.terminate(),
  pause: ({ victim }) => victim.pause(),
  'kill-client': ({ clients, random }) => void clients.transactions?.crashClient(random.between(0, 1)),

  isolate: ({ victim, others }) => impair([victim.host], [...hostsOf(others), scheduler.main.host], 'drop'),
  'isolate-peers': ({ victim, others }) => impair([victim.host], hostsOf(others), 'drop'),
  split({ victim, others, random, say }) {
    const side = [victim, ...someOf(others, random.between(0, others.length >> 1), random)];
    say(`nodes ${side.map(({ id }) => id)} are on one side`);
    return impair(hostsOf(side), hostsOf(others.filter((node) => !side.includes(node))), 'drop');
  },
  'cut-link'({ victim, others, random, say }) {
    const other = someOf(others, 1, random);
    say(`the link to node ${other[0]?.id} is cut`);
    return impair([victim.host], hostsOf(other), 'drop');
  },
  'one-way'({ victim, others, random, say }) {
    const isMute = random.chance(0.5);
    say(`its ${isMute ? 'outgoing' : 'incoming'} packets are lost`);
    return isMute ? impair([victim.host], hostsOf(others), 'drop', true) : impair(hostsOf(others), [victim.host], 'drop', true);
  },
  'drop-large'({ victim, others, random, say }) {
    const peers = random.chance(0.6) ? others : someOf(others, 1, random);
    const direction = random.pick(['to', 'from', 'to and from']);
    say(`segments above ${smallSegmentSize} bytes ${direction} nodes ${peers.map(({ id }) => id)} are lost`);
    const [from, to] = direction === 'from' ? [peers, [victim]] : [[victim], peers];
    return impair(hostsOf(from), hostsOf(to), 'drop', direction !== 'to and from', { aboveSize: smallSegmentSize });
  },
  'cut-dialled'({ victim, others, random, say }) {
    const [from, to] = someOf([victim, ...someOf(others, 1, random)], 2, random);
    if (from === undefined || to === undefined) return undefined;
    const effect = random.pick<'drop' | 'reject'>(['drop', 'reject']);
    say(`the connections that node ${from.id} dials to node ${to.id} fail (${effect})`);
    return impair([from.host], [to.host], effect, false, { dialler: from.host });
  },
  refuse: ({ victim, others }) => impair([victim.host], hostsOf(others), 'reject'),
  delay({ plan, victim, others, random, isLasting, say }) {
    // A classic transaction sends up to 19 requests in a row. With 400 ms in each direction, it exceeds its timeout of 8 s.
    const longestMs = isLasting ? 100 : 400;
    // A connection carries one send buffer for each round trip, which must be enough for the load.
    const delayMs = Math.min(random.pick([20, 100, longestMs]), plan.network.sendBufferSize / 256);
    say(`by up to ${delayMs} ms`);
    return impair([victim.host], [...hostsOf(others), scheduler.main.host], delayMs);
  },
  reset: ({ victim: { process } }) => process && void network.resetConnections(process),

  async 'late-bytes'({ nodes, victim, others, clients, random, forMs, say }) {
    // At a random moment, no EndTxn or admin request is likely to be on its way, so wait for one.
    await Promise.race([clients.untilRiskyRequest(), sleep(2000)]);
    const isOfClients = others.length === 0 || random.chance(0.75);
    const abandonedMs = forMs + random.between(0, random.pick([2000, 10_000, 120_000]));
    const receivers = isOfClients ? (random.chance(0.5) ? nodes : [victim]) : others;
    say(
      `what ${isOfClients ? 'the clients send' : 'it sends'} to nodes ${receivers.map(({ id }) => id)} on open connections waits`,
    );
    say(`for ${forMs} ms, or for ${abandonedMs} ms if the sender gives up`);
    for (const { host } of receivers)
      network.holdConnections(isOfClients ? scheduler.main.host : victim.host, host, forMs, abandonedMs);
    return () => undefined;
  },

  /** What the victim sends to the clients on open connections waits, while the cluster goes on acknowledging writes. */
  'late-responses'({ victim, forMs }) {
    network.holdConnections(victim.host, scheduler.main.host, forMs, forMs);
    return () => undefined;
  },

  'bucket-outage'({ nodes, victim, random, say }) {
    const [cutOff, effect] = [random.chance(0.5) ? nodes : [victim], random.pick<'drop' | 'reject'>(['drop', 'reject'])];
    say(`nodes ${cutOff.map(({ id }) => id)} cannot reach the bucket (${effect})`);
    const [heal, startMs] = [impair(hostsOf(cutOff), [bucket.host], effect), scheduler.nowMs];
    return () => {
      // The interval between retransmissions doubles, so a request can arrive as long after the outage as that has lasted.
      if (effect === 'drop') bucket.settledMs = Math.max(bucket.settledMs, 2 * scheduler.nowMs - startMs);
      heal();
    };
  },
  'bucket-errors'({ random, say }) {
    const methods = random.pick([['GET', 'PUT', 'DELETE'], ['PUT', 'DELETE'], ['PUT']]);
    const path = random.chance(0.6) ? '/' : random.pick(['/tiered/', '/holds/', '/manifests/', '/heartbeats/', '/data/']);
    const fault = {
      path,
      fate: random.pick([...requestFates, 'late' as const]),
      methods,
      probability: random.pick([0.1, 0.5, 1]),
    };
    say(`each ${methods} below ${path} has the fate "${fault.fate}" with probability ${fault.probability}`);
    bucket.faults.add(fault);
    return () => bucket.faults.delete(fault);
  },

  'power-cut': (target) => cutPower(target, [target.victim]),
  outage({ nodes, random, say }) {
    const late = someOf(nodes, random.between(1, (nodes.length - 1) >> 1), random);
    say(`nodes ${late.map(({ id }) => id)} return late`);
    const heals = nodes.map((node) => {
      const restore = node.cutPower();
      return () => sleep(late.includes(node) ? uncleanRecoveryMs + 8000 : 0).then(restore);
    });
    return all(heals);
  },
  'power-cut-all': (target) => cutPower(target, target.nodes),
  hang: ({ victim, drive }) => excusingExit(victim, hangs.add(victim, drive)),
  slow({ victim, drive, random, say }) {
    const [stallMs, workMs] = [random.pick([200, 1000, 2000, 4000]), random.pick([100, 500, 2000])];
    say(`${drive} stalls for ${stallMs} ms of every ${stallMs + workMs}`);
    let [isSlow, release]: [boolean, Heal] = [true, () => undefined];
    void (async () => {
      for (; isSlow; await sleep(workMs)) {
        release = hangs.add(victim, drive);
        await sleep(stallMs).then(release);
      }
    })();
    return excusingExit(victim, () => {
      isSlow = false;
      release();
    });
  },
  full: (target) => fill(target, [target.victim]),
  'full-all': (target) => fill(target, target.nodes),
  'io-errors'({ victim, drive: path, random, say }) {
    const probability = random.pick([0.02, 0.2, 1]);
    const [operation, fault] = random.pick<readonly [DiskFault['operation'], DiskFault['fault']]>([
      ['write', 'error'],
      ['write', 'torn'],
      ['write', 'short'],
      [random.pick(['read', 'open', 'allocate', 'truncate', 'rename', 'unlink']), 'error'],
      ['sync', 'error'],
      ['sync', 'sync-drops-dirty'],
    ]);
    say(`each ${operation} on ${path} fails (${fault}) with probability ${probability}`);
    const heal = diskFaults.add(victim, [{ operation, path, probability, fault }]);
    // A shard stays offline after an error, so the machine is rebooted.
    return excusingExit(victim, () => {
      heal();
      return sleep(100).then(victim.cutPower());
    });
  },
  clock({ victim: { host }, random, say }) {
    // Longer than the retention of records, offsets and transactional IDs.
    const days = random.pick([-1, 1]) * random.between(8, 500);
    say(`by ${days} days`);
    host.clockSkewMs = days * dayMs;
    return () => {
      host.clockSkewMs = 0;
    };
  },
  /** All nodes crash. Too few return to outvote the victim's clock, until that is corrected. */
  'start-ahead'({ nodes, victim, others, random, say }) {
    const late = someOf(others, (nodes.length - 1) >> 1, random);
    say(`its clock is 8 hours ahead, and nodes ${late.map(({ id }) => id)} return late`);
    const restores = new Map(nodes.map((node) => [node, node.kill()]));
    victim.host.clockSkewMs = 8 * 3_600_000;
    for (const node of nodes) if (!late.includes(node)) restores.get(node)?.();
    return async () => {
      await sleep(late.length === 0 ? 0 : uncleanRecoveryMs);
      victim.host.clockSkewMs = 0;
      for (const node of late) restores.get(node)?.();
      // A running node follows a jump of its clock only after a minute.
      if (late.length === 0) victim.kill()();
    };
  },

  elect: (target) =>
    target.random.chance(0.3)
      ? request(target, 'a rebalance starts', () => target.admin.startRebalance())
      : request(target, 'the preferred leaders are elected', () => target.admin.electLeaders({})),
  reassign(target) {
    const { clients, nodes, random, admin } = target;
    const internal = { topic: random.pick(['__consumer_offsets', '__transaction_state', 'table', 'keyed']), partition: 0 };
    const replicas = someOf(nodes, 3, random).map(({ id }) => id);
    const partition = oneOf(random, [...clients.partitions, internal]);
    return request(target, `${partition.topic}-${partition.partition} moves to nodes ${replicas}`, () =>
      admin.startReassignments({ partitions: [{ ...partition, replicas }] }),
    );
  },
  voters(target) {
    const { nodes, random, admin } = target;
    const nodeIds = someOf(nodes, nodes.length >= 5 ? random.pick([3, 5]) : 3, random).map(({ id }) => id);
    return request(target, `nodes ${nodeIds} become the voters`, () => admin.chooseVoters({ nodeIds }));
  },
  drain(target) {
    const [{ admin }, node] = [target, target.victim.id];
    const removes = target.random.chance(0.6);
    const leave = () => admin.drainNode({ node }).then(() => (removes ? admin.removeNode({ node }) : undefined));
    return temporarily(target, `the node is ${removes ? 'removed' : 'drained'}`, (isOn) =>
      isOn ? leave() : admin.undoDrain({ node }),
    );
  },
  'move-shard'(target) {
    const { clients, victim, random, admin } = target;
    const move = { ...oneOf(random, clients.partitions), nodeId: victim.id, shard: random.between(0, 1) };
    return request(target, `${move.topic}-${move.partition} moves to shard ${move.shard}`, () =>
      admin.moveToShards({ moves: [move] }),
    );
  },
  'drain-drive'(target) {
    const { victim, drive: path, admin } = target;
    if (victim.directories.length === 1) return undefined;
    return temporarily(target, `${path} is drained`, (isDraining) => admin.drainDrive({ nodeId: victim.id, path, isDraining }));
  },
  'delete-records'({ clients }) {
    let isDeleting = true;
    void (async () => {
      for (; isDeleting; await sleep(400)) await clients.deleteConsumedRecords();
    })();
    return () => {
      isDeleting = false;
    };
  },
  async churn(target) {
    const [{ admin, random }, topic] = [target, 'churn'];
    await request(target, 'a topic is created', () => admin.createTopic(topic, { partitions: random.between(1, 4) }));
    await request(target, 'the topic grows', () => admin.alterTopic({ topic, partitions: 5 }));
    const change = { topic, replicationFactor: random.between(1, 4), throttle: random.pick([undefined, 1000]) };
    await request(target, `the topic gets ${change.replicationFactor} replicas`, () => admin.changeReplicationFactor(change));
    const deleteIfPresent = async () => (await admin.listTopics()).some(({ name }) => name === topic) && admin.deleteTopic(topic);
    // The topic may have one replica, so it must be gone before a later fault destroys a disk.
    const retryLater = () => target.pendingRequests.push(deleteIfPresent);
    return () => request(target, 'the topic is deleted', () => admin.deleteTopic(topic).catch(retryLater));
  },

  wipe(target) {
    const { victim, drive, random, say } = target;
    const wiped = random.chance(0.5) ? [drive] : victim.directories;
    say(`${wiped} is emptied`);
    const wipe = () => wiped.forEach((path) => void rmSync(path, { recursive: true }));
    // A power cut can partly undo this, on any of the drives.
    return damage(target, wipe, { drives: [...wiped] });
  },
  'flip-journal': (target) =>
    damage(target, () => {
      const journals = journalWrites(target.drive);
      for (const writes of target.random.chance(0.5) ? journals : someOf(journals, 1, target.random))
        flipOne(target, writes.slice(-50));
    }),
  'flip-segment'(target) {
    const batches = () =>
      oneOf(
        target.random,
        segmentFiles(target.drive)
          .map(segmentBatches)
          .filter(({ length }) => length > 0),
      );
    return damage(target, () => flipOne(target, batches() ?? []), { needsScrub: true });
  },
  'flip-metadata': (target) => damage(target, () => flipOne(target, metadataFrames(target.drive))),
  async forget(target) {
    const { disk } = target.victim;
    disk.takeSnapshot();
    await sleep(target.random.between(50, 6000));
    target.say('the disk returns to its state at the start of this fault');
    return damage(target, () => {
      disk.rollBack();
      disk.cutPower(target.random.between(0, 2 ** 31));
    });
  },
  async 'lying-sync'(target) {
    const heal = diskFaults.add(target.victim, [{ operation: 'sync', path: target.drive, probability: 1, fault: 'sync-lies' }]);
    await sleep(target.random.between(50, 3000));
    heal();
    target.say(`no sync of ${target.drive} has had an effect since the start of this fault`);
    return damage(target, () => undefined, { needsScrub: true });
  },
};

export function victimOf({ victim }: Fault, { nodes, remote }: Scene): SimulatedNode {
  if (victim === remote.id) return remote;
  const controller = nodes.reduce((latest, node) => (node.controllerSinceMs > latest.controllerSinceMs ? node : latest));
  return (victim === 'controller' ? undefined : nodes[victim - 1]) ?? controller;
}

/** Starts and ends each fault at its own times. */
export async function injectBriefly(faults: readonly Fault[], scene: Scene): Promise<void> {
  await Promise.all(
    faults.map(async (fault) => {
      const heal = await inject(fault, scene);
      await sleep(fault.forMs);
      await heal();
    }),
  );
}

/** Starts a fault at its time. Resolves with the function that ends it. */
export async function inject(fault: Fault, scene: Scene, { isLasting = false } = {}): Promise<() => Promise<void>> {
  const { kind, atMs, forMs, choice } = fault;
  await sleep(atMs);
  const { nodes, report } = scene;
  const random = new Random(choice);
  const victim = victimOf(fault, scene);
  const name = kind.endsWith('-all') || kind === 'outage' ? kind : `${kind} of node ${victim.id}`;
  const say = (text: string) => report.note('FAULT', `${name}: ${text}`);
  const others = nodes.filter((node) => node !== victim);
  say('starts');
  const drive = oneOf(random, victim.directories);
  const heal = await injectors[kind]({ ...scene, victim, others, drive, random, forMs, isLasting, say });
  return async () => {
    if (heal !== undefined) say('ends');
    await heal?.();
  };
}

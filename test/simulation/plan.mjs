// Turns a seed into the plan of one run: a cluster, its load and a schedule of faults. Each seed enables only some kinds of fault
// and draws its own settings ("swarm testing"), because a run with every kind rarely stays long in any one unusual state.
import { Random } from '../fault/crash/kill/random.mjs';

/** The faults that lose no synced byte. Any number of them may overlap. */
const mixedKinds = /** @type {const} */ ([
  ...['kill', 'kill-all', 'restart', 'pause', 'kill-client'],
  ...['isolate', 'isolate-peers', 'split', 'cut-link', 'one-way', 'drop-large', 'cut-dialled', 'refuse', 'delay', 'reset'],
  ...['power-cut', 'power-cut-all', 'outage', 'hang', 'slow', 'full', 'full-all', 'io-errors', 'clock'],
  ...['elect', 'reassign', 'voters', 'drain', 'move-shard', 'drain-drive', 'delete-records', 'churn'],
]);
/** The faults that destroy data on one node. */
const damageKinds = /** @type {const} */ (['wipe', 'flip-journal', 'flip-segment', 'flip-metadata', 'forget', 'lying-sync']);
const bucketKinds = /** @type {const} */ (['bucket-outage', 'bucket-errors', 'bucket-errors']);
/** The faults in spite of which every client must be served. @type {readonly FaultKind[]} */
const lastingKinds = [
  'kill',
  'pause',
  'isolate',
  'isolate-peers',
  'cut-link',
  'one-way',
  'refuse',
  'delay',
  'power-cut',
  'hang',
  'slow',
  'full',
  'io-errors',
  'clock',
  'full-all',
];
/** The faults that stay outside a core. Those that are listed twice are twice as likely. @type {readonly FaultKind[]} */
const linkKinds = [
  'isolate',
  'isolate-peers',
  'one-way',
  'refuse',
  'cut-dialled',
  'cut-link',
  'cut-link',
  'drop-large',
  'drop-large',
];
/** These faults could move replicas or votes out of a core. @type {readonly FaultKind[]} */
const placementKinds = ['elect', 'reassign', 'voters', 'drain'];
const workloadNames = /** @type {const} */ (['queue', 'requests', 'acks-1', 'unclean']);
/** @type {readonly FaultKind[]} */
const powerCutKinds = ['power-cut', 'power-cut-all', 'outage', 'io-errors', ...damageKinds];
/**
 * The faults that never accompany damage. The repair needs a working disk, and the intact replicas must return before the
 * election stops waiting for them.
 * @type {readonly FaultKind[]}
 */
const kindsWithoutDamage = ['hang', 'slow', 'full', 'full-all', 'io-errors', 'outage'];
/**
 * These faults need three nodes, so that a healthy majority remains. With fewer, a failed disk rightly fails its producers. @type
 * {readonly FaultKind[]}
 */
const kindsForThreeNodes = ['io-errors', 'outage', 'clock', 'voters', 'drain', ...damageKinds];

/** @typedef {typeof mixedKinds[number] | typeof damageKinds[number] | typeof bucketKinds[number] | 'late-bytes' | 'late-responses' | 'start-ahead'} FaultKind */

/**
 * @typedef {object} Fault
 * @property {FaultKind} kind
 * @property {number | 'controller'} victim A node ID, or whichever node is the controller when the fault starts.
 * @property {number} atMs The start, counted from the start of its episode.
 * @property {number} forMs
 * @property {number} choice Seeds the fault's own decisions.
 */

/**
 * @typedef {object} Episode
 * @property {readonly Fault[]} faults These start, run and heal independently of each other.
 * @property {Fault} [lasting] This fault heals only after the others have, and all clients have been served in spite of it.
 * @property {readonly Fault[]} [linkFaults] These stay outside a core of nodes until all clients have been served; see
 * liveness.ts.
 * @property {boolean} startsHealthy Whether the episode waits until the cluster has fully recovered from the one before.
 */

/**
 * @typedef {object} Load
 * @property {number} pauseMs
 * @property {number} largeShare
 * @property {number} transactorsCount
 * @property {number} transactionPauseMs
 * @property {boolean} hasSingleNodeReaders Whether each node has a key reader that knows no other address.
 * @property {readonly (typeof workloadNames[number] | 'access' | 'round-trips' | 'tiering' | 'backups' | 'updates' | 'schedule' | 'changes' | 'schemas' | 'mirror-in' | 'mirror-out')[]} workloads
 */

/**
 * @typedef {object} Plan
 * @property {number} seed
 * @property {readonly { shardsCount: number, drivesCount: number }[]} nodes
 * @property {number} votersCount
 * @property {Readonly<Record<string, string | number | boolean>>} settings Options of `millrace start`.
 * @property {{ isolationMsMax: number } | undefined} [security] With this, clients must log in, and ACLs apply.
 * @property {{ latencyMs: number, sendBufferSize: number, isSteady?: boolean }} network Delays vary unless it is steady.
 * @property {{ diskLatencyMs: number, preemptionChance: number }} machines
 * @property {readonly { topic: string, partitions: number, configs: Record<string, string> }[]} topics
 * @property {Load} load
 * @property {readonly Episode[]} episodes
 */

/**
 * A run with every workload would take minutes. So a third of the seeds put the full load on the log, and each of the others
 * adds one service, or security, to a light load.
 * @param {number} seed @returns {Plan}
 */
export function planOf(seed) {
  const random = new Random(Math.imul(seed, 0x85ebca6b));
  const plan = withLateFaults(planCluster(seed), random);
  if (random.chance(1 / 3)) return plan;
  const transactorsCount = Math.min(plan.load.transactorsCount, 1);
  const load = { ...plan.load, pauseMs: 1000, largeShare: 0, transactorsCount, hasSingleNodeReaders: false, workloads: [] };
  const withSubject = random.pick([withJobs, withJobs, withSecurity, withSecurity, withSchemas, withMirrors, withBucket]);
  const { episodes, ...rest } = withSubject({ ...plan, load }, random);
  const startAhead = { ...planFault(random, 'start-ahead', plan.nodes.length), forMs: 8000 };
  const hasWrongClock = plan.nodes.length !== 2 && random.chance(0.3);
  return { ...rest, episodes: hasWrongClock ? [...episodes, { faults: [startAhead], startsHealthy: true }] : episodes };
}

/** @param {Plan} plan @param {Load['workloads']} added @returns {Plan} */
const withWorkloads = (plan, added) => ({ ...plan, load: { ...plan.load, workloads: [...plan.load.workloads, ...added] } });

/** Adds faults to each episode, unless it checks a core. @param {Plan} plan @param {() => Fault[]} draw @returns {Plan} */
function withFaults(plan, draw) {
  const episodes = plan.episodes.map((each) => (each.linkFaults ? each : { ...each, faults: [...each.faults, ...draw()] }));
  return { ...plan, episodes };
}

/** @param {Plan} plan @param {Random} random @returns {Plan} */
function withLateFaults(plan, random) {
  const [hasLateBytes, hasLateResponses] = [random.chance(0.4), random.chance(0.3)];
  /** @param {FaultKind} kind @param {number} msMax */
  const draw = (kind, msMax) => ({ ...planFault(random, kind, plan.nodes.length), forMs: random.between(1000, msMax) });
  return withFaults(plan, () => [
    ...(hasLateBytes ? [draw('late-bytes', 15_000)] : []),
    ...(hasLateResponses ? [draw('late-responses', 6000)] : []),
  ]);
}

/** @param {Plan} plan @param {Random} random @returns {Plan} */
function withJobs(plan, random) {
  return withWorkloads(plan, ['schedule', 'changes', ...(random.chance(0.3) ? /** @type {const} */ (['requests']) : [])]);
}

/** Adds a tiered topic and faults of the bucket, and usually backups too. @param {Plan} plan @param {Random} random @returns {Plan} */
function withBucket(plan, random) {
  const workload = random.chance(0.7) ? 'backups' : 'tiering';
  const planBucketFault = () => ({
    ...planFault(random, oneOf(random, bucketKinds), plan.nodes.length),
    forMs: random.between(1000, random.pick([6000, 25_000])),
  });
  const { episodes } = withFaults(plan, () => Array.from({ length: random.between(0, 2) }, planBucketFault));
  /** @type {Episode} */
  const outage = { faults: [], lasting: { ...planBucketFault(), kind: 'bucket-outage' }, startsHealthy: true };
  return withWorkloads({ ...plan, episodes: random.chance(0.2) ? [...episodes, outage] : episodes }, [workload]);
}

/** @param {Plan} plan @returns {Plan} */
function withSchemas(plan) {
  return withWorkloads(plan, ['schemas']);
}

/** The node with this ID forms a second cluster, at the other end of mirrors. */
export const remoteNodeId = 9;
/** The faults of the remote node. Those of the network hit its links to the cluster. @type {readonly FaultKind[]} */
const remoteKinds = [
  'kill',
  'restart',
  'pause',
  'power-cut',
  'isolate-peers',
  'cut-link',
  'one-way',
  'refuse',
  'reset',
  'late-bytes',
];

/** @param {Plan} plan @param {Random} random @returns {Plan} */
function withMirrors(plan, random) {
  const remoteFault = () => ({ ...planFault(random, oneOf(random, remoteKinds), 1), victim: remoteNodeId });
  const faulty = withFaults(plan, () => Array.from({ length: random.between(0, 2) }, remoteFault));
  return withWorkloads(faulty, [random.chance(0.6) ? 'mirror-in' : 'mirror-out']);
}

/** Many faults outlast the shortest isolation. @param {Plan} plan @param {Random} random @returns {Plan} */
function withSecurity(plan, random) {
  const secured = { ...plan, security: { isolationMsMax: random.pick([5000, 20_000, 300_000]) } };
  return withWorkloads(random.chance(0.2) ? withJobs(secured, random) : secured, ['access']);
}

/** The cluster, its load on the log, and its faults. @param {number} seed @returns {Plan} */
export function planCluster(seed) {
  const random = new Random(Math.imul(seed, 0x9e3779b1));
  const nodesCount = random.pick([1, 2, 3, 3, 3, 3, 3, 3, 4, 5, 5, 6, 7]);
  const drivesCount = random.pick([1, 1, 1, 2]);
  const share = random.pick([0.1, 0.25, 0.5]);
  const possible = [...mixedKinds, ...damageKinds].filter((kind) => nodesCount >= 3 || !kindsForThreeNodes.includes(kind));
  const kinds = [oneOf(random, possible), ...possible.filter(() => random.chance(share))];
  const configs = { 'segment.bytes': String(random.pick([20_000, 200_000, 1 << 20])) };
  const drawn = Array.from({ length: random.between(2, 5) }, () => planEpisode(random, kinds, nodesCount));
  const workloads = workloadNames.filter(() => random.chance(0.25));
  const directed = [
    ...(nodesCount >= 3 && random.chance(1 / 3) ? [planCoreEpisode(random, [], nodesCount)] : []),
    ...(drivesCount > 1 && random.chance(0.6) ? [planDriveMove(random, nodesCount)] : []),
    ...(nodesCount >= 3 && workloads.includes('unclean') && random.chance(0.5) ? [planRollingFailure(random, nodesCount)] : []),
  ];
  // These replace drawn episodes, so that runs get no longer.
  drawn.splice(1, directed.length);
  for (const episode of directed) drawn.splice(random.between(0, drawn.length), 0, episode);
  const episodes = drawn.map(afterDamage);
  const powerCuts = episodes
    .flatMap(({ faults, lasting }) => [...faults, ...(lasting ? [lasting] : [])])
    .filter(({ kind }) => powerCutKinds.includes(kind));
  // A buffered topic may lose its last records when more than one replica loses power, or its only one.
  const survivesCuts = nodesCount >= 3 && powerCuts.length === 1 && powerCuts[0]?.kind === 'power-cut';
  const durability = powerCuts.length === 0 || survivesCuts ? 'buffered' : 'fsync';
  return {
    seed,
    nodes: Array.from({ length: nodesCount }, () => ({ shardsCount: random.pick([1, 2, 2, 3]), drivesCount })),
    votersCount: nodesCount < 3 ? 1 : nodesCount >= 5 && random.chance(0.5) ? 5 : 3,
    settings: {
      journal: random.pick(['2MiB', '4MiB', '24MiB', '24MiB']),
      'checkpoint-interval-ms': random.pick([500, 3000, 10_000]),
      'follower-reads': random.chance(0.75),
      'replica-lag-time-max-ms': random.pick([2000, 5000]),
      'replica-stall-time-max-ms': random.pick([0, 0, 100]),
      'leader-imbalance-check-interval-seconds': random.pick([5, 300]),
      'offsets-topic-num-partitions': random.between(1, 2),
      'transaction-state-log-num-partitions': random.between(1, 2),
      // The smaller size holds only a few rows of the topic that is read by key.
      'latest-values-memory': seed % 3 === 0 ? '1KiB' : '1MiB',
    },
    network: { latencyMs: random.pick([0.1, 0.5, 5]), sendBufferSize: random.pick([16 << 10, 256 << 10]) },
    machines: { diskLatencyMs: random.pick([0.1, 1, 5]), preemptionChance: random.pick([0, 0.001, 0.02]) },
    topics: [
      { topic: 'plain', partitions: random.between(1, nodesCount), configs },
      // Only a synced topic with large segments gets direct appends.
      {
        topic: durability,
        partitions: random.between(1, 2),
        configs: durability === 'buffered' ? { ...configs, durability } : {},
      },
    ],
    load: {
      pauseMs: random.pick([150, 500, 1000]),
      largeShare: random.pick([0, 0.01, 0.05]),
      transactorsCount: random.between(0, 2),
      transactionPauseMs: random.pick([500, 1500]),
      hasSingleNodeReaders: random.chance(0.4),
      workloads: seed % 2 === 1 ? [...workloads, 'updates'] : workloads,
    },
    episodes,
  };
}

/** @param {Random} random @param {FaultKind} kind @param {number} nodesCount @returns {Fault} */
function planFault(random, kind, nodesCount) {
  return {
    kind,
    victim: random.chance(0.25) ? 'controller' : random.between(1, nodesCount),
    atMs: random.between(0, random.pick([20, 1000, 6000])),
    forMs: random.between(1, random.pick([300, 4000, 9000])),
    choice: random.between(0, 2 ** 31),
  };
}

/** @param {Random} random @param {readonly Fault[]} faults @param {number} nodesCount @returns {Episode} */
function planCoreEpisode(random, faults, nodesCount) {
  const linkFaults = Array.from({ length: random.pick([1, 1, 2, 3]) }, () =>
    planFault(random, oneOf(random, linkKinds), nodesCount),
  );
  return { faults: faults.filter(({ kind }) => !placementKinds.includes(kind)), linkFaults, startsHealthy: true };
}

/**
 * A node crashes while it moves replicas between its drives.
 * @param {Random} random
 * @param {number} nodesCount
 * @returns {Episode}
 */
function planDriveMove(random, nodesCount) {
  const move = { ...planFault(random, 'drain-drive', nodesCount), atMs: 400 };
  const crash = planFault(random, random.pick(['kill', 'power-cut']), nodesCount);
  const atMs = move.atMs + random.between(0, random.pick([50, 300, 1500]));
  return { faults: [move, { ...crash, victim: move.victim, atMs }], startsHealthy: true };
}

/**
 * Each node fails just before the previous one returns, so a replica that is behind becomes the only one left.
 * @param {Random} random @param {number} nodesCount @returns {Episode}
 */
function planRollingFailure(random, nodesCount) {
  const [first, stepMs] = [random.between(0, nodesCount - 1), random.between(6000, 10_000)];
  const faults = [0, 1, 2].map((step) => ({
    ...planFault(random, random.pick(['refuse', 'refuse', 'restart', 'kill', 'isolate-peers']), nodesCount),
    victim: 1 + ((first + step) % nodesCount),
    atMs: step * stepMs,
    forMs: stepMs + 50,
  }));
  return { faults, startsHealthy: true };
}

/** @param {Random} random @param {readonly FaultKind[]} kinds @param {number} nodesCount @returns {Episode} */
function planEpisode(random, kinds, nodesCount) {
  /** @param {readonly FaultKind[]} allowed @param {number} count */
  const someOf = (allowed, count) => {
    const enabled = kinds.filter((kind) => allowed.includes(kind));
    const faults =
      enabled.length === 0 ? [] : Array.from({ length: count }, () => planFault(random, oneOf(random, enabled), nodesCount));
    // A majority of the clocks must be right.
    return faults.filter(({ kind }, index) => kind !== 'clock' || faults.findIndex((first) => first.kind === kind) === index);
  };
  const damage = random.chance(0.4) ? someOf(damageKinds, 1) : [];
  const besideDamage = mixedKinds.filter((kind) => !kindsWithoutDamage.includes(kind));
  if (damage.length > 0) return { faults: [...damage, ...someOf(besideDamage, random.between(0, 3))], startsHealthy: true };
  const faults = someOf(mixedKinds, random.between(1, random.pick([2, 6])));
  if (nodesCount >= 3 && random.chance(0.1)) return planCoreEpisode(random, faults, nodesCount);
  const [lasting] = nodesCount >= 3 && random.chance(0.35) ? someOf(lastingKinds, 1) : [];
  if (lasting === undefined) return { faults, startsHealthy: random.chance(0.3) };
  return { faults: faults.filter(({ kind }) => kind !== 'clock' || lasting.kind !== 'clock'), lasting, startsHealthy: true };
}

/**
 * A damaged node must be repaired before the next fault.
 * @param {Episode} episode
 * @param {number} index
 * @param {readonly Episode[]} all
 */
function afterDamage(episode, index, all) {
  const isAfterDamage = all[index - 1]?.faults.some(({ kind }) => damageKinds.some((damage) => damage === kind));
  return isAfterDamage ? { ...episode, startsHealthy: true } : episode;
}

/** @template T @param {Random} random @param {readonly T[]} items Must not be empty. */
export function oneOf(random, items) {
  return /** @type {T} */ (items[random.between(0, items.length - 1)]);
}

/**
 * The plans that are one step simpler, the largest steps first. None has a fault that `plan` does not allow at that point.
 * @param {Plan} plan @returns {Generator<Plan>}
 */
export function* simplerPlans(plan) {
  const { episodes, load, nodes, machines } = plan;
  /** @param {readonly Episode[]} changed */
  const withEpisodes = (changed) => ({ ...plan, episodes: changed.map(afterDamage) });
  if (episodes.length > 2) yield withEpisodes(episodes.slice(-1));
  for (const index of episodes.keys()) yield withEpisodes(episodes.toSpliced(index, 1));
  for (const [index, episode] of episodes.entries()) {
    const { lasting, ...brief } = episode;
    if (lasting !== undefined) yield withEpisodes(episodes.with(index, brief));
    const { linkFaults = [] } = episode;
    for (const at of linkFaults.keys())
      yield withEpisodes(episodes.with(index, { ...episode, linkFaults: linkFaults.toSpliced(at, 1) }));
    for (const at of episode.faults.keys())
      yield withEpisodes(episodes.with(index, { ...episode, faults: episode.faults.toSpliced(at, 1) }));
  }
  for (const at of load.workloads.keys()) yield { ...plan, load: { ...load, workloads: load.workloads.toSpliced(at, 1) } };
  if (plan.security && !load.workloads.includes('access')) yield { ...plan, security: undefined };
  if (load.hasSingleNodeReaders) yield { ...plan, load: { ...load, hasSingleNodeReaders: false } };
  if (load.transactorsCount > 0) yield { ...plan, load: { ...load, transactorsCount: 0 } };
  if (machines.preemptionChance > 0) yield { ...plan, machines: { ...machines, preemptionChance: 0 } };
  if (nodes.some(({ drivesCount }) => drivesCount > 1))
    yield { ...plan, nodes: nodes.map((node) => ({ ...node, drivesCount: 1 })) };
  if (nodes.some(({ shardsCount }) => shardsCount > 1))
    yield { ...plan, nodes: nodes.map((node) => ({ ...node, shardsCount: 1 })) };
}

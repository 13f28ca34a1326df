// Turns a seed into a schedule of faults. A fault names a role, and the node that has it is looked up when the fault begins.
import { Random } from '../crash/kill/random.mjs';

/** `--faults` also takes the names of these groups. */
export const faultGroups = /** @type {const} */ ({
  process: ['kill', 'kill-all', 'restart', 'pause', 'wipe', 'elect'],
  network: ['isolate', 'isolate-peers', 'split', 'cut-link', 'one-way', 'drop-large', 'refuse'],
  disk: [
    ...['power-cut', 'flip-journal', 'flip-segment', 'flip-metadata', 'forget'],
    ...['power-cut-all', 'power-cut-all+flip-journal', 'power-cut-all+flip-segment', 'power-cut-all+flip-metadata'],
    ...['power-cut-all+forget', 'hang', 'slow', 'full', 'full-all'],
  ],
  drive: ['drive-fail', 'drive-unmount'],
  clock: ['clock-ahead', 'clock-behind', 'start-ahead', 'start-behind'],
});

export const faultKinds = Object.values(faultGroups).flat();

/** @param {keyof typeof faultGroups} group @param {readonly FaultKind[]} kinds */
export function hasFaultsOf(group, kinds) {
  return faultGroups[group].some((kind) => kinds.includes(kind));
}

/** Whether a kind is a fault of a disk, a drive or a clock. @param {FaultKind | undefined} kind */
export function isHostFault(kind) {
  return kind !== undefined && (hasFaultsOf('disk', [kind]) || hasFaultsOf('drive', [kind]) || hasFaultsOf('clock', [kind]));
}

/** A fault that no system can survive. It shows that the campaign notices a real loss. */
export const plantedLoss = 'rollback';

/** @typedef {(typeof faultKinds)[number] | typeof plantedLoss} FaultKind */

/**
 * @typedef {object} Fault
 * @property {FaultKind} kind
 * @property {'controller' | 'leader' | 'coordinator' | 'any'} aim
 * @property {number} choice A random number for the remaining decisions, such as which partition's leader.
 * @property {number} delayMs Time from the start of the episode.
 * @property {number} holdMs Time until the fault is healed.
 * @property {boolean} isShort A short fault ends before or while it is detected. A long one outlasts fencing and ISR changes.
 */

/**
 * One fault, or two that overlap on different nodes.
 * @typedef {object} Episode
 * @property {readonly Fault[]} faults
 * @property {boolean} awaitsRecovery Whether the cluster must recover fully before the next episode, or is hit while it does.
 * @property {number} restMs
 */

/** Whether no other fault may overlap, because this one involves every node or makes one faulty. @param {FaultKind} kind */
const isExclusive = (kind) => kind === 'kill-all' || kind === plantedLoss || isHostFault(kind);

/**
 * Faults that take longer to show. Retention runs every 10 s, and ignores a jump of the clock for the first 60 s.
 * @type {Readonly<Partial<Record<FaultKind, readonly [number, ...number[]]>>>}
 */
const longHoldsMs = {
  slow: [10_000, 20_000],
  full: [5000, 12_000],
  'full-all': [5000, 12_000],
  'clock-ahead': [15_000, 75_000],
  'clock-behind': [15_000, 75_000],
  'start-ahead': [20_000],
  'start-behind': [15_000],
};

/**
 * Plans episodes for at least the given time. Each kind leads an episode once before any leads a second.
 * @param {number} seed @param {number} seconds @param {readonly FaultKind[]} kinds
 * @returns {readonly Episode[]}
 */
export function planEpisodes(seed, seconds, kinds) {
  const random = new Random(seed);
  const overlapping = kinds.filter((kind) => !isExclusive(kind) && kind !== 'wipe');
  /** @type {Episode[]} */
  const episodes = [];
  for (let plannedMs = 0; kinds.length > 0 && plannedMs < seconds * 1000;) {
    for (const kind of shuffled(kinds, random)) {
      const first = planFault(kind, 0, random);
      const second = isExclusive(kind) || !random.chance(0.3) ? undefined : shuffled(overlapping, random)[0];
      const faults = second === undefined ? [first] : [first, planFault(second, random.between(1, first.holdMs), random)];
      const restMs = random.between(100, 2000);
      episodes.push({ faults, awaitsRecovery: random.chance(0.6) || isHostFault(kind), restMs });
      plannedMs += first.holdMs + restMs;
    }
  }
  // The promise covers the loss of a replica only while the others are complete.
  return episodes.map((episode, index) => {
    const next = episodes[index + 1]?.faults[0]?.kind;
    return next === 'wipe' || isHostFault(next) ? { ...episode, awaitsRecovery: true } : episode;
  });
}

/** @param {FaultKind} kind @param {number} delayMs @param {Random} random @returns {Fault} */
function planFault(kind, delayMs, random) {
  const longMs = longHoldsMs[kind];
  const isShort = kind === 'elect' || (longMs === undefined && random.chance(0.4));
  return {
    kind,
    aim: random.pick(['controller', 'controller', 'leader', 'leader', 'coordinator', 'any']),
    choice: random.between(0, 2 ** 20),
    delayMs,
    holdMs: isShort ? random.between(10, 3000) : longMs === undefined ? random.between(3000, 9000) : random.pick(longMs),
    isShort,
  };
}

/** @template T @param {readonly T[]} items @param {Random} random */
function shuffled(items, random) {
  const keyed = items.map((item) => ({ item, key: random.next() }));
  return keyed.sort((a, b) => a.key - b.key).map(({ item }) => item);
}

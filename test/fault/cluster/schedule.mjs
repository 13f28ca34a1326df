// Turns a seed into a schedule of faults. A fault names a role, and the node that has it is looked up when the fault begins.
import { Random } from '../crash/kill/random.mjs';

export const faultKinds = /** @type {const} */ ([
  'kill',
  'kill-all',
  'restart',
  'pause',
  'isolate',
  'isolate-peers',
  'split',
  'cut-link',
  'one-way',
  'refuse',
  'wipe',
  'elect',
]);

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
 */

/**
 * One fault, or two that overlap on different nodes.
 * @typedef {object} Episode
 * @property {readonly Fault[]} faults
 * @property {boolean} awaitsRecovery Whether the cluster must recover fully before the next episode, or is hit while it does.
 * @property {number} restMs
 */

/** These involve every node, so no other fault can overlap with them. @type {readonly FaultKind[]} */
const exclusiveKinds = ['kill-all', plantedLoss];

/**
 * Plans episodes for at least the given time. Each kind leads an episode once before any leads a second.
 * @param {number} seed @param {number} seconds @param {readonly FaultKind[]} kinds
 * @returns {readonly Episode[]}
 */
export function planEpisodes(seed, seconds, kinds) {
  const random = new Random(seed);
  const overlapping = kinds.filter((kind) => !exclusiveKinds.includes(kind) && kind !== 'wipe');
  /** @type {Episode[]} */
  const episodes = [];
  for (let plannedMs = 0; kinds.length > 0 && plannedMs < seconds * 1000; ) {
    for (const kind of shuffled(kinds, random)) {
      const first = planFault(kind, 0, random);
      const second = exclusiveKinds.includes(kind) || !random.chance(0.3) ? undefined : shuffled(overlapping, random)[0];
      const faults = second === undefined ? [first] : [first, planFault(second, random.between(1, first.holdMs), random)];
      const restMs = random.between(100, 2000);
      episodes.push({ faults, awaitsRecovery: random.chance(0.6), restMs });
      plannedMs += first.holdMs + restMs;
    }
  }
  // The promise covers the loss of a replica only while the others are complete.
  return episodes.map((episode, index) =>
    episodes[index + 1]?.faults[0]?.kind === 'wipe' ? { ...episode, awaitsRecovery: true } : episode,
  );
}

/** @param {FaultKind} kind @param {number} delayMs @param {Random} random @returns {Fault} */
function planFault(kind, delayMs, random) {
  // Short faults end before or while they are detected, and long ones outlast fencing and the shrinking of the ISR.
  const isShort = kind === 'elect' || random.chance(0.4);
  return {
    kind,
    aim: random.pick(['controller', 'controller', 'leader', 'leader', 'coordinator', 'any']),
    choice: random.between(0, 2 ** 20),
    delayMs,
    holdMs: isShort ? random.between(10, 3000) : random.between(3000, 9000),
  };
}

/** @template T @param {readonly T[]} items @param {Random} random */
function shuffled(items, random) {
  const keyed = items.map((item) => ({ item, key: random.next() }));
  return keyed.sort((a, b) => a.key - b.key).map(({ item }) => item);
}

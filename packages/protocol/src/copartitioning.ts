// Divides partition numbers among the members of a group. The member that has number 3 reads partition 3 of every topic.
// The `copartitioned` assignor uses this, and so does a Streams instance, to find the tasks that it would inherit from another.
//
// Say two members read a topic with 2 partitions and one with 6. Dividing the numbers 0 to 5 evenly is not enough, because one
// member could get both 0 and 1, and so all of the first topic. The numbers are therefore divided in stages, one for each
// partition count: first 0 and 1, one for each member, and then 2 to 5, two for each.
//
// In each stage, a number stays with its previous owner while that member has no more than its share. Otherwise it goes to the
// member that a hash of the members' names prefers, or failing that to another one that lacks its share.

import { isEndOfStep, runToEnd, type Stepwise } from '@millrace/common/stepwise';

export interface NumberOwner {
  readonly memberId: string;
  /** A name that stays the same across restarts. Members with the same names tend to get the same numbers again. */
  readonly name: string;
  /** The numbers that the member had before. */
  readonly numbers: readonly number[];
}

/**
 * Returns the owner of each number. Every topic is spread evenly: the members' shares differ by at most one partition. Members
 * keep their numbers as far as that allows. The result does not depend on the order of the arguments.
 */
export function divideNumbers<Member extends NumberOwner>(
  members: readonly Member[],
  partitionCounts: readonly number[],
): readonly Member[] {
  return runToEnd(divideNumbersStepwise(members, partitionCounts));
}

/** `divideNumbers` for a caller that may pause. */
export function* divideNumbersStepwise<Member extends NumberOwner>(
  members: readonly Member[],
  partitionCounts: readonly number[],
): Stepwise<readonly Member[]> {
  if (members.length === 0) return [];
  const ordered = [...members].sort((a, b) => (a.memberId < b.memberId ? -1 : 1));
  const ends = [...new Set(partitionCounts)].sort((a, b) => a - b);
  const seeds = ordered.map(({ name }) => seedOf(name));
  // The division that follows from the names alone decides which numbers a member gives up, and where they go.
  const preferred = new Division(seeds);
  const actual = new Division(seeds);
  const previous: (number | undefined)[] = [];
  for (const [index, { numbers }] of ordered.entries()) for (const number of numbers) previous[number] ??= index;
  for (const end of ends) {
    const numbers = actual.extendTo(end);
    preferred.extendTo(end);
    yield* preferred.giveToHighestScores(numbers);
    const counts = [...actual.counts];
    for (const number of numbers)
      if (previous[number] !== undefined) counts[previous[number]] = (counts[previous[number]] ?? 0) + 1;
    const isWanted = (number: number) => (counts[preferred.owners[number] ?? 0] ?? 0) < Math.floor(end / ordered.length);
    const rankOf = (number: number) => (preferred.owners[number] === previous[number] ? 0 : 1 + Number(isWanted(number)));
    for (const number of [...numbers].sort((a, b) => rankOf(a) - rankOf(b))) actual.offer(number, previous[number]);
    for (const number of numbers) actual.offer(number, preferred.owners[number]);
    yield* actual.giveToHighestScores(numbers);
  }
  return actual.owners.map((index) => ordered[index ?? 0] as Member);
}

/** These limits keep the time for an assignment from growing with members × partitions, or with the length of the names. */
const candidatesMax = 256;
const nameLengthMax = 256;

/** An even division in progress. Members are indexes into `seeds`. */
class Division {
  readonly owners: (number | undefined)[] = [];
  readonly counts: number[];
  readonly #seeds: readonly number[];
  #share = 0;
  /** How many more members may have one number more than `#share`. */
  #extrasCount = 0;

  constructor(seeds: readonly number[]) {
    this.#seeds = seeds;
    this.counts = seeds.map(() => 0);
  }

  /** Adds the numbers below `end`, and returns them. */
  extendTo(end: number): readonly number[] {
    const start = this.owners.length;
    this.#share = Math.floor(end / this.counts.length);
    this.#extrasCount = (end % this.counts.length) - this.counts.filter((count) => count > this.#share).length;
    return Array.from({ length: end - start }, () => this.owners.push(undefined) - 1);
  }

  /** Does nothing if the number has an owner, or the member has its share. */
  offer(number: number, member: number | undefined): void {
    if (member === undefined || this.owners[number] !== undefined || !this.#hasSpace(member)) return;
    if (this.counts[member] === this.#share) this.#extrasCount--;
    this.counts[member] = (this.counts[member] ?? 0) + 1;
    this.owners[number] = member;
  }

  /** Gives out the numbers that have no owner. Scoring 32 members counts as one item of a step. */
  *giveToHighestScores(numbers: readonly number[]): Stepwise {
    for (const number of numbers) {
      if (this.owners[number] !== undefined) continue;
      this.#giveToHighestScore(number);
      if (isEndOfStep(Math.ceil(Math.min(this.#seeds.length, candidatesMax) / 32))) yield;
    }
  }

  /** Rendezvous hashing among the members that lack their share. In a large group, the number selects where the search starts. */
  #giveToHighestScore(number: number): void {
    let best = 0;
    let bestScore = -1;
    const count = this.#seeds.length;
    const start = count <= candidatesMax ? 0 : mix(number) % count;
    for (let step = 0; step < count && (step < candidatesMax || bestScore < 0); step++) {
      const member = (start + step) % count;
      const score = this.#hasSpace(member) ? mix((this.#seeds[member] ?? 0) + Math.imul(number, 0x9e3779b9)) : -1;
      if (score > bestScore) {
        best = member;
        bestScore = score;
      }
    }
    this.offer(number, best);
  }

  #hasSpace(member: number): boolean {
    return (this.counts[member] ?? 0) < this.#share + Number(this.#extrasCount > 0);
  }
}

function seedOf(name: string): number {
  let seed = 0;
  for (let index = 0; index < Math.min(name.length, nameLengthMax); index++) seed = mix(seed + name.charCodeAt(index));
  return seed;
}

/** MurmurHash3's finalizer. */
function mix(value: number): number {
  const first = Math.imul(value ^ (value >>> 16), 0x85ebca6b);
  const second = Math.imul(first ^ (first >>> 13), 0xc2b2ae35);
  return (second ^ (second >>> 16)) >>> 0;
}

import { concatBytes } from '@millrace/common/bytes';

/** A seeded pseudo-random number generator (32-bit xorshift). */
export class SeededRandom {
  #state: number;

  constructor(seed: number) {
    // The state must never be zero, where it would stay. The multiplication spreads out nearby seeds.
    this.#state = Math.imul(seed + 1, 0x9e3779b1) | 1;
  }

  /** Returns an integer from 0 up to but excluding `bound`. */
  below(bound: number): number {
    let state = this.#state;
    state ^= state << 13;
    state ^= state >>> 17;
    state ^= state << 5;
    this.#state = state;
    return Math.floor(((state >>> 0) / 2 ** 32) * bound);
  }

  pick<T>(choices: readonly T[]): T {
    return choices[this.below(choices.length)] as T;
  }
}

/** Maximum size of a mutated input. */
const sizeMax = 16 << 10;
const stepsMax = 4;

// Boundary values for sizes and counts, as integers of two, four and eight bytes and as varints.
const edges = [
  [0],
  [1],
  [0x7f],
  [0x80],
  [0xff],
  [0, 0],
  [0x7f, 0xff],
  [0x80, 0x01],
  [0xff, 0xff],
  [0, 0, 0, 1],
  [0x7f, 0xff, 0xff, 0xff],
  [0x80, 0, 0, 0],
  [0xff, 0xff, 0xff, 0xff],
  [0xff, 0xff, 0xff, 0xff, 0x0f],
  [0xff, 0xff, 0xff, 0xff, 0xff, 0x01],
  [0x7f, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff],
  [0x80, 0, 0, 0, 0, 0, 0, 0],
].map((bytes) => Uint8Array.from(bytes));

type Step = (bytes: Uint8Array, random: SeededRandom, other: Uint8Array) => Uint8Array;

const steps: readonly Step[] = [flipped, flipped, overwritten, overwritten, inserted, removed, repeated, cut, crossed];

/** Applies a few random mutations, which may splice in bytes from `other`. */
export function mutated(bytes: Uint8Array, other: Uint8Array, random: SeededRandom): Uint8Array {
  let result = bytes;
  for (let left = 1 + random.below(stepsMax); left > 0; left--) result = random.pick(steps)(result, random, other);
  return result.subarray(0, sizeMax);
}

/** Picks a random range of the bytes. */
function randomRange(bytes: Uint8Array, random: SeededRandom): readonly [from: number, to: number] {
  const from = random.below(bytes.length + 1);
  return [from, from + random.below(Math.min(bytes.length - from, 64) + 1)];
}

function flipped(bytes: Uint8Array, random: SeededRandom): Uint8Array {
  const result = bytes.slice();
  const at = random.below(result.length);
  if (at < result.length) result[at] = (result[at] as number) ^ (1 << random.below(8));
  return result;
}

function overwritten(bytes: Uint8Array, random: SeededRandom): Uint8Array {
  const edge = random.pick(edges);
  const at = random.below(bytes.length + 1);
  return concatBytes([bytes.subarray(0, at), edge, bytes.subarray(at + edge.length)]);
}

function inserted(bytes: Uint8Array, random: SeededRandom): Uint8Array {
  const at = random.below(bytes.length + 1);
  return concatBytes([bytes.subarray(0, at), random.pick(edges), bytes.subarray(at)]);
}

function removed(bytes: Uint8Array, random: SeededRandom): Uint8Array {
  const [from, to] = randomRange(bytes, random);
  return concatBytes([bytes.subarray(0, from), bytes.subarray(to)]);
}

function repeated(bytes: Uint8Array, random: SeededRandom): Uint8Array {
  const [from, to] = randomRange(bytes, random);
  const copies = Array.from({ length: 1 + random.below(20) }, () => bytes.subarray(from, to));
  return concatBytes([bytes.subarray(0, to), ...copies, bytes.subarray(to)]);
}

function cut(bytes: Uint8Array, random: SeededRandom): Uint8Array {
  return bytes.slice(0, random.below(bytes.length + 1));
}

function crossed(bytes: Uint8Array, random: SeededRandom, other: Uint8Array): Uint8Array {
  const [from, to] = randomRange(other, random);
  const at = random.below(bytes.length + 1);
  return concatBytes([bytes.subarray(0, at), other.subarray(from, to), bytes.subarray(at + to - from)]);
}

// The updates that the live data scenarios write, and the check of what a subscriber receives.
//
// Updates are numbered from 0 and go round the keys, so an update's number determines its key. The keys form groups, and each
// subscriber follows one group.

export interface Keys {
  readonly groupsCount: number;
  readonly keysPerGroup: number;
}

const valueSize = 100;

export const countKeys = ({ groupsCount, keysPerGroup }: Keys) => groupsCount * keysPerGroup;

/** Milliseconds since the Unix epoch, with a fraction. All threads of a process share this clock. */
export const nowMs = () => performance.timeOrigin + performance.now();

/** Keys look like `g12.k34`, which is also a valid NATS subject. */
export function keyOfUpdate({ groupsCount, keysPerGroup }: Keys, update: number): string {
  return `g${update % groupsCount}.k${Math.floor(update / groupsCount) % keysPerGroup}`;
}

/** A value holds the number of its update and the time at which it was due to be written. */
export function encodeValue(update: number, dueMs: number): Uint8Array {
  const value = Buffer.allocUnsafe(valueSize).fill('x');
  value.writeDoubleLE(update, 0);
  value.writeDoubleLE(dueMs, 8);
  return value;
}

/** Tracks the values that one subscriber holds, and detects wrong ones. */
export class Received {
  readonly #keys: Keys;
  readonly #group: number;
  readonly #maySkip: boolean;
  /** The latest update of each key of the group. It is negative until there is one. */
  readonly #updates: number[];
  #problem: string | undefined;

  /** With `maySkip`, the subscriber may miss values that have been replaced. */
  constructor(keys: Keys, group: number, maySkip: boolean) {
    this.#keys = keys;
    this.#group = group;
    this.#maySkip = maySkip;
    this.#updates = Array.from({ length: keys.keysPerGroup }, (_, index) => index * keys.groupsCount + group - countKeys(keys));
  }

  /** Returns the time at which the value was due to be written. */
  add(key: string, value: Uint8Array): number {
    const view = new DataView(value.buffer, value.byteOffset, value.length);
    const [update, dueMs] = [view.getFloat64(0, true), view.getFloat64(8, true)];
    const { groupsCount, keysPerGroup } = this.#keys;
    const index = Math.floor(update / groupsCount) % keysPerGroup;
    const previous = this.#updates[index] ?? Number.NaN;
    const isInOrder = this.#maySkip ? update > previous : update === previous + countKeys(this.#keys);
    if (
      !isInOrder ||
      update % groupsCount !== this.#group ||
      key !== keyOfUpdate(this.#keys, update) ||
      value.length !== valueSize
    )
      this.#problem ??= `a subscriber of group ${this.#group} received update ${update} for ${key} after update ${previous}`;
    this.#updates[index] = update;
    return dueMs;
  }

  /** Whether every key has its latest value among the first `writtenCount` updates. Throws if a wrong value was ever received. */
  isCurrent(writtenCount: number): boolean {
    if (this.#problem !== undefined) throw new Error(this.#problem);
    return this.#updates.every((update) => update + countKeys(this.#keys) >= writtenCount);
  }
}

import { invalidSchema, RegistryError } from './errors.js';
import { type Change, sizeOf } from './records.js';
import type { RegistryState } from './state.js';

export const registryLimits = {
  /** A quarter of the service's heap, since a character can take two bytes. */
  capacity: 256 << 20,
  schemaSize: 512 << 10,
  /** The records of one update share a batch, which may have 1 MiB. */
  updateSize: 960 << 10,
  subjectSize: 512,
  versionsPerSubject: 10_000,
  /** Distinct references of a schema, direct or indirect. */
  dependencies: 1000,
  listingSize: 32 << 20,
} as const;

export function checkSubjectName(subject: string): void {
  if (Buffer.byteLength(subject) <= registryLimits.subjectSize && !/\p{Cc}/u.test(subject)) return;
  const message = `The subject is not valid: it may have up to ${registryLimits.subjectSize} bytes, and no control characters`;
  throw new RegistryError('invalidSubject', message);
}

export function checkSchemaSize(text: string, sizeMax: number = registryLimits.schemaSize): void {
  const size = Buffer.byteLength(text);
  if (size <= sizeMax) return;
  throw new RegistryError('schemaTooLarge', `The schema takes ${size} bytes, and the limit is ${sizeMax}; make it smaller`);
}

export function checkCapacity(state: RegistryState, changes: readonly Change[]): void {
  const size = changes.reduce((sum, [, record]) => sum + (record === null ? 0 : sizeOf(record)), state.usage.size);
  if (size <= registryLimits.capacity) return;
  const message = `The registry is full (${registryLimits.capacity >> 20} MiB); permanently delete subjects that are not needed`;
  throw new RegistryError('notPermitted', message);
}

/** The work allowed for parsing one schema, or for comparing two. A step costs about as much as parsing one character. */
export const stepsMax = 2_500_000;
const depthMax = 300;
const nameLengthMax = 1024;

/**
 * Bounds the time, memory and stack that a schema can cost. Every loop whose length is not linear in the text spends steps, and
 * every recursion over a client's input goes through `nested`. Counting makes the verdict the same on every node.
 */
export class Budget {
  #spent = 0;
  #depth = 0;

  get spent(): number {
    return this.#spent;
  }

  /** Call this before doing the work. */
  spend(steps: number): void {
    if (this.#spent + steps > stepsMax)
      throw invalidSchema(`it is too complex to check in ${stepsMax} steps; simplify it or the schemas that it references`);
    this.#spent += steps;
  }

  nested<T>(work: () => T): T {
    if (this.#depth === depthMax) throw invalidSchema(`it is nested more than ${depthMax} levels deep; flatten it`);
    this.spend(4);
    this.#depth++;
    try {
      return work();
    } finally {
      this.#depth--;
    }
  }

  /** Joins a scope and a name. A long scope is written once but copied into every name, so the copies are charged. */
  qualify(scope: string, name: string): string {
    const fullName = scope === '' ? name : `${scope}.${name}`;
    if (fullName.length > nameLengthMax) throw invalidSchema(`the name ${fullName} is longer than ${nameLengthMax} characters`);
    this.spend(1 + (fullName.length >> 3));
    return fullName;
  }
}

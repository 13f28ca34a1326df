// The size limits of the schema registry, and the checks that reject a request beyond them. Every node keeps all schemas in
// memory.

import { RegistryError } from './errors.js';
import { type Change, sizeOf } from './records.js';
import type { RegistryState } from './state.js';

export const registryLimits = {
  /**
   * The total size of all records, as `sizeOf` counts it. It is a quarter of the service's heap, since a character can take two
   * bytes.
   */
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

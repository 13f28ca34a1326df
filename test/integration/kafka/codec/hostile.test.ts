import { assert } from '@millrace/common/assert';
import { apis } from '@millrace/protocol/kafka/apis';
import { CodecError } from '@millrace/protocol/kafka/codec-error';
import { readRequestHeader } from '@millrace/protocol/kafka/frames';
import { Reader } from '@millrace/protocol/kafka/reader';
import * as fc from 'fast-check';
import { describe, test } from 'vitest';
import { encoded, type VersionedMessage, versionsOf } from '../../../support/kafka/messages.js';
import { randomValue } from '../../../support/kafka/random-values.js';
import { randomRuns } from '../../../support/random-runs.js';

// Hostile input. It must either decode or fail with a CodecError, and the decoded value may only be a bounded multiple of
// the input's size.

/**
 * The maximum number of fields, elements and characters that one input byte may decode to. The worst case is a partition in
 * a Fetch response.
 */
const partsPerByteMax = 24;

function countParts(value: unknown): number {
  if (typeof value === 'string') return value.length;
  if (typeof value !== 'object' || value === null || value instanceof Uint8Array) return 1;
  const parts = Array.isArray(value) ? value : Object.values(value);
  return parts.reduce<number>((sum, part) => sum + countParts(part), 1);
}

/** The bytes must decode or throw a CodecError. Anything else fails the test. */
function checkDecode({ api, message, version, kind }: VersionedMessage, bytes: Uint8Array): void {
  try {
    const value = message.decode(version, new Reader(bytes));
    assert(countParts(value) < partsPerByteMax * (bytes.length + 10), 'the decoded value is too large for its input');
  } catch (error) {
    if (!(error instanceof CodecError)) throw error;
    assert(error.position <= bytes.length, 'the error position is past the end of the input');
    assert(
      error.message.startsWith(`${api.name} ${kind} v${version}`),
      'the error message does not name the message and version',
    );
  }
}

// Boundary values for lengths and counts.
const edges = [
  [0xff, 0xff, 0xff, 0xff],
  [0x7f, 0xff, 0xff, 0xff],
  [0x80, 0, 0, 0],
  [0xff, 0xff, 0xff, 0xff, 0x0f],
  [0, 0],
  [0x7f, 0xff],
];

interface Mutation {
  readonly place: number;
  readonly removed: number;
  readonly added: readonly number[];
}

const mutations: fc.Arbitrary<readonly Mutation[]> = fc.array(
  fc.record({
    place: fc.double({ min: 0, max: 1, noNaN: true }),
    removed: fc.nat(6),
    added: fc.oneof(fc.constantFrom(...edges), fc.array(fc.nat(255), { maxLength: 4 })),
  }),
  { minLength: 1, maxLength: 3 },
);

function mutated(bytes: Uint8Array, { place, removed, added }: Mutation): Uint8Array {
  const at = Math.floor(place * bytes.length);
  return Uint8Array.from([...bytes.subarray(0, at), ...added, ...bytes.subarray(at + removed)]);
}

describe.each(apis.map((api) => [api.name, api] as const))('%s', (_, api) => {
  test.each(versionsOf(api).map((versioned) => [versioned.title, versioned] as const))(
    '%s survives',
    async (_title, versioned) => {
      const { message, version } = versioned;
      const arbitraryBytes = fc.property(fc.uint8Array({ maxLength: 300 }), (bytes) => checkDecode(versioned, bytes));
      await fc.assert(arbitraryBytes, { numRuns: randomRuns(7) });
      const mutatedMessages = fc.property(randomValue(message.fields, version), mutations, (value, steps) => {
        checkDecode(versioned, steps.reduce(mutated, encoded(versioned, value)));
      });
      await fc.assert(mutatedMessages, { numRuns: randomRuns(10) });
    },
  );
});

test('arbitrary header bytes either decode or throw a CodecError', async () => {
  const property = fc.property(fc.uint8Array({ maxLength: 60 }), fc.nat(80), fc.nat(20), (rest, key, version) => {
    try {
      readRequestHeader(new Reader(Uint8Array.from([0, key, 0, version, ...rest])));
    } catch (error) {
      if (!(error instanceof CodecError)) throw error;
    }
  });
  await fc.assert(property, { numRuns: 2000 });
});

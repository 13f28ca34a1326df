import { apis } from '@millrace/protocol/kafka/apis';
import { expect, test } from 'vitest';
import { type FuzzTarget, fuzz } from './fuzzer.ts';
import { kafkaRequests } from './kafka-requests.ts';

const inputsMax = 6000;

test('every input either decodes or fails with a CodecError, and every API version is reached', () => {
  const target = kafkaRequests();
  const read = new Set<string>();
  const feed = (input: Uint8Array) => {
    const behaviour = target.feed(input);
    const [, request] = /^(\w+ request v\d+): \d+$/.exec(behaviour) ?? [];
    if (request !== undefined) read.add(request);
    return behaviour;
  };
  const { run, behaviours, finding } = fuzz({ ...target, feed }, { seed: 1, inputsMax });
  expect(finding).toBeUndefined();
  expect(run).toBe(inputsMax);
  expect(behaviours).toBeGreaterThan(1000);
  const versions = apis.reduce((sum, { served: [first, last] }) => sum + last - first + 1, 0);
  expect(read.size).toBe(versions);
});

/** A target with a planted bug, triggered by three conditions that no seed meets. */
function planted(): FuzzTarget {
  const feed = (input: Uint8Array) => {
    const [first, , third = 0] = input;
    const hints = [input.length > 20, first === 0xff, third >= 0x80];
    if (hints.every((hint) => hint)) throw new Error('found');
    return hints.join();
  };
  return { seeds: [new Uint8Array(8), new Uint8Array([1, 2, 3])], feed };
}

test('finds a planted bug step by step, and reproducibly for the same seed', () => {
  const limits = { seed: 7, inputsMax: 50_000 };
  const [one, other] = [fuzz(planted(), limits), fuzz(planted(), limits)];
  expect(one.finding?.reason).toEqual(new Error('found'));
  expect(one.behaviours).toBeGreaterThan(2);
  expect(other).toEqual(one);
});

import { murmur2, partitionOfKey } from '@millrace/protocol/records/murmur2';
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { checkedPartition, StickyPartitioner } from './partitioner.js';

const utf8 = (text: string) => new TextEncoder().encode(text);

test("murmur2 matches the vectors from Kafka's own tests", () => {
  const known = {
    '21': -973932308,
    foobar: -790332482,
    'a-little-bit-long-string': -985981536,
    'a-little-bit-longer-string': -1486304829,
    lkjh234lh9fiuh90y23oiuhsafujhadof229phr9h19h89h8: -58897971,
    abc: 479470107,
  };
  for (const [text, hash] of Object.entries(known)) expect([text, murmur2(utf8(text))]).toEqual([text, hash]);
});

test("a key maps to the same valid partition regardless of its buffer's byte offset", async () => {
  const property = fc.property(fc.uint8Array({ maxLength: 40 }), fc.integer({ min: 1, max: 5000 }), (key, count) => {
    const partition = partitionOfKey(key, count);
    expect(checkedPartition(partition, 't', count)).toBe(partition);
    expect(partitionOfKey(Uint8Array.from([1, ...key, 2]).subarray(1, 1 + key.length), count)).toBe(partition);
  });
  await fc.assert(property);
});

test('keyless records stick to a partition until its batch closes, then rotate to the next', () => {
  const rotation = new StickyPartitioner(() => 0.5);
  const chosen = Array.from({ length: 4 }, () => {
    const partition = rotation.choose('t', null, 3);
    expect(rotation.choose('t', null, 3)).toBe(partition);
    rotation.onBatchClosed('t', partition, 3);
    return partition;
  });
  expect(chosen).toEqual([1, 2, 0, 1]);
  rotation.onBatchClosed('t', 0, 3);
  expect(rotation.choose('t', null, 3)).toBe(2);
  expect(rotation.choose('t', utf8('k'), 3)).toBe(partitionOfKey(utf8('k'), 3));
});

test('rejects a partition number that is out of range', () => {
  for (const wrong of [-1, 3, 0.5, Number.NaN])
    expect(() => checkedPartition(wrong, 't', 3)).toThrow("topic 't' has no partition");
});

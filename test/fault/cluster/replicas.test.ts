import { expect, test } from 'vitest';
import { findDifference } from './replicas.mjs';

/** Each letter is a batch of one record, and a dot is an offset that the replica lacks. */
const replicasOf = (...logs: string[]) =>
  logs.map((log, index) => ({
    nodeId: index + 1,
    batches: [...log].flatMap((digest, base) => (digest === '.' ? [] : [{ base, end: base + 1, digest }])),
  }));

test.each<[string, string[], number | undefined, string | undefined]>([
  ['identical replicas', ['abc', 'abc', 'abc'], 3, undefined],
  ['a batch with other bytes', ['abc', 'abc', 'axc'], 3, 'nodes 1 and 3 differ at offset 1'],
  ['a hole in the first replica', ['a.c', 'abc'], 3, 'nodes 1 and 2 differ at offset 2'],
  ['a hole in another replica', ['abc', 'a.c'], 3, 'nodes 1 and 2 differ at offset 1'],
  ['a short replica', ['abc', 'ab'], 3, 'node 2 holds offsets 0 to 2 instead of 0 to 3'],
  ['a replica without its start', ['abc', '.bc'], 3, 'node 2 holds offsets 1 to 3 instead of 0 to 3'],
  ['trimmed replicas that agree', ['abcd', '.bc'], undefined, undefined],
  ['trimmed replicas that disagree', ['abcd', '.bx'], undefined, 'nodes 1 and 2 differ at offset 2'],
  ['an empty replica of a trimmed log', ['abc', ''], undefined, 'the replicas have no offset in common'],
])('comparing %s', (_, logs, end, difference) => {
  expect(findDifference(replicasOf(...logs), end)).toBe(difference);
});

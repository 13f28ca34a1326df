import { expect, test } from 'vitest';
import { History } from './history.js';

// Both writers send one record per round to each of two partitions. `tx` aborts round 1 by plan.
const shape = { partitionsCount: 2, stride: 1, burst: 1 };
const writers = [
  { ...shape, name: 'plain', topic: 'events', isTransactional: false },
  { ...shape, name: 'tx', topic: 'transfers', isTransactional: true },
  { ...shape, name: 'sparse', topic: 'events', isTransactional: false, stride: 2, burst: 2 },
];

function replay(lines: readonly string[]) {
  const violations: string[] = [];
  const history = new History(writers, { a: ['events', 'transfers'] }, (text) => violations.push(text), expect.unreachable);
  for (const line of lines) history.report(line);
  return { history, kinds: violations.map((text) => /^\w+/.exec(text)?.[0]) };
}

const ok = 'acknowledged';
const rounds = (writer: string, ...outcomes: string[]) => outcomes.map((outcome) => `round ${writer} ${outcome}`);
const reads = (writer: string, sequences: readonly number[], reader = 'a', partition = 0) =>
  sequences.map((sequence) => `read ${reader} ${partition} ${sequence} ${writer} ${sequence}`);

test.each([
  ['all records in order', 'plain', [ok, ok, ok], [0, 1, 2], []],
  ['a gap', 'plain', [ok, ok, ok], [0, 2], ['lost']],
  ['a missing first record', 'plain', [ok, ok], [1], ['lost']],
  ['a repeat', 'plain', [ok, ok], [0, 1, 1], ['duplicated']],
  ['a swap', 'plain', [ok, ok], [1, 0], ['lost', 'duplicated']],
  ['a failed send that is absent', 'plain', [`${ok} 0/0`, ok], [1], []],
  ['a failed send that is present', 'plain', [`${ok} 0/0`, ok], [0, 1], []],
  ['a gap next to a failed send', 'plain', [`${ok} 1/0`, ok], [1], ['lost']],
  ['a hidden abort', 'tx', [ok, 'aborted', ok], [0, 2], []],
  ['a delivered abort', 'tx', [ok, 'aborted', ok], [0, 1, 2], ['aborted']],
  ['a delivered transaction that failed', 'tx', ['aborted'], [0], ['aborted']],
  ['a hidden commit', 'tx', [ok, 'aborted', ok], [2], ['lost']],
  ['an unknown commit that is absent', 'tx', ['unknown', 'aborted', ok], [2], []],
  ['an unknown commit that is present', 'tx', ['unknown', 'aborted', ok], [0, 2], []],
])('judges %s, whether the reader or the writer reports first', (_, writer, outcomes, sequences, kinds) => {
  const [written, read] = [rounds(writer, ...outcomes), reads(writer, sequences)];
  expect(replay([...written, ...read]).kinds).toEqual(kinds);
  expect(replay([...read, ...written]).kinds.sort()).toEqual(kinds.toSorted());
});

test('a transaction with an unknown outcome must be the same in all partitions and for all readers', () => {
  const written = rounds('tx', 'unknown', 'aborted', ok);
  expect(replay([...written, ...reads('tx', [0, 2]), ...reads('tx', [2], 'a', 1)]).kinds).toEqual(['lost']);
  expect(replay([...written, ...reads('tx', [2]), ...reads('tx', [0, 2], 'b')]).kinds).toEqual(['aborted']);
});

test('the last acknowledged records and unfinished writers are outstanding', () => {
  const read = [...reads('sparse', [0, 1, 2]), ...reads('sparse', [0, 1], 'a', 1)];
  const { history } = replay([...rounds('sparse', ok, ok, ok), ...read, 'finished plain', 'finished sparse']);
  expect(history.outstanding()).toEqual([
    'tx has not finished its last round',
    'a has not received record 3 of sparse in events/0',
  ]);
  for (const line of [...reads('sparse', [3]), 'finished tx']) history.report(line);
  expect(history.outstanding()).toEqual([]);
});

test.each([
  ['repeats uncommitted records', [1, 2], []],
  ['repeats committed records', [0, 1, 2], ['duplicated']],
  ['repeats its own records', [1, 2, 2], ['duplicated']],
  ['skips records', [3], ['lost']],
])('judges a new owner in a group that %s', (_, sequences, kinds) => {
  const before = [...rounds('plain', ok, ok, ok, ok), 'assigned g:1 0', ...reads('plain', [0, 1], 'g:1'), 'committed g:1 0 1'];
  expect(replay([...before, 'assigned g:2 0', ...reads('plain', sequences, 'g:2')]).kinds).toEqual(kinds);
});

test('a foreign record and an unknown line are violations', () => {
  expect(replay(['read a 0 0 null', 'read a 0 0 plain x', 'Exception']).kinds).toHaveLength(3);
});

test('a reader that receives nothing for a whole period is reported as stalled', () => {
  const { progress } = replay(reads('plain', [0])).history;
  expect(progress.endPeriod().filter((activity) => activity.startsWith('a '))).toEqual(['a records of transfers']);
  expect(progress.endPeriod()).toContain('a records of events');
});

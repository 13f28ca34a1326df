import { expect, test } from 'vitest';
import { parseEvent } from '../../../bench/load/cluster/events.js';
import { History } from './history.mjs';

const acks = ['ack p t-0 0 p:0 1 2', 'ack q t-0 1 q:0 1 2', 'ack p t-0 2 p:1 3 4'];
const log = ['p:0', 'q:0', 'p:1'];
const readsOf = (client: string, ...offsets: number[]) => offsets.map((offset) => `read ${client} t-0 ${offset} ${log[offset]}`);

function historyOf(lines: readonly string[]) {
  const kinds = new Set<string>();
  const history = new History(['t-0'], (kind) => kinds.add(kind));
  for (const line of lines) history.record(parseEvent(line));
  return { history, kinds };
}

function violationsOf(lines: readonly string[], finalLog: readonly string[]): readonly string[] {
  const { history, kinds } = historyOf(lines);
  history.checkAgainst('t-0', finalLog);
  return [...kinds];
}

const firstMember = ['assign m t-0 10', ...readsOf('m', 0, 1)];

test.each<[string, readonly string[]]>([
  ['consumers that read everything', [...acks, ...readsOf('c', 0, 1, 2), ...readsOf('d', 0, 1, 2), 'flushed p']],
  ['a record that is stored but was never acknowledged', acks.slice(0, 2)],
  ['an acknowledgement without an offset', ['ack p t-0 -1 p:1 1 2']],
  ['a member that resumes at the commit', [...firstMember, 'commit m t-0 2 11 12', 'assign n t-0 20', ...readsOf('n', 2)]],
  ['a member that repeats uncommitted records', [...firstMember, 'assign m t-0 20', ...readsOf('m', 0, 1, 2)]],
  ['a commit of unknown outcome that was lost', [...firstMember, 'commit m t-0 2 11 -1', 'assign n t-0 20', ...readsOf('n', 0)]],
  ['a commit acknowledged after the assignment', [...firstMember, 'commit m t-0 2 11 21', 'assign n t-0 20', ...readsOf('n', 0)]],
  [
    'a commit that a later, lower one may have replaced',
    [...firstMember, 'commit m t-0 2 11 12', 'commit o t-0 1 13 -1', 'assign n t-0 20', ...readsOf('n', 1)],
  ],
  ['members whose events arrive out of order', ['assign n t-0 20', ...readsOf('n', 2), ...firstMember]],
])('accepts %s', (_, lines) => {
  expect(violationsOf(lines, log)).toEqual([]);
});

test.each<[string, string, readonly string[], readonly string[]]>([
  ['anomaly 1: an acknowledged record was replaced', 'lost-write', acks, ['p:0', 'r:0', 'p:1']],
  ['anomaly 1: a record acknowledged without an offset is gone', 'lost-write', ['ack p t-0 -1 p:2 1 2'], log],
  ['anomaly 2: the log ends before an acknowledged record', 'unseen-write', acks, log.slice(0, 2)],
  ['anomaly 3: a retry was stored again', 'duplicate', acks, [...log, 'p:0']],
  ['anomaly 4: two consumers disagree', 'inconsistent-offsets', [...readsOf('c', 0), 'read d t-0 0 q:7'], log],
  ['anomaly 4: a record moved after its acknowledgement', 'inconsistent-offsets', acks, ['p:0', 'p:1', 'q:0']],
  ['anomaly 10: a consumer jumps ahead', 'poll-skip', readsOf('c', 0, 2), log],
  ['anomaly 10: a consumer misses the first record', 'poll-skip', readsOf('c', 1, 2), log],
  ['anomaly 10: a member jumps ahead', 'poll-skip', ['assign m t-0 10', ...readsOf('m', 0, 2)], log],
  [
    'anomaly 10: the group jumps ahead in a rebalance',
    'poll-skip',
    ['assign m t-0 10', ...readsOf('m', 0), 'assign n t-0 20', ...readsOf('n', 2)],
    log,
  ],
  ['anomaly 11: a consumer goes back', 'nonmonotonic-poll', readsOf('c', 0, 1, 1), log],
  ['anomaly 11: a member goes back without an assignment', 'nonmonotonic-poll', [...firstMember, ...readsOf('m', 0)], log],
  ['anomaly 12: records of one producer are reordered', 'nonmonotonic-send', [], ['p:1', 'q:0', 'p:0']],
  ['anomaly 13: an acknowledgement has offset 0', 'zero-offset', ['ack p t-0 0 p:1 1 2'], log],
  ['a record that was read is replaced', 'read-then-lost', readsOf('c', 0, 1), ['p:0', 'r:0']],
  ['a record that was read is truncated', 'read-then-lost', readsOf('c', 0, 1), ['p:0']],
  [
    'a member resumes before an acknowledged commit',
    'lost-commit',
    [...firstMember, 'commit m t-0 1 11 12', 'commit m t-0 2 13 14', 'assign n t-0 20', ...readsOf('n', 1)],
    log,
  ],
  ['a producer gives up', 'client-error', ['fail p p:3 to t-0: OutOfOrderSequenceException'], log],
  ['a consumer reports a truncation', 'client-error', ['error c {"type":"truncated"}'], log],
  ['a client prints something unknown', 'client-error', ['Segmentation fault'], log],
])('%s is reported as %s', (_, kind, lines, finalLog) => {
  expect(violationsOf(lines, finalLog)).toEqual([kind]);
});

test('anomaly 14: a consumer or a group that stops before the last acknowledged record is found', () => {
  const { history } = historyOf([
    ...acks,
    ...readsOf('c', 0, 1, 2),
    ...readsOf('d', 0),
    'commit m t-0 2 1 2',
    'commit m t-0 3 3 -1',
  ]);
  const ends = history.ends();
  expect(history.findLagging(ends, ['c'], false)).toBeUndefined();
  expect(history.findLagging(ends, ['c', 'd'], false)).toBe('consumer d is at 1 of 3 in t-0');
  expect(history.findLagging(ends, ['c'], true)).toBe('the group has committed 2 of 3 in t-0');
  history.record(parseEvent('commit m t-0 3 5 6'));
  expect(history.findLagging(ends, ['c'], true)).toBeUndefined();
});

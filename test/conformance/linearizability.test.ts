// Porcupine checks a short history of a state topic on four real nodes. test/fault/network/linearizability.long.test.ts has more
// faults, and planted bugs.

import { afterEach, expect, test } from 'vitest';
import { ProcessCluster } from '../support/cluster-process.mjs';
import { newDirectory, removeDirectoriesAfterwards } from '../support/directory.js';
import { killAll } from '../support/node-process.mjs';
import { absent, findLogViolations, type Operation } from '../support/state/history.js';
import { StateLoad } from '../support/state/load.js';
import { findNonlinearizable } from '../support/state/porcupine.js';

removeDirectoriesAfterwards();
afterEach(killAll);

test('a history with lost responses, a move between shards and a killed leader is linearizable', async ({ annotate }) => {
  const load = await StateLoad.start(await ProcessCluster.start(await newDirectory(), { size: 4, votersCount: 3 }));
  await load.moveShards();
  await load.endure('leader', load.kill);
  await load.untilEachOccurred(3);
  const findings = await load.finish('short');
  await annotate(JSON.stringify(load.counts()));
  expect(findings).toEqual({ porcupine: [], log: [] });
  expect(load.counts()['uncertain']).toBeLessThanOrEqual(10);
});

type Step = Pick<Operation, 'id' | 'kind' | 'value'> & Partial<Operation>;

/** One client's operations, one after another. The uncertain write applies only after the second read. */
const steps: readonly Step[] = [
  { id: 'create', kind: 'conditional', value: 'a', expected: absent, offset: 0 },
  { id: 'lose', kind: 'conditional', value: 'x', expected: absent, outcome: 'conflict' },
  { id: 'first read', kind: 'read', value: 'a' },
  { id: 'update', kind: 'update', value: 'b', expected: 'a', offset: 1 },
  { id: 'doubt', kind: 'plain', value: 'c', outcome: 'uncertain' },
  { id: 'second read', kind: 'read', value: 'b' },
  { id: 'third read', kind: 'read', value: 'c' },
  { id: 'delete', kind: 'update', value: absent, expected: 'c' },
  { id: 'last read', kind: 'read', value: absent },
];
const historyOf = (changed = '', change: Partial<Operation> = {}) =>
  steps.map((step, index): Operation => {
    return { key: 'k', outcome: 'ok', startMs: index, endMs: index + 0.5, ...step, ...(step.id === changed && change) };
  });
const logOf = (...ids: string[]) =>
  ids.map((id, offset) => ({ id, key: 'k', value: steps.find((step) => step.id === id)?.value ?? id, offset }));
const applied = ['create', 'update', 'doubt', 'delete'];

test('both checks accept a correct history', async () => {
  expect(await findNonlinearizable(historyOf(), 'correct')).toEqual([]);
  expect(findLogViolations(historyOf(), logOf(...applied))).toEqual([]);
});

test.for<[string, string, Partial<Operation>]>([
  ['a stale read', 'second read', { value: 'a' }],
  ['a read of a rejected write', 'first read', { value: 'x' }],
  ['a deleted value that returns', 'last read', { value: 'c' }],
  ['two creations of one key', 'lose', { outcome: 'ok' }],
  ['an update that overwrites a value that it has not seen', 'delete', { expected: 'b' }],
  ['a conflict that has applied', 'update', { outcome: 'conflict' }],
  ['a failed write that has applied', 'doubt', { outcome: 'failed' }],
])('both checks reject %s', async ([, id, change]) => {
  const history = historyOf(id, change);
  expect(await findNonlinearizable(history, 'corrupted')).toEqual([expect.stringMatching(/^Illegal/)]);
  expect(findLogViolations(history, logOf(...applied))).not.toEqual([]);
});

test('Porcupine rejects a conflict whose condition was true', async () => {
  expect(await findNonlinearizable(historyOf('lose', { expected: 'a' }), 'corrupted')).toEqual([
    expect.stringMatching(/^Illegal/),
  ]);
});

test.for(['create', 'lose'])('the log shows a late write (%s) that no read has seen', (id) => {
  expect(findLogViolations(historyOf(), logOf(...applied, id))).toContainEqual(expect.stringContaining('has applied'));
});

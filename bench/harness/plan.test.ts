import { expect, test } from 'vitest';
import { scenarios } from '../scenarios/table.js';
import { type CaseSelection, planCases } from './plan.js';

const all: CaseSelection = { targets: [], isQuick: false, spinners: 'both' };
const namesOf = (choice: CaseSelection) => {
  const runs = planCases(scenarios, choice);
  return typeof runs === 'string' ? runs : runs.map((run) => `${run.scenario.name}/${run.case}`);
};

test('plans every case of every scenario once', () => {
  const names = namesOf(all);
  expect(names).toContain('idle-partitions/10000');
  expect(new Set(names).size).toBe(names.length);
});

test('selects a scenario or a single case by name', () => {
  expect(namesOf({ ...all, targets: ['append-page-cache'] })).toEqual(['append-page-cache/1', 'append-page-cache/8']);
  expect(namesOf({ ...all, targets: ['many-partitions/16', 'read-hot'] })).toHaveLength(2);
});

test('rejects an unknown name, even next to a valid one', () => {
  expect(namesOf({ ...all, targets: ['read-hot', 'read-hto'] })).toMatch(/^no target read-hto:/);
});

test('a quick run leaves out long cases', () => {
  expect(namesOf({ ...all, isQuick: true })).not.toContain('idle-partitions/10000');
});

test('plans only the chosen spinner mode, and keeps cases that have no spinner mode', () => {
  const runs = planCases(scenarios, { targets: ['many-partitions/1', 'read-hot'], isQuick: true, spinners: 'on' });
  expect(typeof runs === 'string' ? runs : runs.map(({ spinners }) => spinners)).toEqual([['on'], ['none']]);
});

test('plans cases with durable acknowledgements both with and without spinners', () => {
  const targets = [
    'kafka-produce/100 B',
    'kafka-produce-synced/1 partition',
    'kafka-partitions',
    'websocket-produce/synced',
    'websocket-guarantees/synced',
    'kafka-guarantees/synced',
    'websocket-shapes/64 synced producers',
    'kafka-shapes/1 MiB synced records',
  ];
  const runs = planCases(scenarios, { ...all, targets });
  expect(typeof runs === 'string' ? runs : runs.map(({ spinners }) => spinners)).toEqual(targets.map(() => ['off', 'on']));
  const unsynced = planCases(scenarios, { ...all, targets: ['websocket-produce/page cache'] });
  expect(typeof unsynced === 'string' ? unsynced : unsynced.map(({ spinners }) => spinners)).toEqual([['none']]);
});

test('every scaling curve has at least two points, and beside-idle has four per idle resource', () => {
  const curves = new Map<string, number>();
  for (const { name, growsWith, cases } of scenarios) {
    for (const row of growsWith === undefined ? [] : cases) {
      const curve = `${name}${row.name.replace(/^\d+/, '').replace(/s$/, '')}`;
      curves.set(curve, (curves.get(curve) ?? 0) + 1);
    }
  }
  expect([...curves].filter(([, count]) => count < 2)).toEqual([]);
  const resources = ['partition', 'connection', 'segment', 'group'];
  expect(resources.map((resource) => curves.get(`beside-idle ${resource}`))).toEqual([4, 4, 4, 4]);
});

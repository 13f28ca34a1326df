import { expect, test } from 'vitest';
import { scenarios } from '../scenarios/table.js';
import { type CaseSelection, planCases } from './plan.js';

const all: CaseSelection = { names: [], coresAwake: 'both' };
const namesOf = (choice: CaseSelection) => {
  const runs = planCases(scenarios, choice);
  return typeof runs === 'string' ? runs : runs.map((run) => `${run.scenario.name}/${run.case}`);
};

test('plans every case of every scenario once', () => {
  const names = namesOf(all);
  expect(names).toContain('cluster/kill');
  expect(new Set(names).size).toBe(names.length);
});

test('selects a scenario or a single case by name', () => {
  expect(namesOf({ ...all, names: ['cluster'] })).toEqual(['cluster/produce 1 KiB', 'cluster/kill']);
  expect(namesOf({ ...all, names: ['cluster/kill', 'cold-start'] })).toHaveLength(2);
});

test('rejects an unknown name, even next to a valid one', () => {
  expect(namesOf({ ...all, names: ['cold-start', 'cold-strat'] })).toMatch(/^unknown scenario cold-strat:/);
});

test('plans only the chosen cores-awake mode, and keeps cases that have no cores-awake mode', () => {
  const runs = planCases(scenarios, { names: ['many-groups/1', 'cold-start'], coresAwake: 'on' });
  expect(typeof runs === 'string' ? runs : runs.map(({ coresAwake }) => coresAwake)).toEqual([['none'], ['on']]);
});

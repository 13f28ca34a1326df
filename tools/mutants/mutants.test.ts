import { expect, test } from 'vitest';
import { chooseMutants } from './choose.ts';
import { problemsOf } from './fit.ts';
import { withSwitches } from './switches.ts';
import { type Mutant, readTable } from './table.ts';

const mutant = (overrides: Partial<Mutant>): Mutant => ({
  name: 'no lock',
  file: 'storage/journal/space.rs',
  find: 'journal_size.saturating_sub(',
  replace: 'journal_size.saturating_add(',
  killedBy: ['storage::journal::space::tests::live_writes_never_overlap'],
  ...overrides,
});

test('a mutant is valid if its text occurs once and its tests exist', () => {
  expect(problemsOf([mutant({})])).toEqual([]);
});

test.each([
  [{ find: 'a text that is nowhere' }, /occurs 0 times/],
  [{ find: 'self.' }, /occurs \d+ times/],
  [{ file: 'storage/journal/nowhere.rs' }, /does not exist/],
  [{ killedBy: ['storage::journal::space::tests::gone'] }, /test .* does not exist/],
  [{ killedBy: [] }, /names no test/],
  [{ replace: 'journal_size.saturating_sub(' }, /changes nothing/],
  [{ find: 'pub const JOURNAL_START: u64' }, /must be inside a function/],
])('reports a stale mutant: %j', (overrides, message) => {
  expect(problemsOf([mutant(overrides)]).join('\n')).toMatch(message);
});

test('reports duplicate mutant names', () => {
  expect(problemsOf([mutant({}), mutant({})])).toEqual(['two mutants are named "no lock"']);
});

test('a function gets one copy of its body for each of its mutants, and other functions stay as they are', () => {
  const untouched = 'trait T {\n    fn declared(&self);\n}\n\nfn other() {\n    other();\n}\n\n';
  const signature = 'impl S {\n    pub async fn f(\n        id: [u8; 2],\n    ) -> u8 {\n';
  const mutants = [mutant({ name: 'a', find: '1', replace: '3' }), mutant({ name: 'b', find: ' + ', replace: ' - ' })];
  const changed = withSwitches(`${untouched}${signature}        1 + 2\n    }\n}\n`, mutants);
  expect(changed.startsWith(untouched + signature)).toBe(true);
  expect(changed.slice((untouched + signature).length).replace(/\s+/g, ' ')).toBe(
    'match crate::active_mutant() { "a" => { 3 + 2 } "b" => { 1 - 2 } _ => { 1 + 2 } } } } ',
  );
});

test('the seed determines the order, and a target selects by substring', () => {
  const table = ['ack early', 'no sync', 'no lock', 'gap'].map((name) => mutant({ name }));
  const namesOf = (seed: string, targets: readonly string[]) => chooseMutants(table, { seed, targets }).map(({ name }) => name);
  expect(namesOf('1', [])).toEqual(namesOf('1', []));
  expect(new Set(Array.from({ length: 20 }, (_, seed) => namesOf(String(seed), []).join())).size).toBeGreaterThan(1);
  expect(namesOf('1', ['no ']).sort()).toEqual(['no lock', 'no sync']);
});

// The table has a mutant for each rule in durability.md, plus the initial list from the project's foundation.
test('the table has at least twenty mutants', () => {
  expect(readTable().length).toBeGreaterThanOrEqual(20);
});

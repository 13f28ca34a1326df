import { expect, test } from 'vitest';
import { byCargo, byExitCode, byRuns, bySeeds, byVitest } from './tally.ts';

const counts = (passed: number, failed: number) => ({ passed, failed, skipped: 0 });

test('cargo: sums the results of all binaries and counts ignored tests as failed', () => {
  const output = [
    'test result: ok. 12 passed; 0 failed; 0 ignored; 0 measured; 0 filtered out; finished in 0.00s',
    'test result: FAILED. 3 passed; 1 failed; 2 ignored; 0 measured; 0 filtered out; finished in 0.00s',
  ].join('\n');
  expect(byCargo({ exitCode: 101, output })).toEqual(counts(15, 3));
});

test('vitest: counts skipped and todo tests as failed', () => {
  const output = ' Test Files  1 failed | 2 passed (3)\n      Tests  1 failed | 12 passed | 2 skipped | 1 todo (16)\n';
  expect(byVitest({ exitCode: 1, output })).toEqual(counts(12, 4));
});

test('vitest: does not count filtered-out tests as failed', () => {
  const output = '      Tests  1 failed | 15 passed | 41 skipped (57)\n';
  expect(byVitest({ exitCode: 1, output }, true)).toEqual(counts(15, 1));
});

test('vitest: a file that does not load fails the stage although no test failed', () => {
  const output = ' Test Files  1 failed | 2 passed (3)\n      Tests  12 passed (12)\n';
  expect(byVitest({ exitCode: 1, output })).toEqual(counts(12, 1));
});

test('campaigns: uses the last summary line', () => {
  expect(byRuns({ exitCode: 0, output: '5 run, 0 failed\nmore\n300 run, 0 failed\n' })).toEqual(counts(1, 0));
  expect(byRuns({ exitCode: 1, output: '300 run, 2 failed\n' })).toEqual(counts(0, 2));
  expect(bySeeds({ exitCode: 1, output: '20 run, 1 failed\n' })).toEqual(counts(20, 1));
});

test('output without results is a failure regardless of the exit code', () => {
  for (const count of [byCargo, byVitest, byRuns, bySeeds]) {
    expect(count({ exitCode: 0, output: '' })).toEqual(counts(0, 1));
  }
  expect(byRuns({ exitCode: 0, output: '0 run, 0 failed\n' })).toEqual(counts(0, 1));
  expect(byCargo({ exitCode: 0, output: 'test result: ok. 0 passed; 0 failed; 0 ignored' })).toEqual(counts(0, 1));
});

test('a non-zero exit code is a failure even after a passing summary', () => {
  expect(byRuns({ exitCode: 139, output: '300 run, 0 failed\n' })).toEqual(counts(0, 1));
  expect(byExitCode({ exitCode: 2, output: 'fine' })).toEqual(counts(0, 1));
});

import { expect, test } from 'vitest';
import { scenarios } from '../scenarios/table.js';
import { help, parseOptions } from './options.js';
import { planCases } from './plan.js';

test('defaults', () => {
  expect(parseOptions([])).toEqual({
    targets: [],
    spinners: 'both',
    isQuick: false,
    isGate: false,
    wantsSystemCalls: false,
    wantsCounterCheck: false,
    wantsHelp: false,
  });
});

test('accepts comma-separated and repeated --target values', () => {
  expect(parseOptions(['--target', 'a,b', '--target', 'c', '--gate'])).toMatchObject({ targets: ['a', 'b', 'c'], isGate: true });
});

test('parses --scenario as an alias of --target, and the soak options', () => {
  expect(parseOptions(['--scenario', 'a', '--target', 'b/c'])).toMatchObject({ targets: ['b/c', 'a'] });
  expect(parseOptions(['--soak'])).toMatchObject({ soak: { seconds: 600, rate: undefined } });
  expect(parseOptions(['--soak', '--seconds', '60', '--rate', '500'])).toMatchObject({ soak: { seconds: 60, rate: 500 } });
});

test('parses --budget as a positive number of minutes', () => {
  expect(parseOptions(['--budget', '30', '--system-calls'])).toMatchObject({ budgetSeconds: 1800, wantsSystemCalls: true });
  for (const budget of ['0', 'soon']) expect(parseOptions(['--budget', budget])).toBe('--budget is a number of minutes');
});

test('returns an error message for invalid arguments', () => {
  for (const args of [
    ['--spinners', 'maybe'],
    ['--fast'],
    ['--json'],
    ['word'],
    ['--soak', '--seconds', 'ten'],
    ['--soak', '--rate', '0'],
  ])
    expect(parseOptions(args)).toBeTypeOf('string');
});

test('parses the example in the help text', () => {
  const [, example = ''] = /^example: npm run bench -- (.*)$/m.exec(help) ?? [];
  const options = parseOptions(example.split(' '));
  expect(options).toMatchObject({ isQuick: true });
  if (typeof options !== 'string') expect(planCases(scenarios, options)).toHaveLength(2);
});

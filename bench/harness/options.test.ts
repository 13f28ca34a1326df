import { expect, test } from 'vitest';
import { scenarios } from '../scenarios/table.js';
import { help, parseOptions } from './options.js';
import { planCases } from './plan.js';

test('without arguments, selects every scenario in both modes', () => {
  expect(parseOptions([])).toEqual({
    names: [],
    topicConfigs: [],
    coresAwake: 'both',
    isQuick: false,
    failsOnMiss: false,
    wantsSystemCalls: false,
    wantsHelp: false,
  });
});

test('accepts comma-separated and repeated --scenario values', () => {
  const args = ['--scenario', 'a,b', '--scenario', 'c', '--fail-on-miss'];
  expect(parseOptions(args)).toMatchObject({ names: ['a', 'b', 'c'], failsOnMiss: true });
});

test('parses --time-budget as a positive number of minutes', () => {
  expect(parseOptions(['--time-budget', '30', '--count-syscalls'])).toMatchObject({
    budgetSeconds: 1800,
    wantsSystemCalls: true,
  });
  for (const budget of ['0', 'soon'])
    expect(parseOptions(['--time-budget', budget])).toBe('--time-budget must be a positive number of minutes');
});

test('makes the path of --against absolute, and collects every --topic-config', () => {
  const args = ['--against', 'old', '--topic-config', 'a=1', '--topic-config', 'b=x,y'];
  expect(parseOptions(args)).toMatchObject({ against: `${process.cwd()}/old`, topicConfigs: ['a=1', 'b=x,y'] });
});

test('returns an error message for invalid arguments', () => {
  for (const args of [['--keep-cores-awake', 'maybe'], ['--fast'], ['--json'], ['word'], ['--topic-config', 'retention.ms']])
    expect(parseOptions(args)).toBeTypeOf('string');
});

test('parses the example in the help text', () => {
  const [, example = ''] = /^example: npm run bench -- (.*)$/m.exec(help) ?? [];
  const options = parseOptions(example.split(' '));
  expect(options).toMatchObject({ isQuick: true });
  if (typeof options !== 'string') expect(planCases(scenarios, options)).toHaveLength(2);
});

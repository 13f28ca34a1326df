import { expect, test } from 'vitest';
import { command } from '#ts/cli/commands/bench';
import { scenarios } from '../scenarios/table.js';
import { parseOptions } from './options.js';
import { planCases } from './plan.js';

test('parses every option that `millrace bench` accepts', () => {
  for (const [name, spec] of Object.entries(command.options)) {
    const value = spec.kind === 'choice' ? spec.choices[0] : name === 'topic-config' ? 'a=1' : '60';
    expect(parseOptions(spec.kind === 'flag' ? [`--${name}`] : [`--${name}`, value ?? ''])).toBeTypeOf('object');
  }
});

test('the example in the help text names existing cases', () => {
  const options = parseOptions(command.example.split(' ').slice(2));
  expect(typeof options === 'string' ? options : planCases(scenarios, options)).toHaveLength(2);
});

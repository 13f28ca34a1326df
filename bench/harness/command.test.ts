import { expect, test } from 'vitest';
import { scenarios } from '../scenarios/table.js';
import { help, parseOptions } from './options.js';
import { planCases } from './plan.js';

test('the example in the help text names existing cases', () => {
  const [, example = ''] = /^example: npm run bench -- (.+)$/m.exec(help) ?? [];
  const options = parseOptions(example.split(' '));
  expect(typeof options === 'string' ? options : planCases(scenarios, options)).toHaveLength(2);
});

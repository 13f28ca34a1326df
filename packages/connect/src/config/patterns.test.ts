import { expect, test } from 'vitest';
import { parseRegex, wildcardPattern } from './patterns.js';

test('patterns that would make a backtracking engine hang are matched', () => {
  const name = 'a'.repeat(200);
  expect(parseRegex('(a+)+b').testExact(name)).toBe(false);
  expect(wildcardPattern(`${'*a'.repeat(50)}b`).test(name)).toBe(false);
});

test('only * and ? are wildcards', () => {
  const names = ['a.(1)-x.log', 'a.(1)-xy.log', 'ab(1)-x.log', 'a\\b'];
  expect(names.filter(wildcardPattern('a.(*)-?.log').test)).toEqual(['a.(1)-x.log']);
  expect(names.filter(wildcardPattern('a\\*').test)).toEqual(['a\\b']);
});

test.each(['(?!a)b', '(a{100}){100}', '[\u0100-\uffff]'])('the expression %s is rejected', (text) => {
  expect(() => parseRegex(text)).toThrow('The expression');
});

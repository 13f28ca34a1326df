import { expect, test } from 'vitest';
import { suggestion } from './nearest.js';

const commands = ['doctor', 'log dump', 'log verify', 'start'];

test.each([
  ['docter', 'doctor'],
  ['log verfy', 'log verify'],
  ['strat', 'start'],
  ['log verfy', 'log verify'],
])('%s means %s', (typed, meant) => {
  expect(suggestion(typed, commands)).toBe(`; did you mean ${meant}?`);
});

test.each(['', 'x', 'benchmark', 'consume'])('makes no suggestion for %j', (typed) => {
  expect(suggestion(typed, commands)).toBe('');
});

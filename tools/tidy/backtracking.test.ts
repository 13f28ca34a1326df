import { expect, test } from 'vitest';
import { superLinearReason } from './backtracking.ts';

test.each([
  /\s+$/,
  /a*b/,
  /(ab)*c/,
  /^[0-9a-f:.]*:[0-9a-f:.]*$/i,
  /^(a+)+$/,
  /^(a|a)*$/,
  /^(a|ab|b)*$/,
  /^(x(a?|b?))*$/,
  /^a*A*$/i,
  /^(?:a*b|a)*/,
  /^\s*x/m,
  /\$\{[^}]*\}/g,
  /"(?:[^"\\]|\\.)*"/g,
  /a(?=a*)/g,
  /a+\b/,
  /a{1,500}b/,
  /^\p{L}*[一-十]*$/u,
  /(?<=a+)b/,
  /(a+)\1/,
])('%s may take more than linear time', (pattern) => {
  expect(superLinearReason(String(pattern))).toBeDefined();
});

test.each([
  /\s+/g,
  /^a*b/,
  /a*b/y,
  /^a*A*$/,
  /(a+)+/,
  /"[^"]*"/g,
  /"(?:[^"\\]|\\.)*"?/g,
  /^ *x/m,
  /^(\/\w+)+$/,
  /\d{1,5}$/,
  /,(?=\s*\})/g,
])('%s takes linear time', (pattern) => {
  expect(superLinearReason(String(pattern))).toBeUndefined();
});

import { expect, test } from 'vitest';
import { type MemberEvent, violationsOf } from './member-history.js';

/** Checks a history of three records. Each step is `member type [offset]`, and takes place after the one before. */
function check(steps: string): readonly string[] {
  const events = steps.split(', ').map((step, at) => {
    const [member, type, offset] = step.split(' ');
    return {
      member,
      type,
      partition: 0,
      offset: Number(offset),
      key: `${Number(offset) % 2}`,
      at,
      finishedAt: at,
    } as MemberEvent;
  });
  const violations = violationsOf({ events, endOffsets: [3], isConcurrent: (member) => member === 'c' });
  return violations.map((text) => text.split(': ')[1] ?? '');
}

test.each([
  ['a assigned, a processed 0, a committed 1, a processed 1, b assigned, a lost, b processed 1, b processed 2', []],
  ['c assigned, c processed 1, c processed 0, c processed 2', []],
  ['c assigned, c processed 1, c processed 2, c processed 0', ['non-monotonic poll']],
  ['a assigned, a processed 0, a processed 1, a processed 1, a processed 2', ['non-monotonic poll']],
  ['a assigned, a processed 0, a processed 2', ['poll skip', 'never processed']],
  ['a assigned, a processed 0, b assigned, a processed 1, b processed 2', ['two owners']],
  ['a assigned, a processed 0, b assigned, a revoked, b processed 1, b processed 2', ['two owners']],
  ['a assigned, a processed 0, a processed 1, a lost, a processed 2', ['not an owner']],
  ['a assigned, a processed 0, a committed 2, a processed 1, a processed 2', ['committed before it was processed']],
  [
    'a assigned, a processed 0, a committed 1, b assigned, b processed 0, b processed 1, b processed 2',
    ['processed after it was committed'],
  ],
])('the history "%s" has the violations %j', (steps, expected) => {
  expect(check(steps)).toEqual(expected);
});

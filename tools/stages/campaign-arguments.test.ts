import { expect, test } from 'vitest';
import { parseCampaignArguments } from './campaign-arguments.ts';

test('parses known options in both spellings and passes the rest to the targets', () => {
  const args = ['--seed', '7', '--gate', '--seconds=5', '--target', 'a', '--target=b', 'x', '--list=1'];
  const expected = { seed: '7', resumes: false, seconds: 5, targets: ['a', 'b'], rest: ['--gate', 'x', '--list=1'] };
  expect(parseCampaignArguments(args)).toEqual({ ...expected, usesTestBuild: false });
  expect(parseCampaignArguments(['--test-build', ...args])).toEqual({ ...expected, usesTestBuild: true });
  expect(parseCampaignArguments(['--resume'])).toMatchObject({ resumes: true, usesTestBuild: false, rest: [] });
});

test.each([
  [['--seed'], '--seed requires a value'],
  [['--seconds', 'soon'], '--seconds must be a positive number, not "soon"'],
  [['--seconds', '0'], '--seconds must be a positive number, not "0"'],
])('rejects %j', (args, message) => {
  expect(parseCampaignArguments(args)).toBe(message);
});

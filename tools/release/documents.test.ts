import { expect, test } from 'vitest';
import { withoutDeadLinks } from './documents.ts';

const missingFile = (link: string) => (link === 'kept.md' ? undefined : `bench/${link}`);

test.each([
  ['[the `load`\ntest](a.md "title")', 'the `load`\ntest (`bench/a.md` in the repository)'],
  ['[`bench/a.md`](a.md)', '`bench/a.md` in the repository'],
  ['![A chart](a.svg)', 'A chart (`bench/a.svg` in the repository)'],
  ['[results][r]\n\n[r]: a.md "title"\n', 'results (`bench/a.md` in the repository)\n\n'],
])('the dead link %j becomes text with its path', (markdown, expected) => {
  expect(withoutDeadLinks(markdown, missingFile)).toBe(expected);
});

test('live links and code are unchanged', () => {
  const markdown = '[a](kept.md) [b][k] `calls[0](x)`\n```js\ncalls[0](x);\n```\n[k]: kept.md\n';
  expect(withoutDeadLinks(markdown, missingFile)).toBe(markdown);
});

// Compares the stable surface of the code (../stable-surface.ts) with the checked-in list of what has been promised.
// After the first release, `npm run generate` only adds to that list, so that breaking a promise takes an edit by hand, which a
// reviewer sees. Until then nothing is promised, and it rewrites the list.

import type { Finding, Tree } from './tree.ts';

export const surfacePath = 'test/fixtures/stable-surface.txt';
export const baselinePath = 'test/fixtures/baseline-release.txt';

/** Returns the tag of the latest release, given the text of `baselinePath`. `.ci/release tag` writes it there. */
export const releasedTagIn = (baseline: string): string | undefined => (baseline.trim() === 'none' ? undefined : baseline.trim());

/** The promised items, by subject. A subject starts with its kind, such as `kafka Produce`. An item has no spaces. */
export type Surface = ReadonlyMap<string, ReadonlySet<string>>;

const header = `# What later releases must keep: see docs/reference/stability.md. Each line is a subject and its items.
# "npm run generate" writes it. After the first release, that only adds items: remove one by hand, and only as that page allows.
`;

const deprecate = 'keep the old form working beside the new one';
const gate = 'a node of the previous release relies on it, so add an optional field or a new call, behind a new metadata version';

/** What to do instead of changing an item, by the kind of its subject. */
const advice: Readonly<Record<string, string>> = {
  format: 'users have these bytes, so restore the file and the encoder, and add a new version of the format beside it',
  metadata: 'a released metadata version never changes, so put new records and features in the next one',
  peer: gate,
  websocket: 'restore it, and add a field or message with a new number',
};

/** Parses the checked-in list of stable items. It skips comments and merge markers, so regenerating resolves a conflict. */
function parse(list: string): Map<string, Set<string>> {
  const surface = new Map<string, Set<string>>();
  for (const [, subject = '', items = ''] of list.matchAll(/^([a-z][^:\n]*): (.+)$/gm))
    surface.set(subject, new Set([...(surface.get(subject) ?? []), ...items.trim().split(' ')]));
  return surface;
}

const isReleased = (tree: Tree) => releasedTagIn(tree.get(baselinePath) ?? '') !== undefined;

/** Returns the list with the items of the code, and with those that a release has promised. */
export function updatedList(tree: Tree, current: Surface): string {
  const listed = parse(isReleased(tree) ? (tree.get(surfacePath) ?? '') : '');
  const lines = [...new Set([...listed.keys(), ...current.keys()])].sort().map((subject) => {
    const items = new Set([...(current.get(subject) ?? []), ...(listed.get(subject) ?? [])]);
    return `${subject}: ${[...items].join(' ')}\n`;
  });
  return header + lines.join('');
}

const missingFrom = (surface: Surface, subject: string, items: ReadonlySet<string>) =>
  [...items].filter((item) => !surface.get(subject)?.has(item)).join(' ');

/** Checks that the code still has every listed item, and that every item of the code is listed. */
export function* surfaceIsKept(tree: Tree, current: Surface): Generator<Finding> {
  const listed = parse(tree.get(surfacePath) ?? '');
  for (const [subject, items] of listed) {
    const lost = missingFrom(current, subject, items);
    if (lost === '') continue;
    const instead = advice[subject.split(' ')[0] ?? ''] ?? deprecate;
    const exception =
      'If no release has had it, or docs/reference/stability.md allows the change, delete it from this list by hand';
    const text = isReleased(tree)
      ? `"${subject}" is stable, but ${lost} was removed or changed: ${instead}. ${exception}`
      : `"${subject}" has lost ${lost}: run npm run generate`;
    yield { path: surfacePath, text };
  }
  for (const [subject, items] of current) {
    const added = missingFrom(listed, subject, items);
    if (added !== '') yield { path: surfacePath, text: `"${subject}" has gained ${added}: run npm run generate to promise that` };
  }
}

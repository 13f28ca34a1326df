import { posix } from 'node:path';
import { fileSizes } from './file-sizes.ts';
import { type Finding, isText, matchingLines, type Rule, type Tree } from './tree.ts';

const sourceMap = 'docs/internals/source-map.md';
const code = /\.(tsx?|css|html|mjs|js|rs|c|sh|proto|toml|json)$|^\.ci\/run$/;

/** Checks that the source map lists every TypeScript folder and every top-level Rust module. */
export const folderMap: Rule = function* (tree) {
  const map = tree.get(sourceMap) ?? '';
  for (const folder of foldersOf(tree)) {
    const mustBeListed = /^((ts|tools)\/|(packages|native\/src)\/[^/]+$|packages\/[^/]+\/src\/)/.test(folder);
    if (mustBeListed && !map.includes(`\`${folder}/\``)) yield { path: sourceMap, text: `\`${folder}/\` is not listed` };
  }
};

/** Checks the relative links and the source paths in documents. */
export const documentedPathsExist: Rule = function* (tree) {
  const folders = foldersOf(tree);
  // The tree holds only text files, so links to images cannot be checked.
  const exists = (target: string) =>
    posix.extname(target) === ''
      ? folders.has(target.replace(/\/$/, '')) || tree.has(target)
      : tree.has(target) || !isText.test(target);
  for (const [path, content] of tree) {
    if (!path.endsWith('.md')) continue;
    const sources = [...content.matchAll(/`((?:ts|packages|tools|native\/src|test)\/[\w./-]*)`/g)].map(
      ([, source = '']) => source,
    );
    const links = [...content.matchAll(/\]\(([\w./-]+)[)#]/g)].map(([, link = '']) => posix.join(posix.dirname(path), link));
    for (const target of [...sources, ...links]) if (!exists(target)) yield { path, text: `${target} does not exist` };
  }
};

/**
 * Checks the tests that documents cite as evidence. A citation is a file in backticks, followed by the start of one or more
 * test names in double quotes. `documentedPathsExist` reports a missing file.
 */
export const citedTestsExist: Rule = function* (tree) {
  for (const [path, content] of tree) {
    if (!path.endsWith('.md')) continue;
    for (const [, file = '', names = ''] of content.matchAll(/`([\w./-]+\.(?:ts|rs))`((?:,? "[^"]+")+)/g)) {
      const source = tree.get(file);
      if (source === undefined) continue;
      const declared = [...source.matchAll(file.endsWith('.rs') ? rustTestName : vitestName)].map(([, name = '']) => name);
      for (const [, cited = ''] of names.matchAll(/"([^"]+)"/g)) {
        if (!declared.some((name) => name.startsWith(cited))) yield { path, text: `${file} has no test named "${cited}…"` };
      }
    }
  }
};

const rustTestName = /#\[test\]\s*fn (\w+)/g;
/** The first argument of `test(`, or of the call after `test.each(…)` and the like, with the rest of its line. */
const vitestName = /(?:\btest(?:\.concurrent)?|\))\(\s*['"`](.*)/g;

function foldersOf(tree: Tree): ReadonlySet<string> {
  const folders = new Set<string>();
  for (const path of tree.keys()) {
    for (let at = posix.dirname(path); at !== '.'; at = posix.dirname(at)) folders.add(at);
  }
  return folders;
}

// The markers are split in two so that this file does not match its own rule.
const leftForLater = new RegExp(`\\b(${['TO', 'FIX', 'XX', 'HA'].map((a, i) => a + ['DO', 'ME', 'X', 'CK'][i]).join('|')})\\b`);
const switchedOff = new RegExp(`\\b(it|test|describe)\\.(${['skip', 'todo', 'only'].join('|')})\\b|#\\[${'ignore'}`);

/** Forbids markers of unfinished work. Unlike most rules it also checks comments, where such markers are written. */
export const nothingLeftForLater: Rule = function* (tree) {
  for (const [path, content] of tree) {
    if (!code.test(path)) continue;
    for (const [index, line] of content.split('\n').entries()) {
      if (leftForLater.test(line))
        yield { path, line: index + 1, text: 'unfinished work marker: do the work now, or record it in docs/STATUS.md' };
    }
  }
};

export const noTestSwitchedOff: Rule = (tree) =>
  matchingLines(tree, { in: code, pattern: switchedOff, text: 'tests must not be skipped, ignored or focused' });

export const noMachinePaths: Rule = (tree) =>
  matchingLines(tree, {
    in: code,
    notIn: /\.test\.ts$/,
    pattern: /(^|[^\w./-])\/(home|root|Users)\/\w/,
    text: 'absolute path that is specific to one machine',
  });

/** Checks that every upper-case document name mentioned in code or docs exists. */
export const documentsExist: Rule = function* (tree) {
  for (const [path, content] of tree) {
    if (!code.test(path) && !path.endsWith('.md')) continue;
    for (const [index, line] of content.split('\n').entries()) {
      for (const [name] of line.matchAll(/\b(?<![\w./-])[A-Z]+(?:-[A-Z]+)*\.md\b/g)) {
        if (!tree.has(name) && !tree.has(`docs/${name}`)) yield { path, line: index + 1, text: `${name} does not exist` };
      }
    }
  }
};

export const lockNamesNoRegistry: Rule = (tree) =>
  matchingLines(tree, {
    in: /^package-lock\.json$/,
    pattern: /^\s*"resolved": "(?!packages\/)/,
    text: 'the lock file must not name a registry: packages are pinned by hash, and each machine chooses its registry',
  });

/** A command or URL that fetches one of our names from a public registry. A path such as `./millrace-1.0.0.tgz` is not a name. */
const fetchesOurName =
  /\b(?:npx|bunx|(?:npm|pnpm|yarn|bun|deno) (?:install|i|add|exec|dlx))(?: [\w@/:.=-]+)*? (?:npm:)?(?:@millrace\/\w+|millrace)(?![\w/-])|(?:unpkg\.com|esm\.sh|jsdelivr\.net\/npm)\/@?millrace/;

/** Delete this rule once the first release is published. Until then, anyone could publish under our names. */
export const noInstallByName: Rule = function* (tree) {
  for (const [path, content] of tree) {
    if (path.endsWith('.test.ts')) continue;
    for (const [index, line] of content.split('\n').entries()) {
      if (line.includes('millrace') && fetchesOurName.test(line))
        yield {
          path,
          line: index + 1,
          text: "our names are not registered yet, so this could run a stranger's package: name a file",
        };
    }
  }
};

const linesMax = 700;

/** Files above the line limit must be split. Files listed in file-sizes.ts may shrink but not grow. */
export const fileSizeRatchet: Rule = function* (tree) {
  for (const [path, content] of tree) {
    if (
      !/^(ts|packages|tools|native\/src|test|bench)\/.*\.(tsx?|mjs|rs)$/.test(path) ||
      /(generated|golden|\.test\.ts$)/.test(path)
    )
      continue;
    yield* sizeFinding(path, linesOf(content));
  }
  for (const path of fileSizes.keys()) {
    if (!tree.has(path)) yield { path, text: 'no longer exists: remove it from tools/tidy/file-sizes.ts' };
  }
};

function* sizeFinding(path: string, lines: number): Generator<Finding> {
  const allowed = fileSizes.get(path);
  const limit = allowed ?? linesMax;
  if (lines > limit) yield { path, text: `${lines} lines exceed the limit of ${limit}: split the file` };
  else if (allowed !== undefined && lines <= linesMax)
    yield { path, text: 'is within the limit again: remove it from tools/tidy/file-sizes.ts' };
}

// Rust unit tests at the end of a file do not count.
function linesOf(content: string): number {
  const tests = content.search(/^#\[cfg\((all\()?test\b/m);
  return (tests < 0 ? content : content.slice(0, tests)).split('\n').length;
}

import { execFileSync } from 'node:child_process';
import { readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';

/** The repository as a map from path to file content. Tests build one by hand to plant a violation. */
export type Tree = ReadonlyMap<string, string>;

export interface Finding {
  readonly path: string;
  readonly line?: number;
  readonly text: string;
}

export type Rule = (tree: Tree) => Iterable<Finding>;

export const isText = /\.(tsx?|css|html|mjs|js|json|rs|c|toml|md|sh|yml|yaml|proto|txt|svg)$|(^|\/)(run|LICENSE|Containerfile)$/;

/** Lists the files that git would commit: tracked and new files, but not ignored ones. */
export function listFiles(root: string): string[] {
  const options = { cwd: root, encoding: 'utf8', maxBuffer: 64 << 20 } as const;
  const names = execFileSync('git', ['ls-files', '--cached', '--others', '--exclude-standard', '-z'], options).split('\0');
  return names.filter((name) => statSync(join(root, name), { throwIfNoEntry: false })?.isFile()).sort();
}

/** Reads the text files among them. */
export function readTree(root: string): Tree {
  return new Map(
    listFiles(root)
      .filter((path) => isText.test(path))
      .map((path) => [path, readFileSync(join(root, path), 'utf8')]),
  );
}

export interface Search {
  readonly in: RegExp;
  readonly notIn?: RegExp;
  readonly pattern: RegExp;
  readonly text: string;
}

/** Reports every line that matches a forbidden pattern in the selected files. Whole-line comments are exempt. */
export function* matchingLines(tree: Tree, search: Search): Generator<Finding> {
  for (const [path, content] of tree) {
    if (!search.in.test(path) || search.notIn?.test(path) === true) continue;
    for (const [index, line] of content.split('\n').entries()) {
      if (search.pattern.test(line) && !/^\s*(\/\/|\*|\/\*)/.test(line)) yield { path, line: index + 1, text: search.text };
    }
  }
}

export const testFile = /\.(test|bench)\.ts$|^(test|bench)\//;

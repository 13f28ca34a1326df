// Decides whether a recorded result still stands. A stage's fingerprint is a hash of its command, the product, and the stage's
// own files.
//
// The own files are the stage's inputs, and every file or folder that they name in a string, directly or through other modules.
// That finds imports, and also the worker scripts, Java sources and documents that a test opens by path. A string that only looks
// like a path costs a needless run. A path that is assembled from several strings can be missed, which is why all fixtures count
// as the product.

import { createHash } from 'node:crypto';
import { readFileSync, statSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { listFiles } from '../tidy/tree.js';
import type { Stage } from './stage.js';

const testFile = /\.test\.(ts|mjs)$/;
const module = /\.(tsx?|m?js)$/;
const productPath =
  /^(ts|packages|native|proto|hardware-profiles|packaging|examples|test\/fixtures|tools\/(bootstrap|release|local-cluster|examples))\/|^package(-lock)?\.json$|^Cargo\.(toml|lock)$|^tools\/(cluster|example|package|temporary-postgres)\.ts$|^config\/tsconfig/;
/** Matches a string that may be a path. Of a template, it matches the folder before the first placeholder. */
const pathLiteral = /['"`]([\w./-]+)(?:(?=['"`])|\/[\w.-]*\$\{)/g;
/** Strings that are much more often the name of a topic or a command than that of a folder. */
const commonWords = ['test', 'tools', 'bench', 'config'];
/** The environment variables that change what tests do. */
const testVariable = /(SEEDS?|RUNS|ROUNDS|KILLS|TEST_SCALE|TERABYTES)$|^MILLRACE_(HTTP_SERVER|POSTGRES)/;

const isProduct = (path: string) => productPath.test(path) && !testFile.test(path) && !/\.md$|\/usage\.mjs$/.test(path);
const hashOf = (content: string | Buffer) => createHash('sha256').update(content).digest('hex');

/** The repository's files as they were when this was created. */
export class Fingerprints {
  readonly #root: string;
  readonly #modifiedMs = new Map<string, number | undefined>();
  readonly #hashes = new Map<string, string>();
  /**
   * The files that each path stands for: the file itself, or those in the folder apart from tests. It has none of the product.
   */
  readonly #filesByPath = new Map<string, string[]>();
  /** The paths that each module names. Most of them do not exist. */
  readonly #namedPaths = new Map<string, readonly string[]>();
  readonly #product: string;

  constructor(root: string) {
    this.#root = root;
    const files = listFiles(root);
    for (const file of files) {
      this.#modifiedMs.set(file, this.#readModifiedMs(file));
      const content = readFileSync(join(root, file));
      this.#hashes.set(file, hashOf(content));
      if (isProduct(file)) continue;
      if (module.test(file)) this.#namedPaths.set(file, pathsIn(file, String(content)));
      for (let path = file; path !== '.' && !testFile.test(file); path = dirname(path))
        this.#filesByPath.set(path, [...(this.#filesByPath.get(path) ?? []), file]);
    }
    this.#product = this.#hashOfFiles(files.filter(isProduct));
  }

  of({ command, env, inputs }: Pick<Stage, 'command' | 'env' | 'inputs'>): string {
    const own = inputs === undefined ? [...this.#hashes.keys()] : this.ownFilesOf(inputs);
    const inherited = Object.entries(process.env).filter(([name]) => testVariable.test(name));
    return hashOf(JSON.stringify([process.version, command, env, inherited.sort(), this.#product, this.#hashOfFiles(own)]));
  }

  /**
   * Returns a file of the stage or the product that has been written since. The stage may then have run other code than its
   * fingerprint says.
   */
  editedFileOf({ inputs }: Pick<Stage, 'inputs'>): string | undefined {
    const all = [...this.#hashes.keys()];
    const files = inputs === undefined ? all : [...this.ownFilesOf(inputs), ...all.filter(isProduct)];
    return files.find((file) => this.#readModifiedMs(file) !== this.#modifiedMs.get(file));
  }

  #readModifiedMs(file: string): number | undefined {
    return statSync(join(this.#root, file), { throwIfNoEntry: false })?.mtimeMs;
  }

  ownFilesOf(inputs: readonly string[]): string[] {
    const files = new Set(inputs);
    // The loop also visits the files that it adds. The configuration names folders only to find the tests in them.
    for (const file of files)
      for (const path of file === 'vitest.config.ts' ? [] : (this.#namedPaths.get(file) ?? []))
        for (const named of this.#filesByPath.get(path) ?? []) files.add(named);
    return [...files].sort();
  }

  #hashOfFiles(files: readonly string[]): string {
    return hashOf(files.map((file) => `${file} ${this.#hashes.get(file)}`).join('\n'));
  }
}

/** Returns the repository paths that a module's string literals may refer to. A path in dist/ is mapped to its source file. */
function pathsIn(file: string, text: string): string[] {
  const inBench = (literal: string) => (text.includes('benchFolder') ? [join('bench', literal)] : []);
  const paths = [...text.matchAll(pathLiteral)]
    .flatMap(([, literal = '']) => [join(dirname(file), literal), ...inBench(literal), literal.replace(/^(\.\.\/)+/, '')])
    .map((path) => path.replace(/^dist\/|\/$/g, ''))
    .filter((path) => !commonWords.includes(path) && !file.startsWith(`${path}/`));
  return [...new Set(paths.flatMap((path) => [path, path.replace(/\.js$/, '.ts')]))];
}

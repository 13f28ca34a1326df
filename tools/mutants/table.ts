import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { root } from '#paths';

/** One deliberate bug, and the tests that must detect it. */
export interface Mutant {
  readonly name: string;
  /** A Rust file by its path in native/src, or a TypeScript file by its path in the repository. */
  readonly file: string;
  /** The text to replace, which must occur exactly once in the file. */
  readonly find: string;
  readonly replace: string;
  /** Full names of Rust tests, of which one must fail. For a TypeScript file it is `simulator`, of which any seed must fail. */
  readonly killedBy: readonly string[];
  /** The simulator's workload that can notice the bug, if only one can. Plans without it are skipped. */
  readonly workload?: string;
}

export const isTypeScript = ({ file }: Mutant) => file.endsWith('.ts');

const folder = join(root, 'test', 'fault', 'mutants');

/** Reads the mutants from the JSON files in test/fault/mutants, in file name order. */
export function readTable(): readonly Mutant[] {
  const names = readdirSync(folder).filter((name) => name.endsWith('.json'));
  return names.sort().flatMap((name) => mutantsOf(name, JSON.parse(readFileSync(join(folder, name), 'utf8'))));
}

function mutantsOf(name: string, rows: unknown): readonly Mutant[] {
  if (!Array.isArray(rows)) throw new Error(`test/fault/mutants/${name} must contain a JSON array`);
  return rows.map((row: Readonly<Record<string, unknown>>) => ({
    name: textOf(name, row['name']),
    file: textOf(name, row['file']),
    find: textOf(name, row['find']),
    replace: textOf(name, row['replace']),
    killedBy: linesOf(name, row['killedBy']),
    ...('workload' in row && { workload: textOf(name, row['workload']) }),
  }));
}

/** Multi-line text is written as an array of lines, which is the only readable way in JSON. */
function textOf(name: string, value: unknown): string {
  return linesOf(name, value).join('\n');
}

function linesOf(name: string, value: unknown): readonly string[] {
  const lines: readonly unknown[] = Array.isArray(value) ? value : [value];
  if (!lines.every((line) => typeof line === 'string'))
    throw new Error(`test/fault/mutants/${name}: ${JSON.stringify(value)} must be a string or an array of strings`);
  return lines;
}

import { readFileSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import type { Plugin } from 'esbuild';
import { root } from '#paths';
import { buildProgram } from '../../tools/bootstrap/program.mjs';
import { readTable } from '../../tools/mutants/table.js';
import { newDirectory } from './directory.js';

/** Builds the program with a TypeScript mutant of test/fault/mutants, and returns the path of its `millrace` script. */
export async function buildMutantProgram(name: string): Promise<string> {
  const mutant = readTable().find((each) => each.name === name);
  if (mutant === undefined) throw new Error(`test/fault/mutants has no mutant named "${name}"`);
  const mutatedPath = join(root, mutant.file);
  const contents = readFileSync(mutatedPath, 'utf8').replace(mutant.find, () => mutant.replace);
  const plugin: Plugin = {
    name: 'mutant',
    setup: (build) =>
      build.onLoad({ filter: /\.ts$/ }, ({ path }) => (path === mutatedPath ? { contents, loader: 'ts' } : undefined)),
  };
  const home = await newDirectory();
  await buildProgram(join(home, 'dist'), [plugin]);
  for (const path of ['package.json', 'node_modules', 'dist/millrace.node']) symlinkSync(join(root, path), join(home, path));
  return join(home, 'dist/cli/main.js');
}

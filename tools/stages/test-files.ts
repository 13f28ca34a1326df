// The test files that Vitest runs, the tools that they need, and the stages that run them.

import { availableParallelism } from 'node:os';
import { root } from '#paths';
import { listFiles } from '../tidy/tree.ts';
import type { OptionalTool } from './optional-tools.ts';
import type { Stage } from './stage.ts';
import { byVitest } from './tally.ts';

export const testFiles = listFiles(root).filter((path) => /\.(tests?|spec)\.[cm]?[jt]sx?$/.test(path));

export const isLong = (path: string): boolean => path.endsWith('.long.test.ts');

/** Returns the files in a folder of test/ that have these names, such as `tls tls.long`. */
export function filesIn(folder: string, names: string): readonly string[] {
  return names
    .trim()
    .split(/\s+/)
    .map((name) => `test/${folder}/${name}.test.ts`);
}

/** The tools that test files need, by their paths. The stages of test/conformance and test/packages name theirs. */
const toolsByPath: readonly (readonly [RegExp, OptionalTool])[] = [
  [/e2e\/(browser\/|node\/tracing\.long)/, 'chromium'],
  [/e2e\/(cli\/shell\.long|cluster\/sdk-transactions\.long|examples\/)/, 'curl'],
  [/e2e\/(cli\/shell\.long|security\/development)/, 'kcat'],
  [/e2e\/browser\/nginx/, 'nginx'],
  [/bench\/qualify\/qualify\.long/, 'jvm'],
  [/e2e\/cluster\/clocks|fault\/disk\/health/, 'faketime'],
  [/fault\/disk\//, 'disks'],
  [/fault\/(disk\/hung\.long|cluster\/campaign)/, 'clusterFaults'],
  [/fault\/network\//, 'tc'],
  [/fault\/network\/(broken-links|linearizability|zones)/, 'clusterFaults'],
  [/fault\/network\/zones/, 'wirefilter'],
  [/linearizability/, 'go'],
  [/fault\/network\/broken-links/, 'kcat'],
];

export const toolsOf = (path: string): readonly OptionalTool[] =>
  toolsByPath.filter(([paths]) => paths.test(path)).map(([, tool]) => tool);

/** Returns a stage that runs the files, which belong to that project of vitest.config.ts. */
export function vitestStage(name: string, project: string, paths: readonly string[], ...needs: OptionalTool[]): Stage {
  // Several stages run at once, and most files start nodes with several threads.
  const workers = Math.ceil(availableParallelism() / 4);
  return {
    name,
    command: ['node_modules/.bin/vitest', 'run', `--project=${project}`, `--maxWorkers=${workers}`],
    files: paths.map((path) => ({ path, needs: toolsOf(path) })),
    count: byVitest,
    filter: (pattern) => ['--passWithNoTests', '-t', pattern],
    needs,
  };
}

/** Keeps only some files of each stage, and the stages that still have one. */
export function withOnly(stages: readonly Stage[], isKept: (path: string) => boolean): readonly Stage[] {
  return stages
    .map((stage) => ({ ...stage, files: (stage.files ?? []).filter(({ path }) => isKept(path)) }))
    .filter(({ files }) => files.length > 0);
}

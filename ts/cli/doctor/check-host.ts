import { statSync } from 'node:fs';
import { diskOf } from '../../native/block-devices.js';
import { DataDirectory } from '../../native/log.js';
import { layoutRows } from './directory-verdicts.js';
import { type Facts, gatherFacts } from './facts.js';
import { type Row, row } from './format.js';
import { evaluateChecks } from './verdicts.js';

/** Runs all checks of `millrace doctor`. The facts are those of the first data directory. */
export async function checkHost(paths: readonly string[]): Promise<{ readonly checks: readonly Row[]; readonly facts: Facts }> {
  const all: Facts[] = [];
  for (const data of paths) all.push(await gatherFacts(data));
  const [facts, ...furtherDrives] = all as [Facts, ...Facts[]];
  const locations = all.map(({ dataDirectory: path, probedDirectory }) => {
    return { path, disk: diskOf(probedDirectory), isOnRootFilesystem: statSync(probedDirectory).dev === statSync('/').dev };
  });
  const checks = [...evaluateChecks(facts, ...furtherDrives), ...layoutRows(locations), ...paths.flatMap(formatRows)];
  return { checks, facts };
}

function formatRows(path: string): readonly Row[] {
  const failure = DataDirectory.checkFormat(path);
  return failure === undefined ? [] : [row('data format', path, 'fail', failure.message)];
}

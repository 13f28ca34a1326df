// Runs Porcupine, a linearizability checker, on the history of each key. porcupine/main.go has the model.

import { execFile } from 'node:child_process';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { dist } from '#paths';
import { installed } from '../../../bench/peers/installed.js';
import type { Operation } from './history.js';

const run = promisify(execFile);
const module = fileURLToPath(new URL('porcupine', import.meta.url));
const reports = join(dist, 'test-results/linearizability');

async function installedChecker(): Promise<string> {
  const pins = ['go.mod', 'go.sum', 'main.go'].map((name) => join(module, name));
  const home = await installed('porcupine', pins, async (draft) => {
    await run('go', ['build', '-mod=readonly', '-buildvcs=false', '-o', join(draft, 'porcupine')], { cwd: module });
  });
  return join(home, 'porcupine');
}

/**
 * Describes each key whose history Porcupine does not accept, and keeps that history and a drawing of it under `name`. A failed
 * write is left out, so reading its value is illegal.
 */
export async function findNonlinearizable(operations: readonly Operation[], name: string): Promise<readonly string[]> {
  const checker = await installedChecker();
  mkdirSync(reports, { recursive: true });
  const findings = [];
  for (const key of new Set(operations.map(({ key }) => key))) {
    const history = JSON.stringify(operations.filter((each) => each.key === key && each.outcome !== 'failed'));
    const report = join(reports, `${name}-${key}`);
    const checking = run(checker, [`${report}.html`]);
    checking.child.stdin?.end(history);
    const { stdout: verdict } = await checking;
    if (verdict === 'Ok') continue;
    writeFileSync(`${report}.json`, history);
    findings.push(`${verdict}: the history of ${key}; see ${report}.html`);
  }
  return findings;
}

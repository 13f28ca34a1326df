// Writes test/fixtures/data-directory again with the current build. Run it after an intentional change of a format:
//
// ```
//   npm run build && node test/integration/storage/format/freeze.mjs
// ```
import { spawnSync } from 'node:child_process';
import { cpSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { pack } from './packed-directory.mjs';

const path = (/** @type {string} */ relative) => fileURLToPath(new URL(relative, import.meta.url));
const main = path('../../../../dist/cli/main.js');
const runsScript = path('./workers/golden-runs.mjs');

/** @param {readonly string[]} args */
function run(args) {
  const { status, signal, stdout, stderr } = spawnSync(process.execPath, args, { encoding: 'utf8' });
  if (stderr !== '') throw new Error(`${args.join(' ')}: ${stderr}`);
  return { status, signal, stdout };
}

/**
 * Fills the data directory over several process runs.
 * @param {string} data
 * @param {string} survivors
 * @returns {Promise<readonly string[]>} the acks of the last run
 */
async function populate(data, survivors) {
  for (const name of ['first', 'clean', 'killed']) run([runsScript, name, data]);
  const { signal, stdout } = run([runsScript, 'last', data, survivors]);
  if (signal !== 'SIGKILL') throw new Error(`the last run ended with ${signal} instead of SIGKILL`);
  // Simulate a power loss by restoring the older segments, so that this fsync topic's latest appends exist only in the journals.
  cpSync(survivors, join(data, 'topics'), { recursive: true });
  return stdout.split('\n').slice(0, -1);
}

/** @param {string} scratch @param {string} packed */
async function freeze(scratch, packed) {
  const data = join(scratch, 'data');
  const acked = await populate(data, join(scratch, 'survivors'));
  const verified = run([main, 'log', 'verify', data, '--json']);
  const dumped = run([main, 'log', 'dump', data, '--json', '--records']);
  rmSync(packed, { recursive: true, force: true });
  pack(data, join(packed, 'files'));
  writeFileSync(join(packed, 'verify.json'), verified.stdout);
  writeFileSync(join(packed, 'dump.jsonl'), dumped.stdout);
  console.log(
    `${packed}: ${acked.length} acks in the last run; verify exited with ${verified.status}, dump with ${dumped.status}`,
  );
}

const packed = path('../../../fixtures/data-directory');
mkdirSync(path('../../../../target'), { recursive: true });
const scratch = mkdtempSync(path('../../../../target/freeze-'));
try {
  await freeze(scratch, packed);
} finally {
  rmSync(scratch, { recursive: true });
}

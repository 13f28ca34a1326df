// Kills a node at random moments, also during recovery, and restarts it with other settings. After each run, `log verify` and
// `log dump` must show that no acknowledged batch is lost and that no offset has changed its value.
//
// ```
//   node test/fault/crash/kill/campaign.mjs --seed S --seconds N [--rounds N] [--directory DIR]
// ```
//
// The page cache survives a kill, so this does not test syncs (durability.md rule 25). It tests ordering and recovery.
import { mkdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { History } from './history.mjs';
import { Random } from './random.mjs';
import { runRound } from './round.mjs';

/** Number of rounds on one data directory before starting with an empty one. */
const roundsPerDirectory = 12;

const { values } = parseArgs({
  options: {
    seed: { type: 'string', default: '1' },
    seconds: { type: 'string', default: '60' },
    rounds: { type: 'string', default: '1000000' },
    // Use the build folder, because the temporary directory may be on a filesystem without O_DIRECT support.
    directory: { type: 'string', default: fileURLToPath(new URL('../../../../target/kill', import.meta.url)) },
    verbose: { type: 'boolean', default: false },
  },
});

const end = performance.now() + Number(values.seconds) * 1000;
const workDirectory = join(values.directory, String(process.pid));
mkdirSync(workDirectory, { recursive: true });
let run = 0;
let failed = 0;
let acks = 0;
for (let seed = Number(values.seed); failed === 0 && isTimeLeft(); seed++) await runDirectory(seed);
if (failed === 0) rmSync(workDirectory, { recursive: true });
console.log(`${acks} acknowledged batches, none lost or changed${failed === 0 ? '' : ' before the failure'}`);
console.log(`${run} run, ${failed} failed`);
process.exitCode = failed === 0 && run > 0 ? 0 : 1;

function isTimeLeft() {
  return run < Number(values.rounds) && (run === 0 || performance.now() < end);
}

/** @param {number} seed */
async function runDirectory(seed) {
  const data = join(workDirectory, String(seed));
  const random = new Random(seed);
  const history = new History();
  for (let round = 0; round < roundsPerDirectory && isTimeLeft(); round++) {
    run += 1;
    try {
      const description = await runRound(data, random, history);
      if (values.verbose) console.log(`seed ${seed} round ${round}: ${description}`);
    } catch (error) {
      failed += 1;
      console.log(`seed ${seed}, round ${round}: ${error instanceof Error ? error.message : error}; kept in ${data}`);
      return;
    }
  }
  acks += history.ackedCount;
  rmSync(data, { recursive: true, force: true });
}

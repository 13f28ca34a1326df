// The `transactions` target of `npm run sim`. Runs consecutive seeds of the simulation until the time is up or one fails.

import { spawnSync } from 'node:child_process';
import { parseArgs } from 'node:util';

const file = 'test/integration/transactions/simulation.long.test.ts';
const { values } = parseArgs({ options: { seed: { type: 'string' }, seconds: { type: 'string' } }, strict: false });
const endMs = performance.now() + 1000 * Number(values.seconds ?? 10);
const firstSeed = Number(BigInt(values.seed ?? 1) % 2n ** 30n);

let [runCount, failedCount] = [0, 0];
do {
  const first = firstSeed + runCount;
  const count = endMs - performance.now() > 60_000 ? 500 : 30;
  const { stdout } = spawnSync(process.execPath, ['node_modules/vitest/vitest.mjs', 'run', '--reporter', 'json', file], {
    env: { ...process.env, SEEDS: `${first}-${first + count - 1}` },
    stdio: ['ignore', 'pipe', 'inherit'],
    encoding: 'utf8',
    maxBuffer: 2 ** 26,
  });
  const { numTotalTests, numFailedTests, testResults } = JSON.parse(stdout);
  for (const { status, title, failureMessages } of testResults[0].assertionResults)
    if (status === 'failed') console.log(`${title}\n${failureMessages[0]}\nReplay it with SEEDS=N-N npx vitest run ${file}`);
  runCount += numTotalTests;
  failedCount += numTotalTests === count ? numFailedTests : 1;
} while (failedCount === 0 && performance.now() < endMs);

console.log(`${runCount} run, ${failedCount} failed`);
process.exitCode = failedCount === 0 ? 0 : 1;

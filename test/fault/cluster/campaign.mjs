// Runs a real cluster under load while faults are injected, then checks what the clients saw (run.mjs). It needs root.
// options.mjs lists the options.
//
// ```
//   node test/fault/cluster/campaign.mjs --seed S --seconds N
// ```
//
// The program runs itself again in new network, process and mount namespaces. That network has no route to any other. When the
// inner process ends, in whatever way, the kernel ends all its descendants, and their namespaces and mounts disappear with them.
import { spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { installTransactor } from '../../support/transactions/transactors.mjs';
import { installSeaweedFs, installWorkloads } from './built.mjs';
import { memoryDirectory } from './nodes.mjs';
import { parseOptions } from './options.mjs';
import { FaultCampaign } from './run.mjs';

const insideVariable = 'CLUSTER_CAMPAIGN_IS_ISOLATED';

/**
 * The first process in the namespaces. It thaws any hung disk before it exits, because a node that waits for one cannot be
 * killed. Its own session keeps it alive for that when the campaign's process group is killed.
 */
const initScript = `
mount -t tmpfs tmpfs ${memoryDirectory} || exit
trap : TERM; "$@" & wait $!; status=$?
for backing in ${memoryDirectory}/*/backing; do fsfreeze --unfreeze "$backing"; done 2> /dev/null
exit $status`;

const options = parseOptions(process.argv.slice(2));
if (typeof options === 'string') {
  console.error(options);
  process.exit(2);
}
// Downloads happen on the first call, outside the namespaces.
const programs = { workloads: await installWorkloads(), transactors: new Map() };
for (const library of options.transactors) programs.transactors.set(library, await installTransactor(library));
if (options.isAcceptance) await installSeaweedFs();
process.exit(process.env[insideVariable] === undefined ? runIsolated() : await runCampaign(options));

function runIsolated() {
  const unshare = [
    'unshare',
    '--net',
    '--pid',
    '--fork',
    '--kill-child=TERM',
    '--mount-proc',
    'setsid',
    'sh',
    '-c',
    initScript,
    'sh',
  ];
  // The history of a long run has millions of records.
  const node = [process.execPath, '--max-old-space-size=8192', ...process.argv.slice(1)];
  const { status, error } = spawnSync('setpriv', ['--pdeathsig', 'KILL', ...unshare, ...node], {
    stdio: 'inherit',
    env: { ...process.env, [insideVariable]: '1' },
  });
  if (error !== undefined) console.error(`${error.message}: the campaign needs root, util-linux, iproute2 and nftables`);
  return status ?? 1;
}

/** @param {import('./options.mjs').Options} options */
async function runCampaign(options) {
  mkdirSync(options.directory, { recursive: true });
  const directory = mkdtempSync(join(options.directory, `seed-${options.seed}-`));
  const { episodesCount, isClean } = await new FaultCampaign(options, directory, programs).execute();
  if (isClean && !options.keeps) rmSync(directory, { recursive: true, force: true, maxRetries: 10 });
  else console.log(`the schedule, the history, the logs and the data of seed ${options.seed} are in ${directory}`);
  console.log(`${Math.max(episodesCount, 1)} run, ${isClean ? 0 : 1} failed`);
  return isClean ? 0 : 1;
}

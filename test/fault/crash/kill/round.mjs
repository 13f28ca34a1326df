import { spawnSync } from 'node:child_process';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { BatchRejected, writeBatches } from '../../../support/batch-writer.mjs';
import { readyNode, spawnNode } from '../../../support/node-process.mjs';
import { Random } from './random.mjs';

/** @typedef {import('./history.mjs').History} History */
/** @typedef {import('./history.mjs').DumpedBatch} DumpedBatch */

const main = fileURLToPath(new URL('../../../../dist/cli/main.js', import.meta.url));
export const topic = 'killed';
const outputSizeMax = 1 << 30;

/** A process that has not exited this long after being told to stop is considered hung. */
const hangMs = 60_000;

/** How a round ends: usually with SIGKILL, sometimes with SIGTERM under load or after the last ack. */
const endings = /** @type {const} */ (['kill', 'kill', 'kill', 'kill', 'kill', 'kill', 'interrupt', 'end']);

/**
 * Produces to a node, stops it at a random moment, and checks the result against all earlier acks.
 * @param {string} data
 * @param {Random} random
 * @param {History} history
 */
export async function runRound(data, random, history) {
  const args = randomArguments(random);
  const partitions = random.pick([1, 3, 8, 40]);
  const durability = random.pick(['fsync', 'fsync', 'fsync', 'buffered']);
  const ending = random.pick(endings);
  // The input has its own generator. How much of it is consumed depends on timing, and that must not affect the seeded choices.
  const input = batches(new Random(random.between(0, 2 ** 31)));
  const spawned = spawnNode(data, args);
  /** @type {import('../../../support/batch-writer.mjs').AckedBatch[]} */
  const acks = [];
  let isStopping = false;
  /** @type {unknown} */
  let failure;
  const writing = readyNode(spawned)
    .then((node) => writeBatches(node, input, { topic, partitions, configs: { durability }, onAck: (ack) => acks.push(ack) }))
    .catch((error) => {
      // A stopping node may reject batches, and a killed one can only close the connection.
      if (!isStopping || (ending === 'kill' && error instanceof BatchRejected)) failure = error;
    });
  await waitForRandomMoment(random, ending === 'kill', () => acks.length > 0 || failure !== undefined);
  if (ending === 'end') await writing;
  isStopping = true;
  spawned.child.kill(ending === 'kill' ? 'SIGKILL' : 'SIGTERM');
  const limit = setTimeout(() => spawned.child.kill('SIGKILL'), hangMs);
  const code = await spawned.exited;
  clearTimeout(limit);
  await writing;
  for (const ack of acks) history.recordAck(ack);
  const described = `${args.join(' ')}, ${partitions} partitions, ${durability}, ${ending}, ${acks.length} acks`;
  if (failure !== undefined) throw new Error(`${failure} after ${described}`);
  if (code !== (ending === 'kill' ? null : 0)) throw new Error(`exit code ${code} after ${described}: ${spawned.log.join('\n')}`);
  checkDirectory(data, history, ending, described);
  return described;
}

/** @param {Random} random */
function randomArguments(random) {
  const options = {
    shards: random.pick([1, 1, 2, 3]),
    io: random.pick(['uring', 'uring', 'fallback']),
    journal: random.pick(['4MiB', '4MiB', '8MiB', '64MiB']),
    'message-size-max': '1MiB',
  };
  return Object.entries(options).flatMap(([name, value]) => [`--${name}`, String(value)]);
}

/**
 * Generates batches of random records, some of them long, up to several times the size of the smallest journal in total.
 * @param {Random} random
 */
function* batches(random) {
  const sizeMax = random.pick([20, 200, 2000]);
  const countMax = random.pick([1, 7, 50, 400]);
  for (let left = random.between(1 << 16, 16 << 20), sent = 0; left > 0 && sent < 5000; sent++) {
    const size = random.chance(0.02) ? random.between(2000, 60_000) : random.between(0, sizeMax);
    const count = size > sizeMax ? 1 : random.between(1, countMax);
    left -= size * count;
    yield Array(count).fill(`${random.next()}${'x'.repeat(size)}`);
  }
}

/**
 * Waits for a random moment: during startup and recovery, soon after the first ack, or under full load.
 * @param {Random} random
 * @param {boolean} mayBeEarly
 * @param {() => boolean} hasStarted
 */
async function waitForRandomMoment(random, mayBeEarly, hasStarted) {
  if (random.chance(0.2) && mayBeEarly) return sleep(random.between(0, 1000));
  for (let waited = 0; waited < hangMs && !hasStarted(); waited += 2) await sleep(2);
  return sleep(random.chance(0.3) ? random.between(0, 10) : random.between(10, 500));
}

/**
 * Checks a stopped node's directory with `log verify` and `log dump`. Only the ending `kill` may leave a torn tail.
 * @param {string} data @param {History} history @param {string} ending @param {string} described
 */
export function checkDirectory(data, history, ending, described) {
  const verified = millrace('verify', data);
  // The process was killed before it created its directory, so there is nothing to verify.
  if (history.ackedCount === 0 && verified.status === 1) return;
  const allowed = ending === 'kill' ? [0, 3] : [0];
  const output = `${verified.stdout}${verified.stderr}`;
  if (!allowed.includes(verified.status ?? -1))
    throw new Error(`verify: exit code ${verified.status} after ${described}: ${output}`);
  const dumped = millrace('dump', data, '--json');
  if (dumped.status !== 0) throw new Error(`dump: exit code ${dumped.status} after ${described}: ${dumped.stderr}`);
  /** @type {DumpedBatch[]} */
  const batches = dumped.stdout
    .split('\n')
    .filter((line) => line !== '')
    .map((line) => JSON.parse(line))
    .filter((batch) => batch.topic === topic);
  try {
    history.check(batches);
  } catch (error) {
    throw new Error(`${error instanceof Error ? error.message : error}, after ${described}`);
  }
}

/** @param {readonly string[]} args */
function millrace(...args) {
  return spawnSync(process.execPath, [main, 'log', ...args], { encoding: 'utf8', maxBuffer: outputSizeMax });
}

import { spawnSync } from 'node:child_process';
import { setTimeout as sleep } from 'node:timers/promises';
import { AppendProcess, main } from './append-process.mjs';
import { Random } from './random.mjs';

/** @typedef {import('./history.mjs').History} History */
/** @typedef {import('./history.mjs').DumpedBatch} DumpedBatch */

const outputSizeMax = 1 << 30;

/** A process that has not exited this long after being told to stop is considered hung. */
const hangMs = 60_000;

/** How a round ends: usually with SIGKILL, sometimes with SIGINT or end of input. */
const endings = /** @type {const} */ (['kill', 'kill', 'kill', 'kill', 'kill', 'kill', 'interrupt', 'end']);

/**
 * Appends to a data directory, stops the process at a random moment, and checks the result against all earlier acks.
 * @param {string} data
 * @param {Random} random
 * @param {History} history
 */
export async function runRound(data, random, history) {
  const args = randomArguments(data, random);
  const ending = random.pick(endings);
  const child = new AppendProcess(args);
  // The input has its own generator. How much of it is consumed depends on timing, and that must not affect the seeded choices.
  const feeding = child.feed(lines(new Random(random.between(0, 2 ** 31))));
  await waitForRandomMoment(random, child);
  if (ending === 'end') {
    await feeding;
    child.endInput();
  } else {
    child.signal(ending === 'kill' ? 'SIGKILL' : 'SIGINT');
  }
  const ended = await child.ended(hangMs);
  await feeding;
  for (const line of ended.acks) history.recordAck(line);
  const described = `${args.join(' ')}, ${ending}, ${ended.acks.length} acks`;
  checkEnd(ending, ended, described);
  checkDirectory(data, history, ending, described);
  return described;
}

/** @param {string} data @param {Random} random */
function randomArguments(data, random) {
  const journal = random.pick(['1MiB', '2MiB', '8MiB', '64MiB']);
  const options = {
    data,
    topic: 'killed',
    partitions: random.pick([1, 3, 8, 40]),
    batch: random.pick([1, 7, 50, 400]),
    shards: random.pick([1, 1, 2, 3]),
    durability: random.pick(['fsync', 'fsync', 'fsync', 'buffered']),
    io: random.pick(['uring', 'uring', 'fallback']),
    journal,
  };
  return Object.entries(options).flatMap(([name, value]) => [`--${name}`, String(value)]);
}

/**
 * Generates chunks of random lines, some of them long, up to a few megabytes in total.
 * @param {Random} random
 */
function* lines(random) {
  const sizeMax = random.pick([20, 200, 2000]);
  for (let left = random.between(1 << 16, 6 << 20); left > 0; ) {
    const count = random.between(1, 200);
    const size = random.chance(0.02) ? random.between(2000, 60_000) : random.between(0, sizeMax);
    const chunk = `${random.next()}${'x'.repeat(size)}\n`.repeat(size > sizeMax ? 1 : count);
    left -= chunk.length;
    yield chunk;
  }
}

/**
 * Waits for a random moment: during startup and recovery, soon after the first ack, or under full load.
 * @param {Random} random
 * @param {AppendProcess} child
 */
async function waitForRandomMoment(random, child) {
  if (random.chance(0.2)) return sleep(random.between(0, 400));
  for (let waited = 0; waited < 10_000 && !child.hasAcked; waited += 2) await sleep(2);
  return sleep(random.chance(0.3) ? random.between(0, 10) : random.between(10, 500));
}

/** @param {string} ending @param {import('./append-process.mjs').Ended} ended @param {string} described */
function checkEnd(ending, { code, stderr }, described) {
  // An early SIGINT may arrive before the signal handler is installed.
  const expected = { kill: [null], interrupt: [130, null], end: [0] }[ending] ?? [];
  if (!expected.includes(code) || stderr !== '') throw new Error(`exit code ${code} after ${described}: ${stderr}`);
}

/** @param {string} data @param {History} history @param {string} ending @param {string} described */
function checkDirectory(data, history, ending, described) {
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
    .map((line) => JSON.parse(line));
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

// Opens and closes directories and stores in every order, on this thread and on workers, some with I/O in flight. The
// process must reach its last line and exit by itself. Arguments: an empty directory and the number of rounds.
import { once } from 'node:events';
import { join } from 'node:path';
import { Worker } from 'node:worker_threads';
import { DataDirectory, LogStore } from '#ts/native/log';
import { ensureTopic } from '../../../support/catalog.mjs';

const [root = '', rounds = '1'] = process.argv.slice(2);

const clock = { monotonicMs: () => performance.now(), wallMs: () => Date.now() };
const ignoreEvents = new Proxy(/** @type {import('../../../../ts/native/log.js').LogEvents} */ ({}), {
  get: () => () => undefined,
});

/** @param {string} data */
function openDirectory(data) {
  const opened = DataDirectory.open({ data, shards: 2, journalSize: 4 << 20, batchSizeMax: 1 << 20, clock });
  if (!opened.ok) throw new Error(`${data}: ${opened.error.code}, ${opened.error.message}`);
  return opened.value;
}

/** @param {number} directory @param {number} shard */
function openStore(directory, shard) {
  const opened = LogStore.open(directory, shard, clock);
  if (!opened.ok) throw new Error(`shard ${shard}: ${opened.error.code}, ${opened.error.message}`);
  return opened.value;
}

/**
 * Closes the directory and its two stores in the given order.
 * @param {string} data
 * @param {readonly number[]} order
 * @param {'close' | 'release'} how
 */
function closeInOrder(data, order, how) {
  const directory = openDirectory(data);
  const stores = [openStore(directory.id, 0), openStore(directory.id, 1)];
  const ends = [
    () => directory.close(),
    ...stores.map((store) => () => (how === 'close' ? store.close(ignoreEvents) : store.release())),
  ];
  for (const index of order) ends[index]?.();
}

const worker = new URL('./appending.worker.mjs', import.meta.url);

/** Each shard appends to the first partition that it owns. */
const partitionsCount = 16;

/**
 * @param {import('../../../../ts/native/log.js').DataDirectory} directory
 * @param {string} id The topic's ID.
 * @param {number} shard
 * @param {string} end
 */
function start(directory, id, shard, end) {
  const isOwn = (/** @type {number} */ candidate) => {
    const home = directory.shardOf(id, candidate);
    return home.ok && home.value === shard;
  };
  const index = Array.from({ length: partitionsCount }, (_, candidate) => candidate).find(isOwn);
  return new Worker(worker, { workerData: { directory: directory.id, shard, end, topic: id, index } });
}

/**
 * Runs two shards on two workers and ends each in the given way.
 * @param {string} data
 * @param {readonly [string, string]} ends
 */
async function closeWorkers(data, ends) {
  const directory = openDirectory(data);
  const { id } = ensureTopic(directory, 'closing', partitionsCount);
  const workers = ends.map((end, shard) => start(directory, id, shard, end));
  const exits = workers.map((thread) => once(thread, 'exit'));
  await Promise.all(workers.map((thread) => once(thread, 'message')));
  if (ends.includes('outlives the directory')) directory.close();
  for (const [shard, thread] of workers.entries()) {
    if (ends[shard] === 'is terminated') await thread.terminate();
    else thread.postMessage('end');
  }
  await Promise.all(exits);
  directory.close();
}

const orders = [
  [0, 1, 2],
  [2, 1, 0],
  [1, 0, 2],
  [0, 2, 1],
];
const endings = ['closes', 'releases', 'is terminated', 'exits in flight', 'outlives the directory'];

for (let round = 0; round < Number(rounds); round++) {
  for (const order of orders) {
    closeInOrder(join(root, 'orders'), order, 'close');
    closeInOrder(join(root, 'orders'), order, 'release');
  }
  for (const first of endings) for (const second of endings) await closeWorkers(join(root, 'workers'), [first, second]);
}
console.log('done');

// Exits with everything still open: a directory, a store with I/O in flight on this thread, and another on a worker.
// Arguments: an empty directory and the way to exit.
import { once } from 'node:events';
import { Worker } from 'node:worker_threads';
import { BatchPlan } from '@millrace/protocol/records/build';
import { crc32c } from '#ts/native/codec';
import { DataDirectory, LogStore } from '#ts/native/log';
import { watchEvent } from '#ts/native/wakeup';
import { ensureTopic } from '../../../support/catalog.mjs';
import { lead } from '../../../support/roles.mjs';

const [data = '', how = ''] = process.argv.slice(2);

const clock = { monotonicMs: () => performance.now(), wallMs: () => Date.now() };
const directory = must(DataDirectory.open({ data, shards: 2, journalSize: 4 << 20, batchSizeMax: 1 << 20, clock }));
const partitionsCount = 16;
const topic = ensureTopic(directory, 'leaving', partitionsCount).id;

/**
 * The first partition that a shard owns.
 * @param {number} shard
 */
function partitionOf(shard) {
  for (let index = 0; index < partitionsCount; index++) if (must(directory.shardOf(topic, index)) === shard) return index;
  throw new Error('the random topic id gave this shard no partition');
}

const store = must(LogStore.open(directory.id, 0, clock));
const [handle = 0] = must(store.createPartitions(0, [{ topic, index: partitionOf(0), config: {} }]));
lead(store, handle);
const plan = new BatchPlan([{ timestamp: 0, key: null, value: new Uint8Array(30_000) }]);
const batch = new Uint8Array(plan.size);
plan.write(batch, crc32c);
let acked = 0;
const events = new Proxy(/** @type {import('../../../../ts/native/log.js').LogEvents} */ ({}), {
  get: (_, name) => () => {
    acked += name === 'appended' ? 1 : 0;
  },
});

function tick() {
  for (let requestId = 0; requestId < 20; requestId++) store.appendLarge(handle, requestId, batch);
  store.tick(events);
}

const watch = watchEvent(store.binding.wakeupDescriptor(), tick);
tick();
const workerData = { directory: directory.id, shard: 1, end: '', topic, index: partitionOf(1) };
const worker = new Worker(new URL('./appending.worker.mjs', import.meta.url), { workerData });
await once(worker, 'message');
while (acked < 20) await new Promise((resolve) => setImmediate(resolve));
tick();

/**
 * The ways to exit, each while the worker is busy and this store has I/O in flight.
 * @type {Readonly<Record<string, () => void>>}
 */
const endings = {
  exits: () => process.exit(0),
  'exits from a turn at its exit': () => {
    process.once('exit', tick);
    process.exit(0);
  },
  'closes only the directory': () => {
    directory.close();
    process.exit(0);
  },
  // Nothing is closed and nothing keeps the process alive, so the event loop simply ends.
  'lets the loop run out': () => {
    watch.close();
    worker.unref();
  },
};
endings[how]?.();

/** @template T @param {import('@millrace/common/result').Result<T, { message: string }>} result @returns {T} */
function must(result) {
  if (!result.ok) throw new Error(result.error.message);
  return result.value;
}

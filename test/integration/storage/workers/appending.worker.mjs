// Runs one shard on its own thread. It appends as fast as it can and reads back from memory and from files, until it is told
// to stop or is terminated.
import { parentPort, workerData } from 'node:worker_threads';
import { BatchPlan } from '@millrace/protocol/records/build';
import { crc32c } from '#ts/native/codec';
import { LogStore } from '#ts/native/log';
import { initialiseRing } from '#ts/native/ring';
import { watchEvent } from '#ts/native/wakeup';
import { allocateRing, ringBytes } from '#ts/rpc/ring/memory';
import { RingWriter } from '#ts/rpc/ring/writer';
import { lead } from '../../../support/roles.mjs';

const { directory, shard, end, topic, index } = workerData;
const clock = { monotonicMs: () => performance.now(), wallMs: () => Date.now() };
const opened = LogStore.open(directory, shard, clock);
if (!opened.ok) throw new Error(opened.error.message);
const store = opened.value;
const memory = allocateRing(initialiseRing, { capacity: 256 << 10 });
store.attachRing(ringBytes(memory));
const writer = new RingWriter(memory, { ring: () => undefined });
const handle = partition();
lead(store, handle);
const plan = new BatchPlan([{ timestamp: 0, key: null, value: new Uint8Array(3000) }]);

function partition() {
  const created = store.createPartitions(0, [{ topic, index, config: {} }]);
  if (created.ok) return created.value[0] ?? 0;
  const known = store.binding.partitions().find((state) => state.topic === topic && state.index === index);
  if (known === undefined) throw new Error(created.error.message);
  return known.handle;
}

let acked = 0;
let readsCount = 0;
const target = new Uint8Array(64 << 10);
/** @type {import('../../../../ts/native/log.js').LogEvents} */
const events = {
  appended({ base }) {
    acked += 1;
    readAt(base);
    readAt(Math.floor(base / 2));
    if (acked === 20) parentPort?.postMessage('appending');
  },
  rejected: (rejection) => fail(rejection.code),
  done: () => undefined,
  operationFailed: (_partition, _requestId, failure) => fail(failure.message),
  read(partition, requestId, result) {
    if (!result.ok) fail(result.error.message);
    else if (!store.takeRead(partition, requestId, target)) fail('the bytes of a completed read could not be taken');
  },
  found: () => undefined,
  offline: (_by, reason) => fail(reason),
};

/** @param {string} reason */
function fail(reason) {
  throw new Error(reason);
}

/** @param {number} offset */
function readAt(offset) {
  const outcome = store.read(handle, ++readsCount, offset, offset + 1, target.length);
  if (!outcome.ok) fail(outcome.error.message);
  else if (typeof outcome.value.found !== 'string') for (const slice of outcome.value.found) target.set(bytesOf(slice));
}

/** @param {import('../../../../ts/native/log.js').HotSlice} slice */
function bytesOf({ offset, size }) {
  return writer.data.subarray(offset, offset + size);
}

function fill() {
  for (let claim = writer.claim(plan.size); claim >= 0; claim = writer.claim(plan.size)) {
    plan.write(writer.data.subarray(claim, claim + plan.size), crc32c);
    writer.publish(claim, handle, 0, 1);
  }
}

function tick() {
  store.tick(events);
  fill();
  store.tick(events);
}

const watch = watchEvent(store.binding.wakeupDescriptor(), tick);
fill();
tick();

parentPort?.once('message', () => {
  watch.close();
  if (end === 'exits in flight') process.exit();
  if (end === 'closes' || end === 'outlives the directory') {
    const failure = store.close(events);
    if (failure !== undefined) fail(failure.message);
  } else {
    store.release();
  }
});

// The process runs that build the golden data directory. They drive the stores directly, to leave journal entries that a single
// node never writes, such as truncations. Arguments: the name of a run, the data directory, and for `last` a folder that receives
// the files of the topic "synced" as they would survive a power loss.
import { cpSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { BatchPlan } from '@millrace/protocol/records/build';
import { crc32c } from '#ts/native/codec';
import { DataDirectory, LogStore } from '#ts/native/log';
import { ensureTopics } from '../../../../support/catalog.mjs';
import { follow, lead } from '../../../../support/roles.mjs';

const [which = '', data = '', survivors = ''] = process.argv.slice(2);

const clock = { monotonicMs: () => performance.now(), wallMs: () => Date.now() };
const shards = 2;
const directory = must(DataDirectory.open({ data, shards, journalSize: 1 << 20, batchSizeMax: 1 << 20, clock }));

/** Small segments and indexes. Nothing expires, so that the directory's contents do not depend on the day it is opened. */
const common = { segmentSizeMax: 2048, indexInterval: 256, retentionMs: -1, retentionSize: -1, batchSizeMax: 1 << 16 };
const topics = ensureTopics(directory, [
  { name: 'synced', partitions: 2, settings: common },
  { name: 'replicated', partitions: 1, settings: { ...common, durability: 'buffered' } },
  { name: 'idempotent', partitions: 1, settings: common },
  { name: 'stamped', partitions: 1, settings: { ...common, isLogAppendTime: true } },
  { name: 'changed', partitions: 3, settings: common },
  { name: 'deleted', partitions: 1, settings: common },
  { name: 'large', partitions: 1, settings: { ...common, segmentSizeMax: 1 << 20, batchSizeMax: 1 << 19 } },
]);

/** @param {string} name */
const topicNamed = (name) => topics.find((topic) => topic.name === name) ?? fail(`no topic ${name}`);

const stores = Array.from({ length: shards }, (_, shard) => must(LogStore.open(directory.id, shard, clock)));
let outstandingCount = 0;
/** @type {import('../../../../../ts/native/log.js').LogEvents} */
const events = {
  appended({ partition, requestId, base, next, crc }) {
    outstandingCount -= 1;
    console.log(JSON.stringify({ ...named.get(`${requestId} ${partition}`), base, last: next - 1, crc }));
  },
  rejected: ({ code }) => fail(code),
  done: () => {
    outstandingCount -= 1;
  },
  operationFailed: (_partition, _requestId, { message }) => fail(message),
  read: () => undefined,
  found: () => undefined,
  offline: (_by, reason) => fail(reason),
};

/**
 * Topic and index of every partition, keyed by its shard (also used as the request id) and its handle.
 * @type {Map<string, { topic: string, partition: number }>}
 */
const named = new Map();

/** @param {string} name @param {number} index */
function partition(name, index) {
  const { id, settings: config } = topicNamed(name);
  const shard = must(directory.shardOf(id, index));
  const store = stores[shard] ?? fail('no such shard');
  const known = store.binding.partitions().find((state) => state.topic === id && state.index === index)?.handle;
  const handle = known ?? create(store, { topic: id, index, config });
  lead(store, handle, directory.report.incarnation);
  named.set(`${shard} ${handle}`, { topic: name, partition: index });
  return { store, shard, handle };
}

/**
 * @param {import('../../../../../ts/native/log.js').LogStore} store
 * @param {import('../../../../../ts/native/log.js').NewPartition} wanted
 */
function create(store, wanted) {
  const [handle] = must(store.createPartitions(0, [wanted]));
  outstandingCount += 1;
  waitForAll();
  return handle ?? fail('no handle');
}

/** Waits for all outstanding operations, so that journal entries are in the order of this script. */
function waitForAll() {
  while (outstandingCount > 0) for (const store of stores) store.wait(events);
}

/** @param {ReturnType<typeof partition>} target @param {Uint8Array} bytes */
function append({ store, shard, handle }, bytes) {
  store.appendLarge(handle, shard, bytes);
  outstandingCount += 1;
  waitForAll();
}

/**
 * @param {ReturnType<typeof partition>} target
 * @param {import('../../../../../ts/native/log.js').PartitionOperation} operation
 */
function operate({ store, shard, handle }, operation, to = 0) {
  const needsFollower = operation === 'truncate' || operation === 'reset';
  if (needsFollower) follow(store, handle);
  store.startOperation(handle, shard, operation, to);
  outstandingCount += 1;
  waitForAll();
  if (needsFollower) lead(store, handle);
}

/** @param {readonly string[]} values @param {import('@millrace/protocol/records/build').BatchOptions} [options] */
function batch(values, options) {
  const records = values.map((value, index) => ({
    timestamp: 1_700_000_000_000 + index,
    key: Buffer.from(`key ${index}`),
    value: Buffer.from(value),
    headers: [{ name: Buffer.from('header'), value: null }],
  }));
  const plan = new BatchPlan(records);
  const bytes = new Uint8Array(plan.size);
  plan.write(bytes, crc32c, options);
  return bytes;
}

/** @param {number} size */
function batchOfSize(size) {
  const rest = batch(['x'.repeat(size / 2)]).length - size / 2;
  return batch(['x'.repeat(size - rest)]);
}

/**
 * Loads a golden batch as a producer would send it, with the base offset cleared. The CRC does not cover that field.
 * @param {string} name
 */
function compressed(name) {
  const bytes = readFileSync(new URL(`../../../../fixtures/record-batch/${name}.bin`, import.meta.url));
  return bytes.fill(0, 0, 8);
}

/**
 * A two-record batch from an idempotent producer (7 by default), starting at `sequence`.
 * @param {number} sequence
 */
const fromProducer = (sequence, producerId = 7n) =>
  batch([`sequence ${sequence}`, 'and one'], { producerId, producerEpoch: 1, baseSequence: sequence });

function firstRun() {
  for (const { name, partitions } of topics) {
    for (let index = 0; index < partitions; index++) partition(name, index);
  }
  for (let sequence = 0; sequence < 14; sequence += 2) append(partition('idempotent', 0), fromProducer(sequence));
  append(partition('idempotent', 0), fromProducer(0, 8n));
  // Direct appends write whole blocks, so the segment must end on a block boundary.
  append(partition('large', 0), batchOfSize(4096));
  for (const value of ['a', 'b']) append(partition('stamped', 0), batch([value]));
  close();
}

/**
 * Appends batches of seven records to each partition of a topic in turn.
 * @param {string} name
 * @param {string} word
 * @param {number} batchesCount
 */
function appendLines(name, word, batchesCount) {
  for (let number = 0; number < batchesCount; number++) {
    const lines = Array.from({ length: 7 }, (_, index) => `${word} ${number * 7 + index}`);
    append(partition(name, number % topicNamed(name).partitions), batch(lines));
  }
}

function cleanRun() {
  for (const name of ['synced', 'replicated']) appendLines(name, 'whole', 36);
  close();
}

function killedRun() {
  appendLines('synced', 'killed', 4);
  process.kill(process.pid, 'SIGKILL');
}

function close() {
  for (const store of stores) {
    const failure = store.close(events);
    if (failure !== undefined) fail(failure.message);
  }
  directory.close();
}

function lastRun() {
  // Copy the files as recovery synced them. The appends below reach these segments only in the page cache.
  cpSync(join(data, 'topics'), survivors, {
    recursive: true,
    filter: (path) => path.endsWith('topics') || path.includes(topicNamed('synced').id),
  });
  for (const index of [0, 1, 0, 1]) {
    append(partition('synced', index), batch(['only in the journal', 'x'.repeat(600)]));
  }
  for (const name of ['gzip', 'snappy', 'lz4', 'zstd', 'many']) {
    append(partition('replicated', 0), compressed(name));
  }
  for (let sequence = 14; sequence < 20; sequence += 2) append(partition('idempotent', 0), fromProducer(sequence));
  append(partition('stamped', 0), batch(['c', 'd']));
  // These batches are large enough to be appended directly to their segment.
  for (const letter of ['l', 'm']) append(partition('large', 0), batch([letter.repeat(400_000)]));
  changeEverything();
  process.kill(process.pid, 'SIGKILL');
}

function changeEverything() {
  const [truncated, reset, switched] = [partition('changed', 0), partition('changed', 1), partition('changed', 2)];
  const deleted = partition('deleted', 0);
  for (let round = 0; round < 4; round++) append(truncated, batch([`${round}`, 'cut']));
  operate(truncated, 'truncate', 4);
  operate(truncated, 'log-start', 2);
  append(reset, batch(['gone']));
  operate(reset, 'reset', 1000);
  append(deleted, batch(['gone with its directory']));
  operate(deleted, 'delete');
  append(switched, batch(['synced']));
  operate(switched, 'buffered');
  append(switched, batch(['replicated']));
  append(switched, batch(['replicated, and cut']));
  operate(switched, 'truncate', 2);
}

/** @template T @param {import('@millrace/common/result').Result<T, { message: string }>} result @returns {T} */
function must(result) {
  return result.ok ? result.value : fail(result.error.message);
}

/** @param {string} reason @returns {never} */
function fail(reason) {
  throw new Error(reason);
}

/** @type {Readonly<Record<string, () => void>>} */
const runs = { first: firstRun, clean: cleanRun, killed: killedRun, last: lastRun };
(runs[which] ?? fail(`there is no run ${which}`))();

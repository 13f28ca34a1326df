// Loaded into every thread of a node by count-routes.ts. It counts how often each worker thread enters JavaScript: for a
// callback from Rust, a timer, a socket of Node's or a message port. The main thread writes the counts to a file, so reading
// them wakes no worker.
import { createHook, executionAsyncResource } from 'node:async_hooks';
import { renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { getEnvironmentData, isMainThread, setEnvironmentData, threadId } from 'node:worker_threads';
import { observeAddon } from '../addon-calls.js';

const [key, threadsMax, reportIntervalMs] = ['entry-meter', 128, 100];
/** These run before the thread returns to its event loop, so they belong to the entry that queued them. */
const continuations = new Set(['PROMISE', 'TickObject', 'Microtask']);

function report(directory: string): void {
  const counts = new Uint32Array(new SharedArrayBuffer(4 * threadsMax));
  const file = join(directory, `entries-${process.pid}`);
  setEnvironmentData(key, counts);
  setInterval(() => {
    writeFileSync(`${file}.new`, JSON.stringify({ time: Date.now(), counts: [...counts] }));
    renameSync(`${file}.new`, file);
  }, reportIntervalMs).unref();
}

function countEntries(counts: Uint32Array): void {
  const count = () => void Atomics.add(counts, threadId, 1);
  const ignored = new WeakSet<object>();
  observeAddon(() => undefined, count);
  createHook({
    init: (_id, type, _trigger, resource) => void (continuations.has(type) && ignored.add(resource)),
    before: () => ignored.has(executionAsyncResource()) || count(),
  }).enable();
}

if (isMainThread) report(new URL(import.meta.url).searchParams.get('directory') ?? '.');
else countEntries(getEnvironmentData(key) as Uint32Array);

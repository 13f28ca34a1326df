// Publishes three slots, claims two more, publishes only the later one, and then waits to be terminated.
import { parentPort } from 'node:worker_threads';
import { consumerBell, fill, memory, RingWriter } from './shared.mjs';

const writer = new RingWriter(memory, consumerBell);

/** @param {number} at @param {number} requestId */
function publish(at, requestId) {
  fill(writer.data.subarray(at, at + 100), requestId);
  writer.publish(at, 0, 0, requestId);
}

for (const requestId of [0, 1, 2]) publish(writer.claim(100), requestId);
writer.data.fill(0xee, writer.claim(5000));
publish(writer.claim(100), 4);
// Node.js 22 aborts if a worker is terminated while it evaluates a module that depends on a top-level await.
setImmediate(() => parentPort?.postMessage('in mid-claim'));
setInterval(() => undefined, 1000);

// Publishes `count` slots, keeping two claims open at a time and settling them in reverse order. Every 17th is aborted.
import { workerData } from 'node:worker_threads';
import { claimError, consumerBell, fill, memory, native, producerBell, RingWriter, sizeOf } from './shared.mjs';

const writer = new RingWriter(memory, consumerBell);
/** @type {() => void} */
let onRing = () => undefined;
const watch = native.watchDoorbell(producerBell, () => onRing());

/** @param {number} requestId */
async function claim(requestId) {
  for (;;) {
    const at = writer.claim(sizeOf(requestId));
    if (at !== claimError.wouldBlock) return at;
    await new Promise((resolve) => {
      onRing = () => resolve(undefined);
    });
  }
}

/** @param {number} at @param {number} requestId */
function settle(at, requestId) {
  if (requestId % 17 === 0) return writer.abort(at);
  fill(writer.data.subarray(at, at + sizeOf(requestId)), requestId);
  writer.publish(at, 0, 0, requestId);
}

for (let requestId = 0; requestId < workerData.count; requestId += 2) {
  const first = await claim(requestId);
  // Do not wait for the second claim: waiting for space while holding an open claim could deadlock.
  const second = writer.claim(sizeOf(requestId + 1));
  if (second >= 0) settle(second, requestId + 1);
  settle(first, requestId);
  if (second < 0) settle(await claim(requestId + 1), requestId + 1);
}
writer.end();
watch.close();

// Consumes the ring through the native reader. Checks every byte, keeps the floor half a ring behind the read position, and
// announces every eighth slot to the reader thread.
import { parentPort, workerData } from 'node:worker_threads';
import { check, consumerBell, loadAddon, memory, native, producerBell, ringBytes, Wakeup } from './shared.mjs';

const reader = loadAddon().attachRingReader(ringBytes(memory), producerBell);
if (typeof reader === 'string') throw new Error(reader);
const ring = reader;
const lag = BigInt(memory.capacity / 2);
let [count, lastRequestId] = [0, -1];

function tick() {
  for (let slots = 0; slots < 64; slots++) {
    const slot = ring.next();
    if (slot === null) break;
    take(slot);
  }
  const floor = ring.readPosition() - lag;
  if (floor > 0n) ring.advanceFloor(floor);
  if (ring.isDrained()) finish();
  return false;
}

/** @param {import('../../../../ts/native/generated/addon.js').BindingSlot} slot */
function take(slot) {
  const requestId = Number(slot.requestId);
  if (requestId <= lastRequestId) throw new Error(`slot ${requestId} after slot ${lastRequestId}`);
  check(slot.payload, requestId, 'consumer');
  lastRequestId = requestId;
  count += 1;
  if (count % 8 === 0) workerData.announce.postMessage({ position: slot.position, size: slot.payload.length, requestId });
}

function finish() {
  wakeup.stop();
  watch.close();
  workerData.announce.postMessage(null);
  workerData.announce.close();
  parentPort?.postMessage({ count });
}

const wakeup = new Wakeup(tick);
const watch = native.watchDoorbell(consumerBell, () => wakeup.wake());
wakeup.consume(ring);

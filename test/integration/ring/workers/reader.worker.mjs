// Reads announced slots in place, each under a lease, while the owner moves the floor.
import { parentPort, workerData } from 'node:worker_threads';
import { check, consumerBell, Lease, memory, ringBytes } from './shared.mjs';

const slotHeader = 32n;
const headerPage = 8192;
const lease = new Lease(memory, 0, consumerBell);
const bytes = ringBytes(memory);
const never = new Int32Array(new SharedArrayBuffer(4));
let [granted, denied] = [0, 0];

/** Pauses long enough for the producer to wrap around the ring, which it would if the owner ignored the lease. */
function pause() {
  Atomics.wait(never, 0, 0, 3);
}

/** @param {{ position: bigint, size: number, requestId: number }} slot */
function read({ position, size, requestId }) {
  if (!lease.acquire(position)) {
    denied += 1;
    return;
  }
  const at = headerPage + Number((position + slotHeader) % BigInt(memory.capacity));
  check(bytes.subarray(at, at + size), requestId, 'lease');
  if (granted % 20 === 0) pause();
  check(bytes.subarray(at, at + size), requestId, 'lease after a pause');
  lease.release();
  granted += 1;
}

workerData.announced.on('message', (/** @type {{ position: bigint, size: number, requestId: number } | null} */ slot) => {
  if (slot !== null) return read(slot);
  workerData.announced.close();
  parentPort?.postMessage({ granted, denied });
});

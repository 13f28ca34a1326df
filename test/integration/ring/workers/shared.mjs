// Shared setup for the workers of these tests: the built modules, the ring, its doorbells, and the expected slot contents.
import { workerData } from 'node:worker_threads';

const built = (/** @type {string} */ path) => import(new URL(path, workerData.dist).href);

/** @type {typeof import('../../../../ts/native/wakeup.js')} */
export const native = await built('native/wakeup.js');
/** @type {typeof import('../../../../ts/native/load.js')} */
export const { loadAddon } = await built('native/load.js');
/** @type {typeof import('../../../../ts/rpc/ring/writer.js')} */
export const { RingWriter, claimError } = await built('rpc/ring/writer.js');
/** @type {typeof import('../../../../ts/rpc/ring/lease.js')} */
export const { Lease } = await built('rpc/ring/lease.js');
/** @type {typeof import('../../../../ts/rpc/ring/wakeup.js')} */
export const { Wakeup } = await built('rpc/ring/wakeup.js');
/** @type {typeof import('../../../../ts/rpc/ring/memory.js')} */
export const { ringBytes } = await built('rpc/ring/memory.js');

/** @type {import('../../../../ts/rpc/ring/memory.js').RingMemory} */
export const memory = workerData.memory;
export const producerBell = native.openDoorbell(workerData.producerBell);
export const consumerBell = native.openDoorbell(workerData.consumerBell);

/**
 * Throws with the position of the first byte that differs from what `fill` wrote.
 * @param {Uint8Array} payload
 * @param {number} requestId
 * @param {string} where
 */
export function check(payload, requestId, where) {
  for (let index = 0; index < payload.length; index++) {
    if (payload[index] !== ((index * 31 + requestId * 7) & 255))
      throw new Error(`${where}: wrong byte at index ${index} of slot ${requestId}`);
  }
}

/** @param {Uint8Array} payload @param {number} requestId */
export function fill(payload, requestId) {
  for (let index = 0; index < payload.length; index++) payload[index] = (index * 31 + requestId * 7) & 255;
}

/**
 * A slot's size: usually small, occasionally up to an eighth of the ring.
 * @param {number} requestId
 */
export function sizeOf(requestId) {
  const random = (requestId * 2_654_435_761) >>> 0;
  return random % (requestId % 40 === 0 ? memory.capacity / 8 : 700);
}

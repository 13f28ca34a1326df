// The addon's calls for rings that only these tests use.

import { orThrow } from '../../../ts/native/failure.js';
import type { BindingDoorbell, BindingRingReader } from '../../../ts/native/generated/addon.js';
import { loadAddon } from '../../../ts/native/load.js';
import type { Doorbell } from '../../../ts/rpc/ring/wakeup.js';

export const noDoorbell: Doorbell = { ring: () => undefined };

/** The native consumer of a ring. Keeps the memory alive, because native code holds only its address. */
export function attachRingReader(memory: Uint8Array, producer?: BindingDoorbell): BindingRingReader {
  return Object.assign(orThrow(loadAddon().attachRingReader(memory, producer)), { memory });
}

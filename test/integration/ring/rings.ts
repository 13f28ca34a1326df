import { initialiseRing } from '../../../ts/native/ring.js';
import { allocateRing, type RingMemory, type RingShape } from '../../../ts/rpc/ring/memory.js';

export const capacity = 64 << 10;

export function newRing(shape: Partial<RingShape> = {}): RingMemory {
  return allocateRing(initialiseRing, { capacity, ...shape });
}

/** Bytes derived from the request id, so that reading the wrong slot is detected. The workers use the same pattern. */
export function pattern(size: number, requestId: number): Uint8Array {
  return Uint8Array.from({ length: size }, (_, index) => (index * 31 + requestId * 7) & 255);
}

/** A doorbell that counts its rings. */
export function counter(): { ring(): void; count: number } {
  return {
    count: 0,
    ring() {
      this.count += 1;
    },
  };
}

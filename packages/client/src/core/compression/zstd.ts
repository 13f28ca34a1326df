import { compress, decompress, init } from '@bokuweb/zstd-wasm';
import type { Codec } from './codec.js';

// Zstandard, with the library that nodes use, in WebAssembly. It decodes into one buffer, so a frame's window costs nothing.
//
// ```
// frame    magic 4 · descriptor 1 · [window 1] · [dictionary 1, 2 or 4] · [content size 1, 2, 4 or 8] · blocks · [checksum 4]
// block    header 3 (bit 0: last, bits 1 and 2: raw, repeated byte or compressed, then the size) · bytes
// ```

const magic = 0xfd2fb528;
const skippableMagic = 0x184d2a50;
const checksumFlag = 4;
/** 128 MiB, the most that a node accepts. */
const windowCode = 0x88;
/** The module has 2 GiB of memory, and the library does not check its allocations. */
const capacityMax = 1 << 30;
const outputTooSmall = 'code -70';

const zstd: Codec = {
  compress: (bytes) => compress(bytes as Uint8Array<ArrayBuffer>),

  decompress(bytes, sizeMax) {
    const frames = withoutDeclaredSizes(bytes);
    const limit = Math.min(sizeMax, capacityMax);
    for (let capacity = Math.max(1 << 20, bytes.length * 16); ; capacity *= 4) {
      try {
        return decompress(frames, { defaultHeapSize: Math.min(capacity, limit) });
      } catch (error) {
        if (!String(error).endsWith(outputTooSmall)) throw new Error('invalid frame', { cause: error });
        if (capacity >= limit) throw new Error(`output exceeds the limit of ${limit} bytes`);
      }
    }
  },
};

/**
 * Copies the frames with headers that declare no content size. The library would allocate what the first one declares. It also
 * rejects two things that a node's streaming decoder accepts: a false size before an empty last block, and an empty compressed
 * block.
 */
function withoutDeclaredSizes(bytes: Uint8Array): Uint8Array<ArrayBuffer> {
  const frames = new Uint8Array(bytes);
  const view = new DataView(frames.buffer);
  let size = 0;
  for (let at = 0; at < frames.length;) {
    if ((view.getUint32(at, true) & ~15) === skippableMagic) {
      at += 8 + view.getUint32(at + 4, true);
      continue;
    }
    if (view.getUint32(at, true) !== magic) throw new Error('not a zstd frame');
    const descriptor = view.getUint8(at + 4);
    const windowSize = descriptor & 0x20 ? 0 : 1;
    const blocksAt =
      at + 5 + windowSize + ((1 << (descriptor & 3)) >> 1) + (descriptor >> 6 ? 1 << (descriptor >> 6) : 1 - windowSize);
    at = blocksAt;
    for (let header = 0; (header & 1) === 0; at += (header & 6) === 2 ? 4 : 3 + (header >> 3)) {
      header = view.getUint32(at - 1, true) >>> 8;
      // An empty compressed block becomes a raw one.
      if (header >> 1 === 2) frames[at] = header & 1;
    }
    if (descriptor & checksumFlag) at += 4;
    if (at > frames.length) throw new Error('truncated frame');
    view.setUint32(size, magic, true);
    frames.set([descriptor & checksumFlag, windowCode], size + 4);
    frames.copyWithin(size + 6, blocksAt, at);
    size += 6 + at - blocksAt;
  }
  if (size === 0) throw new Error('not a zstd frame');
  return frames.subarray(0, size);
}

let initPromise: Promise<void> | undefined;

export async function loadZstd(): Promise<Codec> {
  initPromise ??= initialize().catch((error: unknown) => {
    initPromise = undefined;
    throw error;
  });
  await initPromise;
  return zstd;
}

/** The type definitions for Node do not declare WebAssembly. */
declare const WebAssembly: { compile(bytes: Uint8Array): Promise<unknown> };

/** The library's `init` never settles if its module cannot be fetched or compiled, so both are tried here first. */
async function initialize(): Promise<void> {
  // The library's build for Node takes no argument, and reads its own file.
  if (init.length === 0) return init();
  const bytes = await (await import('./zstd-wasm.js')).zstdWasm();
  await WebAssembly.compile(bytes);
  await (init as unknown as (bytes: Uint8Array) => Promise<void>)(bytes);
}

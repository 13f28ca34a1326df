import { compress, init } from '@bokuweb/zstd-wasm';
import { Decompress } from 'fzstd';
import { ChunkBuffer, type Codec } from './codec.js';

/**
 * Zstandard. Compression uses WebAssembly. Decompression is streamed in JavaScript, so the content size declared by a frame
 * is never trusted.
 */
export const zstd: Codec = {
  async compress(bytes) {
    await ensureInitialized();
    return compress(bytes as Uint8Array<ArrayBuffer>);
  },

  decompress(bytes, sizeMax) {
    const output = new ChunkBuffer(sizeMax);
    let isComplete = false;
    const stream = new Decompress((part, isLast) => {
      // Copy the chunk, because the library reuses its memory.
      output.add(part.slice());
      isComplete ||= isLast === true;
    });
    stream.push(bytes, true);
    if (!isComplete) throw new Error('truncated frame');
    return output.get();
  },
};

let initPromise: Promise<void> | undefined;

function ensureInitialized(): Promise<void> {
  initPromise ??= init().catch((error: unknown) => {
    initPromise = undefined;
    throw error;
  });
  return initPromise;
}

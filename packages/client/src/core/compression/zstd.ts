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
  initPromise ??= initialize().catch((error: unknown) => {
    initPromise = undefined;
    throw error;
  });
  return initPromise;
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

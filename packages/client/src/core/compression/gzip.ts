import { ChunkBuffer } from './chunk-buffer.js';
import type { Codec } from './codec.js';

/** Gzip through the compression streams built into browsers and Node. */
export const gzip: Codec = {
  compress: (bytes) => transform(new CompressionStream('gzip'), bytes, Number.MAX_SAFE_INTEGER),
  decompress: (bytes, sizeMax) =>
    transform(new DecompressionStream('gzip'), bytes, sizeMax).catch(async (error: unknown) => {
      if (!(error instanceof TypeError)) throw error;
      return (await import('./gunzip.js')).gunzip(bytes, sizeMax);
    }),
};

async function transform(stream: CompressionStream, bytes: Uint8Array, sizeMax: number): Promise<Uint8Array> {
  const { readable, writable } = stream;
  const writer = writable.getWriter();
  // Errors on the writable side also surface on the readable side, so they can be ignored here.
  const written = writer.write(bytes as Uint8Array<ArrayBuffer>).then(() => writer.close());
  written.catch(() => undefined);
  const collected = new ChunkBuffer(sizeMax);
  const reader = readable.getReader();
  try {
    for (;;) {
      const { done, value } = await reader.read();
      if (done) return collected.get();
      if (value !== undefined) collected.add(value);
    }
  } catch (error) {
    reader.cancel().catch(() => undefined);
    throw error;
  }
}

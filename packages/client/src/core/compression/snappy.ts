import { concatBytes } from '@millrace/common/bytes';
import { compress, uncompress } from 'snappyjs';
import { ChunkBuffer } from './chunk-buffer.js';
import type { Codec } from './codec.js';

// Kafka clients use snappy-java's framing with 32 KiB blocks: "\x82SNAPPY\0", version 1, compatible version 1, then each
// block prefixed with its size. Some clients write a single raw block without framing.

const blockSize = 32 * 1024;
const header = Uint8Array.of(0x82, 0x53, 0x4e, 0x41, 0x50, 0x50, 0x59, 0, 0, 0, 0, 1, 0, 0, 0, 1);
const magicSize = 8;

export const snappy: Codec = {
  compress(bytes) {
    const parts: Uint8Array[] = [header];
    for (let at = 0; at < bytes.length; at += blockSize) {
      const block = compress(asUint8Array(bytes.subarray(at, at + blockSize)));
      const size = new Uint8Array(4);
      new DataView(size.buffer).setUint32(0, block.length);
      parts.push(size, block);
    }
    return concatBytes(parts);
  },

  decompress(bytes, sizeMax) {
    if (!header.subarray(0, magicSize).every((byte, index) => bytes[index] === byte))
      return uncompress(asUint8Array(bytes), sizeMax);
    const output = new ChunkBuffer(sizeMax);
    const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
    for (let at = header.length; at < bytes.length;) {
      const size = view.getUint32(at);
      const end = at + 4 + size;
      if (end > bytes.length) throw new Error('truncated block');
      output.add(uncompress(asUint8Array(bytes.subarray(at + 4, end)), sizeMax));
      at = end;
    }
    return output.get();
  },
};

/** Returns a plain Uint8Array view, because snappyjs treats a Node Buffer differently from other arrays. */
function asUint8Array(bytes: Uint8Array): Uint8Array {
  return new Uint8Array(bytes.buffer, bytes.byteOffset, bytes.byteLength);
}

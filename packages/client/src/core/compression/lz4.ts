import { concatBytes } from '@millrace/common/bytes';
import type { Codec } from './codec.js';
import { compressBlock, decompressBlock } from './lz4-block.js';
import { xxh32 } from './xxh32.js';

// The LZ4 frame format. It is implemented here because the JavaScript libraries either write linked blocks, which Kafka
// clients reject, or skip checksums at the wrong position.
//
// ```
// magic 4 · flags 1 · block size 1 · [content size 8] · [dictionary 4] · header checksum 1
// per block: size 4 (bit 31: uncompressed) · bytes · [checksum 4]       then size 0 · [content checksum 4]
// ```

const magic = 0x184d2204;
const flags = {
  version: 0x40,
  independent: 0x20,
  blockChecksum: 0x10,
  contentSize: 0x08,
  contentChecksum: 0x04,
  dictionary: 0x01,
};
const blockSizes: Readonly<Record<number, number>> = { 4: 64 << 10, 5: 256 << 10, 6: 1 << 20, 7: 4 << 20 };
const writeBlockSize = 64 << 10;
/** Each further byte of a match length copies 255 bytes. */
const ratioMax = 255;
const uncompressedFlag = 0x80000000;

export const lz4: Codec = { compress, decompress };

function compress(bytes: Uint8Array): Uint8Array {
  const parts = [frameHeader()];
  for (let at = 0; at < bytes.length; at += writeBlockSize) {
    const block = bytes.subarray(at, at + writeBlockSize);
    const target = new Uint8Array(block.length);
    const size = compressBlock(block, target);
    parts.push(uint32Bytes(size === 0 ? (block.length | uncompressedFlag) >>> 0 : size));
    parts.push(size === 0 ? block : target.subarray(0, size));
  }
  return concatBytes([...parts, uint32Bytes(0)]);
}

function frameHeader(): Uint8Array {
  const header = new Uint8Array(7);
  header.set(uint32Bytes(magic));
  header[4] = flags.version | flags.independent;
  header[5] = 4 << 4;
  header[6] = (xxh32(header.subarray(4, 6)) >>> 8) & 0xff;
  return header;
}

function uint32Bytes(value: number): Uint8Array {
  const bytes = new Uint8Array(4);
  new DataView(bytes.buffer).setUint32(0, value, true);
  return bytes;
}

function decompress(bytes: Uint8Array, sizeMax: number): Uint8Array {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  if (bytes.length < 7 || view.getUint32(0, true) !== magic) throw new Error('not an LZ4 frame');
  const flag = view.getUint8(4);
  const blockSizeMax = blockSizes[(view.getUint8(5) >>> 4) & 7];
  if ((flag & 0xc0) !== flags.version || (flag & flags.dictionary) !== 0 || blockSizeMax === undefined) {
    throw new Error('unsupported LZ4 frame version, block size or dictionary');
  }
  let at = 6 + ((flag & flags.contentSize) !== 0 ? 8 : 0);
  if (at >= bytes.length) throw new Error('truncated frame header');
  if (view.getUint8(at) !== ((xxh32(bytes.subarray(4, at)) >>> 8) & 0xff)) throw new Error('header checksum mismatch');
  at++;
  // Linked blocks may refer to earlier output, so all output is kept in one contiguous buffer.
  let output = new Uint8Array(Math.min(sizeMax, bytes.length * 2));
  let size = 0;
  for (;;) {
    if (at + 4 > bytes.length) throw new Error('truncated frame: the end mark is missing');
    const blockHeader = view.getUint32(at, true);
    at += 4;
    if (blockHeader === 0) break;
    const blockEnd = at + (blockHeader & ~uncompressedFlag);
    if (blockEnd > bytes.length) throw new Error('truncated block');
    output = ensureCapacity(output, size, Math.min(blockSizeMax, (blockEnd - at) * ratioMax), sizeMax);
    size = appendBlock(bytes.subarray(at, blockEnd), (blockHeader & uncompressedFlag) !== 0, output, size);
    at = blockEnd + ((flag & flags.blockChecksum) !== 0 ? 4 : 0);
  }
  const content = output.subarray(0, size);
  if ((flag & flags.contentChecksum) !== 0 && (at + 4 > bytes.length || view.getUint32(at, true) !== xxh32(content))) {
    throw new Error('content checksum mismatch');
  }
  return content;
}

function ensureCapacity(output: Uint8Array<ArrayBuffer>, size: number, more: number, sizeMax: number): Uint8Array<ArrayBuffer> {
  if (output.length - size >= more || output.length >= sizeMax) return output;
  const grown = new Uint8Array(Math.min(sizeMax, Math.max(output.length * 2, size + more)));
  grown.set(output.subarray(0, size));
  return grown;
}

function appendBlock(block: Uint8Array, isUncompressed: boolean, output: Uint8Array, size: number): number {
  if (!isUncompressed) return decompressBlock(block, output, size);
  if (size + block.length > output.length) throw new Error('output exceeds the size limit');
  output.set(block, size);
  return size + block.length;
}

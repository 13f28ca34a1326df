// Finds the writes in the files of a data directory, and flips bits in them. It needs no special disk. The layouts are those
// of native/src/storage/journal/header.rs, journal/metadata/frame.rs and Kafka's record batches.
import { closeSync, fstatSync, fsyncSync, openSync, readdirSync, readSync, writeSync } from 'node:fs';
import { join } from 'node:path';

/** @typedef {{ readonly file: string, readonly position: number, readonly size: number }} Extent */

const blockSize = 4096;
const journalMagic = 0x4d524a31;
const metadataMagic = 0x4d524d4a;
const [firstEntryAt, entrySize, directAppendFlag] = [80, 92, 2];

/**
 * Flips one bit, durably.
 * @param {Extent} extent
 * @param {number} [at] The byte within the extent, modulo its size. A checksum covers the default in every kind of extent.
 */
export function flipBit({ file, position, size }, at = 50) {
  const descriptor = openSync(file, 'r+');
  const byte = read(descriptor, position + (at % size), 1);
  writeSync(descriptor, Uint8Array.of(byte.readUint8() ^ 1), 0, 1, position + (at % size));
  fsyncSync(descriptor);
  closeSync(descriptor);
}

/**
 * For each shard's journal, the writes of the node's latest run that hold entries, oldest first. A journal without such
 * writes is left out.
 * @param {string} data The data directory.
 * @returns {Extent[][]}
 */
export function journalWrites(data) {
  const journals = readdirSync(join(data, 'journal')).map((name) => {
    const file = join(data, 'journal', name);
    return blocksStartingWith(file, journalMagic)
      .filter(({ header }) => header.readUint16LE(68) === 0)
      .map(({ header, position }) => ({
        file,
        position,
        size: Number(header.readBigUint64LE(56)),
        incarnation: Number(header.readBigUint64LE(8)),
        number: Number(header.readBigUint64LE(40)),
        entriesCount: header.readUint32LE(64),
      }));
  });
  const latest = journals.flat().reduce((highest, { incarnation }) => Math.max(highest, incarnation), 0);
  return journals
    .map((writes) => writes.filter(({ incarnation, entriesCount }) => incarnation === latest && entriesCount > 0))
    .map((writes) => writes.sort((a, b) => a.number - b.number))
    .filter((writes) => writes.length > 0);
}

/**
 * Whether an entry in the first block of a journal write describes a direct append (journal/entry.rs).
 * @param {Extent} write
 */
export function hasDirectAppend({ file, position }) {
  const descriptor = openSync(file, 'r');
  const block = read(descriptor, position, blockSize);
  closeSync(descriptor);
  const flags = Array.from({ length: block.readUint16LE(70) }, (_, at) => block.readUint16LE(firstEntryAt + at * entrySize + 2));
  return flags.some((bits) => (bits & directAppendFlag) !== 0);
}

/**
 * The frames of the metadata journal that hold records, oldest first and without their padding.
 * @param {string} data
 * @returns {Extent[]}
 */
export function metadataFrames(data) {
  const file = join(data, 'metadata', 'journal');
  return blocksStartingWith(file, metadataMagic)
    .filter(({ header }) => header.readUint32LE(36) > 0)
    .map(({ header, position }) => ({ file, position, size: 48 + header.readUint32LE(32) }));
}

/** The paths of all segment files, sorted by partition and offset. @param {string} data */
export function segmentFiles(data) {
  const names = readdirSync(join(data, 'topics'), { recursive: true, encoding: 'utf8' }).filter((name) => name.endsWith('.log'));
  return names.sort().map((name) => join(data, 'topics', name));
}

/**
 * The batches that have been written back to a segment file.
 * @param {string} file
 * @returns {Extent[]}
 */
export function segmentBatches(file) {
  const descriptor = openSync(file, 'r');
  const fileSize = fstatSync(descriptor).size;
  const batches = [];
  for (let position = 0; ;) {
    const size = 12 + read(descriptor, position, 12).readUint32BE(8);
    if (size === 12 || position + size > fileSize) break;
    batches.push({ file, position, size });
    position += size;
  }
  closeSync(descriptor);
  return batches;
}

/** @param {string} file @param {number} magic */
function blocksStartingWith(file, magic) {
  const descriptor = openSync(file, 'r');
  const fileSize = fstatSync(descriptor).size;
  const chunk = Buffer.alloc(256 * blockSize);
  const blocks = [];
  for (let start = 0; start < fileSize; start += chunk.length) {
    const size = readSync(descriptor, chunk, 0, chunk.length, start);
    for (let at = 0; at + blockSize <= size; at += blockSize) {
      if (chunk.readUint32LE(at) === magic)
        blocks.push({ position: start + at, header: Buffer.from(chunk.subarray(at, at + 80)) });
    }
  }
  closeSync(descriptor);
  return blocks;
}

/** Bytes past the end of the file are zero. @param {number} descriptor @param {number} position @param {number} size */
function read(descriptor, position, size) {
  const bytes = Buffer.alloc(size);
  readSync(descriptor, bytes, 0, size, position);
  return bytes;
}

// The layout of record batch v2, illustrated in native/src/protocol/records/batch/mod.rs. Integers are big-endian. The CRC covers
// everything from the attributes onwards.

export const magic = 2;

/** The byte offset of each field. */
export const layout = {
  baseOffset: 0,
  /** The batch length, which counts the bytes from offset 12 onwards. */
  length: 8,
  leaderEpoch: 12,
  magic: 16,
  crc: 17,
  attributes: 21,
  lastOffsetDelta: 23,
  firstTimestamp: 27,
  maxTimestamp: 35,
  producerId: 43,
  producerEpoch: 51,
  baseSequence: 53,
  recordsCount: 57,

  prefixSize: 12,
  headerSize: 61,
} as const;

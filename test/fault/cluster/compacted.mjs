// Reads the replicas of compacted partitions, which may differ in bytes but must have the same committed values.
import { BatchHeader, iterateRecords, recordsOf } from './built.mjs';

/** @typedef {import('./replicas.mjs').Replica} Replica */

/**
 * Describes a key whose latest committed value differs between the replicas, below the offset that all of them have reached.
 * @param {readonly Replica[]} replicas
 */
export function findCompactedDifference(replicas) {
  const end = Math.min(...replicas.map(({ batches }) => batches.at(-1)?.end ?? 0));
  const tables = replicas.map(({ batches }) => new Map(replay(batches.filter(({ base }) => base < end)).committed));
  const keys = new Set(tables.flatMap((table) => [...table.keys()]));
  const different = [...keys].find((key) => new Set(tables.map((table) => table.get(key) ?? null)).size > 1);
  return different === undefined ? undefined : `the replicas differ in the value of ${JSON.stringify(different)}`;
}

/**
 * Applies the markers in a log of uncompressed batches, without the node's own account of transactions. Returns the committed
 * keys and values in log order, and the first offset of each transaction that has no marker.
 * @param {readonly { bytes: Uint8Array }[]} batches
 */
export function replay(batches) {
  /** @typedef {import('@millrace/protocol/records/iterate').BatchRecord} BatchRecord */
  /** @type {Map<bigint, BatchRecord[]>} */
  const open = new Map();
  /** @type {BatchRecord[]} */
  const committed = [];
  for (const { bytes } of batches) {
    const header = headerOf(bytes);
    const records = [...iterateRecords(header, recordsOf(bytes, header))].map(valueOrThrow);
    const pending = open.get(header.producerId) ?? [];
    if (records.length === 0) continue;
    if (header.isControl) {
      // A marker's key is a version and a type, each of two bytes. Type 1 is a commit.
      if (records[0]?.key?.[3] === 1) committed.push(...pending);
      open.delete(header.producerId);
    } else if (header.isTransactional) open.set(header.producerId, [...pending, ...records]);
    else committed.push(...records);
  }
  const text = (/** @type {Uint8Array | null} */ bytes) => (bytes === null ? null : Buffer.from(bytes).toString('latin1'));
  return {
    committed: committed
      .sort((a, b) => a.offset - b.offset)
      .map(({ key, value }) => /** @type {const} */ ([text(key) ?? '', text(value)])),
    openOffsets: [...open.values()].map(([first]) => first?.offset),
  };
}

/** @param {Uint8Array} batch */
function headerOf(batch) {
  return valueOrThrow(BatchHeader.parse(batch));
}

/** @template T @param {import('@millrace/common/result').Result<T, string>} result */
function valueOrThrow(result) {
  if (!result.ok) throw new Error(`a stored batch is invalid: ${result.error}`);
  return result.value;
}

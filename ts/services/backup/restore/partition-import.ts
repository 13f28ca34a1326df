// Writes the batches of one partition from a backup into the restoring cluster. It uses imports: appends that keep the batches'
// offsets, and are stored only if the log ends where the request expects.
//
// After the records, an empty batch brings the log to the backup's end offset if it falls short of that. Transactions that are
// still open are then aborted, and the log start is raised to the backup's.

import { abortMarkerAt, batchesOf, emptyBatchAt, type StoredBatch } from '@millrace/protocol/records/batches';
import type { PartitionBackup } from '../bucket/manifest.js';
import { appendPart } from '../chunk.js';
import { type ClusterClient, hasCode, isTransient } from '../cluster-client.js';
import type { JobProgress } from '../job.js';
import type { BackupReader } from './backup-reader.js';

export interface TargetPartition {
  readonly topic: string;
  readonly topicId: string | undefined;
  readonly partition: number;
}

/** A node accepts imports up to its batch size limit, which is just above this by default. */
const importSizeMax = 2 ** 20;

/** The leader may not have heard of a new topic yet. */
const isWorthRepeating = (error: unknown) => isTransient(error) || hasCode(error, 'offset-conflict', 'unknown-topic');

/** Fills one read-only partition from a backup. The log's own end says how far it got, so every step can be repeated. */
export class PartitionImport {
  readonly #cluster: ClusterClient;
  readonly #target: TargetPartition;
  /** The log's end offset. Undefined until it is read, and after an import whose outcome is not known. */
  #endOffset: number | undefined;

  constructor(cluster: ClusterClient, target: TargetPartition) {
    this.#cluster = cluster;
    this.#target = target;
  }

  async run(reader: BackupReader, source: PartitionBackup, progress: JobProgress): Promise<void> {
    const { logStartOffset, endOffset } = source;
    let countedOffset = logStartOffset;
    const importedEnd = await this.#cluster.call(() => this.#readEnd(), isWorthRepeating);
    for await (const batches of reader.read(source, Math.max(logStartOffset, importedEnd))) {
      const retained = batches.filter(({ header }) => header.lastOffset >= logStartOffset);
      for (const group of groupBySize(retained)) await this.#append(group);
      const reached = Math.max(countedOffset, await this.#readEnd());
      progress.doneCount += reached - countedOffset;
      countedOffset = reached;
    }
    if (endOffset > 0) await this.#append([...batchesOf(emptyBatchAt(endOffset - 1))]);
    await this.#abortOpenTransactions();
    const { topic, partition } = this.#target;
    if (logStartOffset > 0) await this.#cluster.call((admin) => admin.deleteRecords(topic, partition, logStartOffset));
  }

  async #abortOpenTransactions(): Promise<void> {
    const { topic, partition } = this.#target;
    for (;;) {
      const open = await this.#cluster.call((admin) => admin.listOpenTransactions(topic, partition));
      if (open.length === 0) return;
      const endOffset = await this.#readEnd();
      const markers = open.map((each, index) => abortMarkerAt(endOffset + index, each.producerId, each.producerEpoch));
      for (const group of groupBySize(markers.flatMap((marker) => [...batchesOf(marker)]))) await this.#append(group);
    }
  }

  /** Skips the batches that the log already has. */
  #append(batches: readonly StoredBatch[]): Promise<void> {
    return this.#cluster.call(async (admin) => {
      const expectedEndOffset = await this.#readEnd();
      const missing = batches.filter(({ header }) => header.baseOffset >= expectedEndOffset).map(({ bytes }) => bytes);
      if (missing.length === 0) return;
      this.#endOffset = undefined;
      const imported = await admin.importBatches({ ...this.#target, expectedEndOffset, batches: joined(missing) });
      this.#endOffset = imported.endOffset;
    }, isWorthRepeating);
  }

  async #readEnd(): Promise<number> {
    this.#endOffset ??= await this.#cluster.offsetOf(this.#target, 'end');
    return this.#endOffset;
  }
}

function* groupBySize(batches: readonly StoredBatch[]): Generator<readonly StoredBatch[]> {
  let group: StoredBatch[] = [];
  let size = 0;
  for (const batch of batches) {
    if (size > 0 && size + batch.bytes.length > importSizeMax) {
      yield group;
      group = [];
      size = 0;
    }
    group.push(batch);
    size += batch.bytes.length;
  }
  if (size > 0) yield group;
}

/** Copies only if the batches are not adjacent in memory. */
function joined(batches: readonly Uint8Array[]): Uint8Array {
  const parts: Uint8Array[] = [];
  for (const bytes of batches) appendPart(parts, bytes);
  const [only] = parts;
  return only !== undefined && parts.length === 1 ? only : Buffer.concat(parts);
}

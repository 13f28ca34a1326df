// Reads the logs of a backup as they are to be restored.
//
// The commit marker of an excluded transaction becomes an abort marker. With a point in time, a transaction counts by the time of
// its commit, which is the same in all its partitions, and any other record counts by its own timestamp.

import { batchesOf, type StoredBatch } from '@millrace/protocol/records/batches';
import { abortMarkerAt } from '@millrace/protocol/records/import-batches';
import type { BackupChunk, Manifest, PartitionBackup } from '../bucket/manifest.js';
import { readChunk } from '../chunk.js';
import { commitOf } from '../commits.js';
import { inBackground, type Job } from '../job.js';
import { trimBatch } from './trim-batch.js';

export class BackupReader {
  readonly #job: Job;
  readonly #excludedCommits: ReadonlySet<string>;
  readonly #untilMs: number;

  constructor(job: Job, { excludedCommits }: Pick<Manifest, 'excludedCommits'>, untilMs = Number.POSITIVE_INFINITY) {
    this.#job = job;
    this.#excludedCommits = new Set(excludedCommits);
    this.#untilMs = untilMs;
  }

  /** Returns the partition with its end moved back to the last record or commit that is not after the point in time. */
  async shorten(partition: PartitionBackup): Promise<PartitionBackup> {
    const { chunks, logStartOffset, endOffset } = partition;
    if (chunks.every(({ maxTimestamp }) => maxTimestamp <= this.#untilMs)) return partition;
    for await (const batches of this.#readChunks(chunks.toReversed(), endOffset)) {
      const last = batches.findLast((batch) => !batch.header.isTransactional || commitOf(batch) !== undefined);
      if (last !== undefined) return { ...partition, endOffset: Math.max(logStartOffset, last.header.lastOffset + 1) };
    }
    return { ...partition, endOffset: logStartOffset };
  }

  /** Yields the batches of one chunk at a time, starting with the chunk that holds `fromOffset`. */
  read({ chunks, endOffset }: PartitionBackup, fromOffset = 0): AsyncGenerator<readonly StoredBatch[]> {
    const needed = chunks.filter((chunk) => chunk.endOffset > fromOffset && chunk.baseOffset < endOffset);
    return this.#readChunks(needed, endOffset);
  }

  async *#readChunks(chunks: readonly BackupChunk[], endOffset: number): AsyncGenerator<readonly StoredBatch[]> {
    const { store, signal, progress } = this.#job;
    const download = (chunk: BackupChunk | undefined) => chunk && inBackground(readChunk(store, chunk, { signal }));
    let readAhead = download(chunks[0]);
    for (let index = 1; readAhead !== undefined; index++) {
      const bytes = await readAhead;
      readAhead = download(chunks[index]);
      progress.size += bytes.length;
      yield await this.#select(bytes, endOffset);
    }
  }

  async #select(bytes: Uint8Array, endOffset: number): Promise<readonly StoredBatch[]> {
    const selected: StoredBatch[] = [];
    for (const batch of batchesOf(bytes)) {
      const { header } = batch;
      if (header.baseOffset >= endOffset) break;
      if (this.#isExcludedCommit(batch)) {
        const abort = abortMarkerAt(header.baseOffset, Number(header.producerId), header.producerEpoch, header.maxTimestamp);
        selected.push(...batchesOf(abort));
      } else if (header.isTransactional || header.maxTimestamp <= this.#untilMs) selected.push(batch);
      else selected.push(...batchesOf(await trimBatch(batch, this.#untilMs)));
    }
    return selected;
  }

  #isExcludedCommit(batch: StoredBatch): boolean {
    const commit = commitOf(batch);
    return commit !== undefined && (commit.decidedMs > this.#untilMs || this.#excludedCommits.has(commit.id));
  }
}

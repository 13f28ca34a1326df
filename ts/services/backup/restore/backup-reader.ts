// Reads the logs of a backup as they are to be restored.
//
// The commit marker of an excluded transaction becomes an abort marker. With a point in time, a transaction counts by the time of
// its commit, which is the same in all its partitions, and any other record counts by its own timestamp.

import { Codecs } from '@millrace/client/internal/core/compression/codec';
import { nodeRuntime } from '@millrace/client/internal/node/runtime';
import { concatBytes } from '@millrace/common/bytes';
import { abortMarkerAt, batchesOf, type StoredBatch } from '@millrace/protocol/records/batches';
import { crc32c } from '@millrace/protocol/records/crc32c';
import { type BatchHeader, layout, noTimestamp, recordsOf } from '@millrace/protocol/records/header';
import { RecordScan } from '@millrace/protocol/records/scan';
import { takeVarint } from '@millrace/protocol/records/varint';
import type { BackupChunk, Manifest, PartitionBackup } from '../bucket/manifest.js';
import { readChunk } from '../chunk.js';
import { commitOf } from '../commits.js';
import { BackupError, inBackground, type Job } from '../job.js';

const codecs = new Codecs(nodeRuntime.codecs);

/** Removes the records after `untilMs` from a batch. The others keep their offsets. Returns no bytes if none is left. */
async function trimBatch({ header, bytes }: StoredBatch, untilMs: number): Promise<Uint8Array> {
  const { compression = 'none' } = header;
  const stored = recordsOf(bytes, header);
  const kept = selectRecords(header, compression === 'none' ? stored : await codecs.decompress(compression, stored), untilMs);
  const records = concatBytes(kept.records);
  if (records.length === 0) return records;
  const body = compression === 'none' ? records : await codecs.compress(compression, records);
  const batch = concatBytes([bytes.subarray(0, layout.headerSize), body]);
  const view = new DataView(batch.buffer);
  view.setInt32(layout.length, batch.length - layout.prefixSize);
  view.setInt32(layout.lastOffsetDelta, kept.lastOffset - header.baseOffset);
  view.setBigInt64(layout.maxTimestamp, BigInt(kept.maxTimestamp));
  view.setInt32(layout.recordsCount, kept.records.length);
  view.setUint32(layout.crc, crc32c(batch.subarray(layout.attributes)));
  return batch;
}

function selectRecords(header: BatchHeader, bytes: Uint8Array, untilMs: number) {
  const kept = { records: [] as Uint8Array[], lastOffset: 0, maxTimestamp: noTimestamp };
  const scan = new RecordScan(header, bytes);
  const cursor = { bytes, position: 0, end: bytes.length };
  while (scan.next()) {
    const start = cursor.position;
    const size = takeVarint(cursor) ?? 0;
    cursor.position += size;
    if (scan.timestamp > untilMs) continue;
    kept.records.push(bytes.subarray(start, cursor.position));
    kept.lastOffset = scan.offset;
    kept.maxTimestamp = Math.max(kept.maxTimestamp, scan.timestamp);
  }
  if (scan.problem === undefined) return kept;
  throw new BackupError(
    `the batch at offset ${header.baseOffset} has malformed records (${scan.problem}); restore without --until`,
  );
}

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

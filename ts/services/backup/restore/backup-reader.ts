// Reads the logs of a backup from its bucket, as they are to be restored. The records are stored in *chunks* of about 8 MiB, or
// in segments of tiered storage that the backup refers to. Two things are changed on the way:
//
// - The backup's manifest lists *excluded* transactions, which the backup has only in part (../create/cut.ts). Their commit
//   markers become abort markers.
// - A restore may ask for a *point in time*, `untilMs`. A transaction that was committed after it is aborted too. The time of a
//   commit is the same in all its partitions, so they agree. Any other record is dropped if its own timestamp is later.

import { Codecs } from '@millrace/client/internal/core/compression/codec';
import { nodeRuntime } from '@millrace/client/internal/node/runtime';
import { concatBytes } from '@millrace/common/bytes';
import { abortMarkerAt, batchesOf, type StoredBatch } from '@millrace/protocol/records/batches';
import { crc32c } from '@millrace/protocol/records/crc32c';
import { type BatchHeader, layout, noTimestamp, recordsOf } from '@millrace/protocol/records/header';
import { RecordScan } from '@millrace/protocol/records/scan';
import { takeVarint } from '@millrace/protocol/records/varint';
import { type LocatedChunk, locateChunks, type Offsets } from '../bucket/locate.js';
import type { Manifest, PartitionBackup, TieredSegment } from '../bucket/manifest.js';
import { readPage } from '../bucket/pages.js';
import { commitOf } from '../commits.js';
import { BackupError } from '../errors.js';
import { inBackground, type Job } from '../job.js';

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

/** How wrong a segment's upload time can be. S3 rejects the requests of a node whose clock is further off than this. */
const clockSkewMsMax = 15 * 60_000;

export class BackupReader {
  readonly tier: Manifest['tier'];
  readonly #job: Job;
  readonly #excludedCommits: ReadonlySet<string>;
  readonly #untilMs: number;

  constructor(
    job: Job,
    { excludedCommits, tier }: Pick<Manifest, 'excludedCommits' | 'tier'>,
    untilMs = Number.POSITIVE_INFINITY,
  ) {
    this.tier = tier;
    this.#job = job;
    this.#excludedCommits = new Set(excludedCommits);
    this.#untilMs = untilMs;
  }

  /** Returns the partition with its end moved back to the last record or commit that is not after the point in time. */
  async shorten(partition: PartitionBackup): Promise<PartitionBackup> {
    const { segmentPages = [], pages = [], chunks, logStartOffset, endOffset } = partition;
    if ([...segmentPages, ...pages, ...chunks].every(({ maxTimestamp }) => maxTimestamp <= this.#untilMs)) return partition;
    for await (const batches of this.#readChunks(
      locateChunks(this.#job, this.tier, partition, { isReversed: true }),
      endOffset,
    )) {
      const last = batches.findLast((batch) => !batch.header.isTransactional || commitOf(batch) !== undefined);
      if (last !== undefined) return { ...partition, endOffset: Math.max(logStartOffset, last.header.lastOffset + 1) };
    }
    return { ...partition, endOffset: logStartOffset };
  }

  /** Yields the batches of one chunk at a time, starting with the chunk that holds `fromOffset`. */
  read(partition: PartitionBackup, fromOffset = 0): AsyncGenerator<readonly StoredBatch[]> {
    const isWanted = (chunk: Offsets) => chunk.endOffset > fromOffset && chunk.baseOffset < partition.endOffset;
    return this.#readChunks(locateChunks(this.#job, this.tier, partition, { isWanted }), partition.endOffset);
  }

  /**
   * Yields the leading tiered segments that are restored unchanged. With a point in time, those were uploaded well before it, so
   * all their transactions were decided before it.
   */
  async *wholeSegments({ segmentPages = [], logStartOffset, endOffset }: PartitionBackup): AsyncGenerator<TieredSegment> {
    for (const page of segmentPages) {
      for (const segment of await readPage<TieredSegment>(this.#job, page)) {
        const latestMs = Math.max(segment.maxTimestamp, segment.uploadedMs + clockSkewMsMax);
        if (segment.endOffset > endOffset || latestMs > this.#untilMs) return;
        if (segment.endOffset > logStartOffset) yield segment;
      }
    }
  }

  async *#readChunks(chunks: AsyncGenerator<LocatedChunk>, endOffset: number): AsyncGenerator<readonly StoredBatch[]> {
    const download = async () => {
      const next = await chunks.next();
      return next.done ? undefined : { chunk: next.value, bytes: await next.value.read() };
    };
    for (let current = await download(); current !== undefined;) {
      const readAhead = inBackground(download());
      const { chunk, bytes } = current;
      this.#job.progress.size += bytes.length;
      yield await this.#select(bytes, { baseOffset: chunk.baseOffset, endOffset: Math.min(chunk.endOffset, endOffset) });
      current = await readAhead;
    }
  }

  async #select(bytes: Uint8Array, { baseOffset, endOffset }: Offsets): Promise<readonly StoredBatch[]> {
    const selected: StoredBatch[] = [];
    for (const batch of batchesOf(bytes)) {
      const { header } = batch;
      if (header.baseOffset >= endOffset) break;
      if (header.lastOffset < baseOffset) continue;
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

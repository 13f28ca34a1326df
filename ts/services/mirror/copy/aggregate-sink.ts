// Writes one partition of an *aggregate*: a mirror that reads committed records from another Kafka cluster, the *source*, and
// produces them again in this cluster, where they get new offsets. They go to the local partition with the same number, which
// keeps each key in order. partition-copier.ts calls `open`, and then `write` for each fetch from the source.
//
// Each record is stored exactly once. The *position*, the next source offset to copy, is written to an internal topic
// (position-log.ts) in the same transaction as the records. Say source offsets 0 to 99 are produced here. That transaction also
// stores the position 100, so a node that takes over sees either both or neither. `open` reads the position only after the
// partition's transactional ID has fenced the previous writer, which therefore cannot commit any more.

import type { Transaction, TransactionalProducer } from '@millrace/client';
import { Semaphore } from '@millrace/common/semaphore';
import { emptyAborted } from '@millrace/protocol/records/aborted';
import { wholeBatchesOf } from '@millrace/protocol/records/batches';
import { type BatchHeader, hasValidCrc } from '@millrace/protocol/records/header';
import { recordAt } from '@millrace/protocol/records/iterate';
import { RecordScan } from '@millrace/protocol/records/scan';
import { crc32c, decompressRecords } from '../../../native/codec.js';
import type { MirrorPorts } from '../ports.js';
import type { FetchedPartition } from '../source/logs.js';
import type { CopiedPartition, PartitionState } from '../store.js';
import type { Accepted, Position, Sink } from './cursor.js';
import { type Hop, headersAfterHop } from './origin.js';
import { positionKeyOf, positionRecord } from './position-log.js';

const producerOptions = { compression: 'lz4', maxBufferedBytes: 2 * 2 ** 20, transactionTimeoutMs: 30_000 } as const;
const headersMax = 10_000;
/**
 * Limits on the decompressed size of a batch. Only one batch above `small` is handled at a time, for all partitions together, so
 * that they cannot each hold `large` bytes.
 */
const decompressedSizes = { small: 2 * 2 ** 20, large: 64 * 2 ** 20 };
const largeBatches = new Semaphore(1);

export class AggregateSink implements Sink {
  readonly #ports: MirrorPorts;
  readonly #target: CopiedPartition;
  readonly #state: PartitionState;
  /** The IDs of the source and of this cluster, for the headers that say where a record has been. */
  readonly #hop: Hop;
  #producer: TransactionalProducer | undefined;

  constructor(ports: MirrorPorts, target: CopiedPartition) {
    const { sourceClusterId, directOnly } = ports.mirror;
    this.#ports = ports;
    this.#target = target;
    this.#state = ports.store.partition(target);
    this.#hop = { sourceClusterId, directOnly, clusterId: ports.cluster.view.clusterId };
  }

  async open(): Promise<Position> {
    const { client, positions } = this.#ports;
    this.close();
    this.#producer = client.producer({ ...producerOptions, transactionalId: positionKeyOf(this.#target) });
    await this.#producer.initTransactions();
    await positions.catchUp();
    return positions.get(this.#target, this.#state);
  }

  async write({ from, batches, allBatches, next }: Accepted, { abortedTransactions }: FetchedPartition): Promise<void> {
    if (batches.length === 0) return;
    const aborted = [...(abortedTransactions ?? [])].sort((a, b) => a.firstOffset - b.firstOffset);
    // After a reconnect, the fetch starts one batch early, to check that the source still has the batch that was copied last
    // (cursor.ts). `allBatches` includes that batch, and `batches` does not. It may be the marker that ends one of the `aborted`
    // transactions. Without seeing it, `emptyAborted` would also drop the records of that producer's next transaction. `#produce`
    // skips the records below `from`, so none is copied twice.
    const committed = allBatches.subarray(0, emptyAborted(allBatches, aborted));
    await this.#producer?.transaction(async (tx) => {
      for (const { header, at } of wholeBatchesOf(committed)) {
        if (header.isControl || header.recordsCount === 0) continue;
        await withRecords(header, committed.subarray(at, at + header.size), (scan) => this.#produce(tx, scan, from));
      }
      await tx.write(positionRecord(this.#target, this.#state, next));
    });
  }

  close(): void {
    this.#producer?.destroy();
  }

  async #produce(tx: Transaction, scan: RecordScan, from: number): Promise<void> {
    const { topic, partition } = this.#target;
    while (scan.next()) {
      if (scan.offset < from) continue;
      if (scan.headersCount > headersMax)
        throw new Error(`the source's offset ${scan.offset} has more than ${headersMax} headers`);
      const record = recordAt(scan);
      const headers = headersAfterHop(record.headers, this.#hop);
      // The record is left out on purpose. Its headers list the clusters that it has been copied from (origin.ts). Either it has
      // already been here or in the source before, and would circle between mirrors forever, or the mirror's option `directOnly`
      // asks only for records that were first produced to the source.
      if (headers === undefined) continue;
      // Kafka stores -1 for a record without a timestamp.
      const timestamp = record.timestamp < 0 ? this.#ports.clock.wallMs() : record.timestamp;
      const backpressure = tx.write({ topic, partition, key: record.key, value: record.value, headers, timestamp });
      if (backpressure !== undefined) await backpressure;
    }
    if (scan.problem !== undefined)
      throw new Error(`the source has a malformed record at or after offset ${from} (${scan.problem})`);
  }
}

function withRecords(header: BatchHeader, batch: Uint8Array, use: (scan: RecordScan) => Promise<void>): Promise<void> {
  const subject = `the source's batch at offset ${header.baseOffset}`;
  if (!hasValidCrc(batch, header, crc32c)) throw new Error(`${subject} has a wrong checksum`);
  const small = decompressRecords(batch, decompressedSizes.small);
  if (small.ok) return use(new RecordScan(header, small.value));
  return largeBatches.run(() => {
    const large = decompressRecords(batch, decompressedSizes.large);
    if (!large.ok) throw new Error(`${subject} cannot be decompressed: ${large.error.message}`);
    return use(new RecordScan(header, large.value));
  });
}

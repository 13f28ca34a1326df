// Produces a source partition's committed records to the local partition with the same number, which keeps each key in order.
//
// Each is stored exactly once: records and position commit in one transaction, and the position is read only after the
// partition's transactional ID has fenced its previous writer.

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
/** Batches that decompress to more than `small` take turns, so that many partitions cannot each hold `large` bytes. */
const decompressedSizes = { small: 2 * 2 ** 20, large: 64 * 2 ** 20 };
const largeBatches = new Semaphore(1);

export class AggregateSink implements Sink {
  readonly #ports: MirrorPorts;
  readonly #target: CopiedPartition;
  readonly #state: PartitionState;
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
    // The batch that was fetched only for comparison may be the marker that ends one of the aborted transactions.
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
      if (headers === undefined) continue;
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

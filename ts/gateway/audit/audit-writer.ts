import type { Clock } from '@millrace/common/clock';
import { type Failure, retryOf } from '@millrace/protocol/errors';
import type { DebugLog } from '../../model/ports.js';
import { type AuditEvent, type AuditLog, type AuditStream, auditStreams } from '../../model/security/audit.js';
import { type AuditLimits, AuditQueue } from './audit-queue.js';
import { type AuditStamp, auditRecord, droppedRecord, sourceOf, streamOf } from './audit-record.js';

export interface AuditCounts {
  written(stream: AuditStream, count: number): void;
  dropped(stream: AuditStream, count: number): void;
}

export interface AuditWriterPorts {
  readonly nodeId: number;
  /** The number of this thread's gateway. */
  readonly gateway: number;
  readonly batchSizeMax: number;
  readonly clock: Clock;
  readonly log: Pick<DebugLog, 'info'>;
  readonly count: AuditCounts;
  /** Stores the records as one batch. Resolves with the error, if there is one. */
  append(partition: number, records: readonly Uint8Array[]): Promise<Failure | undefined>;
}

const unlimited = Number.POSITIVE_INFINITY;

/** For each data thread. Changes need a permission, and one request can make thousands, so only their size is limited. */
export const auditLimits: Readonly<Record<AuditStream, AuditLimits>> = {
  changes: { queuedSizeMax: 8 << 20, perSecondMax: unlimited, perSourceMax: unlimited },
  logins: { queuedSizeMax: 2 << 20, perSecondMax: 2000, perSourceMax: 200 },
  rejections: { queuedSizeMax: 1 << 20, perSecondMax: 200, perSourceMax: 20 },
  jobs: { queuedSizeMax: 4 << 20, perSecondMax: unlimited, perSourceMax: unlimited },
};

const lingerMs = 50;
const retryMs = 1000;
const recordsSizeMax = 256 << 10;
const encoder = new TextEncoder();

/**
 * Writes one data thread's events to the audit topic, in the background and at least once. No request ever waits for it. An event
 * beyond the limits is dropped, and counted in a metric and in a later record of the same partition.
 */
export class AuditWriter implements AuditLog {
  readonly #ports: AuditWriterPorts;
  readonly #queues = auditStreams.map((stream) => new AuditQueue(auditLimits[stream]));
  /** The partitions with a write that is scheduled or in flight. */
  readonly #writing = new Set<number>();
  readonly #idPrefix: string;
  #sequence = 0;
  #isClosed = false;

  constructor(ports: AuditWriterPorts) {
    this.#ports = ports;
    this.#idPrefix = `${ports.nodeId}-${ports.gateway}-${Math.floor(ports.clock.wallMs()).toString(36)}`;
  }

  /** Whether any event is not stored yet. */
  get isBusy(): boolean {
    return this.#writing.size > 0;
  }

  record(event: AuditEvent): void {
    const stream = streamOf(event);
    const partition = auditStreams.indexOf(stream);
    const queue = this.#queues[partition] as AuditQueue;
    if (queue.tryAdmit(sourceOf(event), this.#ports.clock.monotonicMs()))
      queue.push(encoder.encode(auditRecord(this.#stamp(), event)));
    else this.#drop(queue, stream, 1);
    if (!this.#writing.has(partition)) this.#schedule(partition, lingerMs);
  }

  close(): void {
    this.#isClosed = true;
  }

  #stamp(): AuditStamp {
    const { clock, nodeId } = this.#ports;
    this.#sequence += 1;
    return { time: new Date(clock.wallMs()).toISOString(), node: nodeId, id: `${this.#idPrefix}-${this.#sequence}` };
  }

  #drop(queue: AuditQueue, stream: AuditStream, count: number): void {
    queue.addDrops(count);
    this.#ports.count.dropped(stream, count);
  }

  #schedule(partition: number, delayMs: number): void {
    this.#writing.add(partition);
    this.#ports.clock.after(delayMs, () => void this.#write(partition));
  }

  async #write(partition: number): Promise<void> {
    if (this.#isClosed) return;
    const { append, batchSizeMax, count, log } = this.#ports;
    const queue = this.#queues[partition] as AuditQueue;
    const stream = auditStreams[partition] as AuditStream;
    // Half of a batch leaves room for its framing.
    const records = queue.peek(Math.min(recordsSizeMax, batchSizeMax / 2));
    const droppedCount = queue.unreportedDrops;
    const report = droppedCount === 0 ? [] : [encoder.encode(droppedRecord(this.#stamp(), droppedCount))];
    const failure = await append(partition, [...records, ...report]);
    if (failure === undefined) {
      queue.remove(records.length);
      queue.markDropsReported(droppedCount);
      count.written(stream, records.length);
      if (queue.isEmpty && queue.unreportedDrops === 0) this.#writing.delete(partition);
      else this.#schedule(partition, queue.isEmpty ? lingerMs : 0);
      return;
    }
    const text = 'cannot write to the audit topic; events are dropped once their queue is full';
    if (!this.#isClosed) log.info({ error: failure.error, reason: failure.message }, text, `audit ${failure.error}`);
    // A batch that can never be stored would block all later ones.
    if (retryOf(failure) === 'never') {
      queue.remove(records.length);
      this.#drop(queue, stream, records.length);
    }
    this.#schedule(partition, retryMs);
  }
}

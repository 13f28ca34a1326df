// Dead-letter topics of share groups. The rules for the topic and the format of a dead letter are those of Kafka 4.4
// (KIP-1191). A *dead letter* reports a record that a member has rejected, or that has reached its delivery limit. The record
// is *archiving* until its dead letter is written. If the member was an *SDK worker*, one that uses Millrace's own client, the
// dead letter also has the worker's error and the record's own headers. The node adds headers that name the author to each
// record of a *visitor*, an untrusted client such as a web page. A dead letter always keeps those, because it would otherwise
// look like a trusted client's record.

import { failed, ok, type Result } from '@millrace/common/result';
import { Semaphore } from '@millrace/common/semaphore';
import type { Failure } from '@millrace/protocol/errors';
import type { Offset } from '@millrace/protocol/offset';
import { BatchPlan, batchOf, type NewRecord } from '@millrace/protocol/records/build';
import { layout } from '@millrace/protocol/records/header';
import { type RecordHeader, recordAt } from '@millrace/protocol/records/iterate';
import type { RecordScan } from '@millrace/protocol/records/scan';
import { authorHeaderNames } from '@millrace/protocol/security/author';
import { effectiveConfig } from '@millrace/protocol/topic-config';
import type { ClusterCommands } from '../../cluster/node/admin-commands.js';
import type { GroupConfig } from '../../model/config/group-config.js';
import type { ArchiveCause } from '../../model/groups/share-requests.js';
import type { ClusterView, PartitionDescription, SystemClock, TopicRoute } from '../../model/ports.js';
import { forwardedWrite, type Produce, type ProduceResult } from '../operations/produce.js';
import type { RoutedPartition, Routing } from '../partitions/routing.js';
import { SerialTasks } from '../requests/serial-tasks.js';
import { bytesPerCost, type Scanner } from '../subscriptions/scanner.js';
import { runSteps, type StepQueue, type Steps, waitFor, waitForRelease } from '../subscriptions/steps.js';
import type { QueueEvents } from './queue-events.js';
import type { ArchivingRange } from './window.js';

export interface DeadLetterPorts {
  readonly routing: Pick<Routing, 'view'>;
  readonly commands: Pick<ClusterCommands, 'createTopic'>;
  readonly produce: Pick<Produce, 'start' | 'batchSizeMax'>;
  readonly scanner: Scanner;
  readonly stepQueue: StepQueue;
  readonly clock: Pick<SystemClock, 'rawWallMs'>;
  readonly events: Pick<QueueEvents, 'onWriteFailed' | 'onNotCopied'>;
}

export interface DeadLetterRequest {
  readonly groupId: string;
  readonly source: RoutedPartition;
  /** In order of offset, and not empty. */
  readonly ranges: readonly ArchivingRange[];
  isCancelled(): boolean;
}

export const deadLetterTopicConfigs = { 'errors.deadletterqueue.group.enable': 'true' } as const;

export function acceptsDeadLetters(view: ClusterView, topic: string): boolean {
  return effectiveConfig(view.configsOf(topic) ?? {}, 'errors.deadletterqueue.group.enable', view.topicDefaults) === 'true';
}

/**
 * `sources` are topics that the group reads. A dead letter in one of them would be delivered, and could fail again without end.
 */
export function checkDeadLetterName(topic: string, sources: readonly string[], config: GroupConfig): Failure | undefined {
  const prefix = config.deadLetterTopicPrefix;
  if (sources.includes(topic))
    return {
      error: 'invalid-config',
      message: `a queue cannot read its own dead-letter topic; read '${topic}' with another group`,
    };
  if (topic.startsWith(prefix)) return undefined;
  const message = `the name of a dead-letter topic must start with '${prefix}' (errors.deadletterqueue.topic.name.prefix); use '${prefix}${topic}' instead of '${topic}'`;
  return { error: 'invalid-config', message };
}

/** How many batches of dead letters a thread builds or writes at a time. */
const writesMax = 8;
/** The most bytes in one record batch of dead letters. A dead letter that is larger than this gets a batch of its own. */
const batchSizeTarget = 512 << 10;
/** Limits on reading the source partition for one batch of dead letters: bytes per read, and the number of reads. */
const reads = { sizeMax: 64 << 10, countMax: 64 };

/**
 * Writes the dead letters of one thread's share partitions. It produces like a WebSocket client's gateway, so the dead-letter
 * partition may be on any shard or node, and the topic's rules apply. Each dead-letter topic has one write in progress, so that
 * an unavailable topic does not take up all of `writesMax`.
 */
export class DeadLetterWriter {
  readonly #ports: DeadLetterPorts;
  readonly #byTopic = new SerialTasks(Number.POSITIVE_INFINITY);
  readonly #writes = new Semaphore(writesMax);

  constructor(ports: DeadLetterPorts) {
    this.#ports = ports;
  }

  /**
   * Writes one batch, and calls back with the records that it covers, which are the first of the request. After a failure there
   * are none. A share partition has one request at a time, which bounds the number of waiting requests.
   */
  write(request: DeadLetterRequest, done: (written: readonly ArchivingRange[]) => void): void {
    const { routing, stepQueue } = this.#ports;
    this.#byTopic.add(routing.view.groupConfigOf(request.groupId).deadLetterTopic ?? '', (next) => {
      const finish = (written: readonly ArchivingRange[]) => {
        queueMicrotask(next);
        done(written);
      };
      runSteps(stepQueue, this.#attempt(request, finish), () => finish([]));
    });
  }

  *#attempt(request: DeadLetterRequest, done: (written: readonly ArchivingRange[]) => void): Steps {
    while (!this.#writes.tryReserve(1)) yield* waitForRelease(this.#writes);
    let written: readonly ArchivingRange[] = [];
    try {
      const config = this.#ports.routing.view.groupConfigOf(request.groupId);
      const name = config.deadLetterTopic;
      if (name !== undefined && !request.isCancelled()) {
        const topic = yield* this.#findTopic(name, request.source, config);
        const result = topic.ok ? yield* this.#writeBatch(request, topic.value, config) : topic;
        if (result.ok) written = result.value;
        else this.#ports.events.onWriteFailed(request.groupId, request.source, name, result.error);
      }
    } finally {
      this.#writes.release(1);
    }
    queueMicrotask(() => done(written));
  }

  /** No ACL applies to the write. These checks are what keeps a group's config from directing records into any other topic. */
  *#findTopic(name: string, source: RoutedPartition, config: GroupConfig): Steps<Result<TopicRoute, Failure>> {
    const { routing, commands } = this.#ports;
    const wrongName = checkDeadLetterName(name, [source.topic.name], config);
    if (wrongName !== undefined) return failed(wrongName);
    if (routing.view.topic(name) === undefined && config.createsDeadLetterTopic) {
      const creating = commands.createTopic({ name, configs: deadLetterTopicConfigs }, false);
      const created = yield* waitFor<Awaited<typeof creating>>((done) => void creating.then(done));
      if (!created.ok && created.error.error !== 'topic-exists') return created;
    }
    const topic = routing.view.topic(name);
    if (topic !== undefined && acceptsDeadLetters(routing.view, name)) return ok(topic);
    const setting = '--config errors.deadletterqueue.group.enable=true';
    return failed(
      topic === undefined
        ? { error: 'unknown-topic', message: `the topic does not exist; run millrace topic create ${name} ${setting}` }
        : {
            error: 'invalid-config',
            message: `the topic does not accept dead letters; run millrace topic alter ${name} ${setting}`,
          },
    );
  }

  *#writeBatch(
    request: DeadLetterRequest,
    topic: TopicRoute,
    config: GroupConfig,
  ): Steps<Result<readonly ArchivingRange[], Failure>> {
    const { produce, clock, events } = this.#ports;
    const { groupId, source } = request;
    const partition = source.route.partition % topic.partitions.length;
    for (let sizeMax = Math.min(topic.batchSizeMax, produce.batchSizeMax); ;) {
      const letters = new DeadLetterBatch(request, Math.floor(clock.rawWallMs()), sizeMax);
      const failure = config.deadLettersCopyRecords ? yield* this.#copyRecords(source, letters) : undefined;
      if (failure !== undefined) return failed(failure);
      if (!config.deadLettersCopyRecords) while (letters.nextOffset !== undefined) yield letters.add(null, null);
      const entry = { topic: topic.name, partition, batch: batchOf(letters.records) };
      const result = yield* waitFor<ProduceResult>((done) =>
        produce.start({ ...forwardedWrite, entries: [entry] }, ([first]) => done(first as ProduceResult)),
      );
      if (result.ok) {
        if (letters.notCopied !== undefined)
          events.onNotCopied(groupId, source, letters.notCopied.offset, letters.notCopied.reason);
        return ok(letters.ranges);
      }
      // The topic's compression can make a batch larger, and its leader may have a lower limit than this node.
      if (result.error.error !== 'batch-too-large' || entry.batch.length > sizeMax) return result;
      sizeMax = Math.floor(0.9 * entry.batch.length);
    }
  }

  /** Fills the batch from the log. A record that can never be read again gets a dead letter without its key and value. */
  *#copyRecords(source: RoutedPartition, letters: DeadLetterBatch): Steps<Failure | undefined> {
    const { scanner } = this.#ports;
    const visit = (record: RecordScan) => {
      letters.addHeadersOnly(record.offset, compacted);
      if (letters.nextOffset === undefined) return 'stop';
      if (letters.nextOffset !== record.offset) return 0;
      const { key, value, headers } = recordAt(record, copiedHeadersMax + 1);
      letters.add(key, value, headers);
      return letterCost + headers.length + (record.recordEnd - record.bodyFrom) / bytesPerCost;
    };
    for (let count = 0; count < reads.countMax && letters.nextOffset !== undefined; count++) {
      const from = letters.nextOffset as Offset;
      const read = yield* scanner.read(source, from, reads.sizeMax, 'read_uncommitted');
      if (!read.ok && read.error.error === 'offset-out-of-range') {
        const log = yield* waitFor<Result<PartitionDescription, Failure>>((done) =>
          source.calls.describe(source.route.handle, done),
        );
        if (!log.ok || log.value.logStart <= from) return read.error;
        letters.addHeadersOnly(log.value.logStart, 'retention or DeleteRecords has removed the record');
      } else if (!read.ok) return read.error;
      else if (read.value.chunk === undefined) {
        // A new leader's high watermark can still be below records that its predecessor delivered.
        if (read.value.bounds.highWatermark <= from) return { error: 'offset-not-available' };
        letters.addHeadersOnly(from + 1, compacted);
      } else {
        const scanned = yield* scanner.scan(read.value.chunk, { from, visit });
        if (scanned.ok) letters.addHeadersOnly(scanned.value, compacted);
        // A batch is damaged. If the scan added no dead letter, the record at `from` is unreadable and gets one without its
        // contents. Otherwise the damage may lie beyond the next record, so the loop reads again from there.
        else if (letters.nextOffset === from) letters.addHeadersOnly(from + 1, scanned.error.message ?? scanned.error.error);
      }
    }
    return undefined;
  }
}

const compacted = 'compaction has removed the record';
/** The cost of building one dead letter, in the scanner's units of about 100 ns. */
const letterCost = 50;
const copiedHeadersMax = 1_000;
const headerPrefix = '__dlq.errors.';

const authorHeaders = Object.values(authorHeaderNames).map((name) => Buffer.from(name));
const namesAuthor = ({ name }: RecordHeader) => authorHeaders.some((each) => each.equals(name));

/** Kafka's texts for the header `__dlq.errors.message`. */
const causeMessages: Readonly<Record<ArchiveCause, string>> = {
  rejected: 'Offset rejected by client.',
  'delivery-limit': 'Offset delivery count exceeded the threshold.',
};

/** Collects the dead letters of a request in order of offset, until the batch is full. It always takes at least one. */
class DeadLetterBatch {
  readonly records: NewRecord[] = [];
  /** The first dead letter that lacks a part of its record although the group copies records. */
  notCopied: { readonly offset: number; readonly reason: string } | undefined;
  readonly #request: DeadLetterRequest;
  readonly #timestamp: number;
  readonly #sizeMax: number;
  #size: number = layout.headerSize;
  #isFull = false;
  /** The first record that has no dead letter yet, and the index of its range. */
  #offset: number;
  #index = 0;

  constructor(request: DeadLetterRequest, timestamp: number, sizeMax: number) {
    this.#request = request;
    this.#timestamp = timestamp;
    this.#sizeMax = sizeMax;
    this.#offset = request.ranges[0]?.first ?? Number.POSITIVE_INFINITY;
  }

  /** The offset of the record that `add` expects. `undefined` once the batch is full or complete. */
  get nextOffset(): number | undefined {
    return this.#isFull || this.#index === this.#request.ranges.length ? undefined : this.#offset;
  }

  /** The records that have a dead letter in this batch. */
  get ranges(): readonly ArchivingRange[] {
    const started = this.#request.ranges.filter(({ first }) => first < this.#offset);
    return started.map((range) => ({ ...range, last: Math.min(range.last, this.#offset - 1) }));
  }

  /** Adds the next dead letter, or marks the batch as full. It copies its arguments. */
  add(key: Uint8Array | null, value: Uint8Array | null, headers: readonly RecordHeader[] = []): undefined {
    const { ranges } = this.#request;
    const range = ranges[this.#index] as ArchivingRange;
    // Only the records of SDK workers have an `error`, and only they keep all their headers.
    const copied = (range.error === undefined ? headers.filter(namesAuthor) : headers)
      .map((header) => ({ name: Buffer.from(header.name), value: header.value && Buffer.from(header.value) }))
      // A producer must not be able to forge the dead letter's own headers.
      .filter(({ name }) => name.toString('latin1', 0, headerPrefix.length) !== headerPrefix);
    const letter = { timestamp: this.#timestamp, key, value, headers: [...this.#headersOf(range), ...copied] };
    const sizeAlone = new BatchPlan([letter]).size;
    if (!copied.every(namesAuthor) && (sizeAlone > this.#sizeMax || headers.length > copiedHeadersMax)) {
      const offset = this.#offset;
      this.add(key, value, headers.filter(namesAuthor));
      if (!this.#isFull) this.notCopied ??= { offset, reason: 'its headers are too many or too large' };
      return;
    }
    if (sizeAlone > this.#sizeMax && (key !== null || value !== null)) {
      this.addHeadersOnly(
        this.#offset + 1,
        `a copy of ${sizeAlone} bytes exceeds the dead-letter topic's max.message.bytes`,
        copied,
      );
      return;
    }
    // In a longer batch, the offset delta and the length of a record take up to 3 more bytes.
    const size = this.#size + sizeAlone - layout.headerSize + 3;
    this.#isFull = this.records.length > 0 && size > Math.min(this.#sizeMax, batchSizeTarget);
    if (this.#isFull) return;
    this.records.push({ ...letter, key: key && Buffer.from(key), value: value && Buffer.from(value) });
    this.#size = size;
    this.#offset = this.#offset < range.last ? this.#offset + 1 : (ranges[++this.#index]?.first ?? Number.POSITIVE_INFINITY);
  }

  /** Adds dead letters without a key and value for the records below `end`. */
  addHeadersOnly(end: number, reason: string, author: readonly RecordHeader[] = []): void {
    for (let offset = this.nextOffset; offset !== undefined && offset < end; offset = this.nextOffset) {
      this.add(null, null, author);
      if (!this.#isFull) this.notCopied ??= { offset, reason };
    }
  }

  #headersOf({ deliveryCount, archiveCause, error }: ArchivingRange) {
    const { groupId, source } = this.#request;
    const values = {
      topic: source.topic.name,
      partition: source.route.partition,
      offset: this.#offset,
      group: groupId,
      'delivery.count': deliveryCount,
      message: causeMessages[archiveCause],
      ...(error !== undefined && { exception: error.slice(0, this.#sizeMax >> 3) }),
    };
    return Object.entries(values).map(([name, value]) => ({
      name: Buffer.from(headerPrefix + name),
      value: Buffer.from(String(value)),
    }));
  }
}

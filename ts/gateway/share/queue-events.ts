// Makes skipped records visible to operators, with log lines and with totals by group and topic. A record is *skipped* if it was
// deleted before it was read, or if a share group gave up on it and has no dead-letter topic. A *queue* is the SDK's name for a
// share group.

import type { Clock } from '@millrace/common/clock';
import type { Failure } from '@millrace/protocol/errors';
import type { DebugLog } from '../../model/ports.js';
import type { RoutedPartition } from '../partitions/routing.js';
import { type Skipped, unfinishedMax } from './window.js';

/** How many records of a topic a share group has skipped for one reason. With `unread` it is any consumer, and has no group. */
export interface SkippedTotal {
  readonly group: string;
  readonly topic: string;
  readonly reason: Skipped['reason'] | 'unread';
  readonly count: number;
}

export interface QueueEventsPorts {
  readonly clock: Pick<Clock, 'monotonicMs'>;
  readonly log: DebugLog;
  countWriteFailure(): void;
}

/** Further groups and topics are counted together, under empty names. */
const totalsMax = 1_000;
const groupLengthMax = 200;
/** Each total gets at most one log line in this time. */
const logIntervalMs = 1_000;

const keepAdvice = 'set the group config errors.deadletterqueue.topic.name to keep such records';
const skippedTexts: Readonly<Record<SkippedTotal['reason'], string>> = {
  unread: "a consumer skipped records that were deleted before it had read them; check its lag and the topic's retention",
  rejected: `a share group skipped records that a member rejected; ${keepAdvice}`,
  'delivery-limit': `a share group skipped records that reached share.delivery.count.limit; ${keepAdvice}`,
  deleted: "a share group skipped records that were deleted before it had finished them; check its lag and the topic's retention",
};

/** Logs and counts the records that one thread's consumers and queues skip, and the other troubles of its queues. */
export class QueueEvents {
  readonly #ports: QueueEventsPorts;
  readonly #totals = new Map<string, { total: SkippedTotal; loggedAtMs: number }>();

  constructor(ports: QueueEventsPorts) {
    this.#ports = ports;
  }

  get skippedTotals(): readonly SkippedTotal[] {
    return Array.from(this.#totals.values(), ({ total }) => total);
  }

  onSkipped(groupId: string, source: RoutedPartition, skipped: Skipped): void {
    this.#count(fieldsOf(groupId, source), skipped);
  }

  /**
   * A consumer has asked for `offset`, but the log starts at `logStart`. This counts the loss where it happens, however soon the
   * consumer moves on. Offset 0 counts too, because that is where a stalled consumer of a new topic stands.
   */
  onUnread(source: Record<'topic' | 'client', string> & { readonly partition: number }, offset: number, logStart: number): void {
    if (offset < logStart) this.#count({ ...source, group: '' }, { offset, count: logStart - offset, reason: 'unread' });
  }

  #count(
    fields: ReturnType<typeof fieldsOf>,
    { offset, count, reason }: Pick<SkippedTotal, 'count' | 'reason'> & { offset: number },
  ) {
    const hasRoom = this.#totals.size < totalsMax || this.#totals.has(skippedKeyOf({ ...fields, reason }));
    const labels = hasRoom ? { group: fields.group, topic: fields.topic, reason } : { group: '', topic: '', reason };
    const entry = this.#totals.get(skippedKeyOf(labels)) ?? {
      total: { ...labels, count: 0 },
      loggedAtMs: Number.NEGATIVE_INFINITY,
    };
    entry.total = { ...labels, count: entry.total.count + count };
    this.#totals.set(skippedKeyOf(labels), entry);
    const nowMs = this.#ports.clock.monotonicMs();
    if (nowMs - entry.loggedAtMs < logIntervalMs) return;
    entry.loggedAtMs = nowMs;
    this.#ports.log.info({ ...fields, offset, count, total: entry.total.count }, skippedTexts[reason]);
  }

  onFull(groupId: string, source: RoutedPartition): void {
    const fields = fieldsOf(groupId, source);
    const text = `a share group gets no new records from a partition, because ${unfinishedMax} are unfinished; millrace group describe shows how many are postponed or wait for the dead-letter topic`;
    this.#ports.log.info(fields, text, `full queue ${fields.topic} ${fields.group}`);
  }

  onWriteFailed(groupId: string, source: RoutedPartition, deadLetterTopic: string, { error, message }: Failure): void {
    const fields = { ...fieldsOf(groupId, source), deadLetterTopic, error, reason: message };
    const text = 'dead letters could not be written; their records stay unfinished, and the write is retried';
    this.#ports.countWriteFailure();
    this.#ports.log.info(fields, text, `dead letters ${error} ${deadLetterTopic} ${fields.group}`);
  }

  onNotCopied(groupId: string, source: RoutedPartition, offset: number, reason: string): void {
    this.#ports.log.info(
      { ...fieldsOf(groupId, source), offset, reason },
      'a dead letter was written without a part of its record',
    );
  }
}

export function skippedKeyOf({ group, topic, reason }: Omit<SkippedTotal, 'count'>): string {
  return `${reason} ${topic} ${group}`;
}

function fieldsOf(groupId: string, { topic, route }: RoutedPartition) {
  return { group: groupId.slice(0, groupLengthMax), topic: topic.name, partition: route.partition };
}

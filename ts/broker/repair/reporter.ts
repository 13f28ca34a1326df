import { type MetricsBuffer, MetricsWriter } from '@millrace/common/metrics/buffer';
import type { DamagedReplica, DroppedFile, ScrubProgress } from '@millrace/protocol/admin/scrub';
import type { TopicId } from '@millrace/protocol/ids';
import type { Logger } from 'pino';
import type { Repair, RepairEvent } from './repairer.js';

const lines = {
  found: ['error', 'found a damaged replica; check the disk. The damaged records are not served until they are repaired'],
  stuck: ['error', 'cannot repair a damaged replica yet; its files are kept, and the node keeps trying'],
  repaired: ['info', 'repaired a damaged replica with batches from other nodes'],
  replaced: ['warn', 'deleted a damaged replica that could not be repaired in place; it is copied again from an intact leader'],
  cleared: ['info', 'the damaged part of a replica has been deleted, so it needs no repair'],
} as const;

const droppedLine =
  'a replica has dropped records that may have been acknowledged, and kept them in a file; read it with millrace log dump, ' +
  'produce again what the topic lacks, and delete it';

/** Turns the events of the scrub and of repairs into metrics and log lines. */
export class RepairReporter {
  /** Replicas that were repaired or replaced. */
  repairedCount = 0;
  readonly #metrics: MetricsWriter;
  readonly #log: Pick<Logger, 'info' | 'warn' | 'error'>;
  readonly #nameOf: (topicId: TopicId) => string | undefined;
  #damagedCount = 0;

  constructor(buffer: MetricsBuffer, log: Logger, nameOf: (topicId: TopicId) => string | undefined) {
    this.#metrics = new MetricsWriter(buffer);
    this.#log = log;
    this.#nameOf = nameOf;
  }

  describe({ name, damage, obstacle: state = 'repairing' }: Repair): DamagedReplica {
    const topic = this.#nameOf(name.topicId) ?? name.topicId;
    return { topic, partition: name.partition, ...(damage && { offset: damage.at.offset, file: damage.path }), state };
  }

  withTopicName(file: DroppedFile): DroppedFile {
    return { ...file, topic: this.#nameOf(file.topic as TopicId) ?? file.topic };
  }

  onDroppedFiles(files: readonly DroppedFile[], added: readonly DroppedFile[]): void {
    this.#metrics.gauge('droppedFiles').set(files.length);
    for (const file of added) this.#log.error(this.withTopicName(file), droppedLine);
  }

  onRead(size: number): void {
    this.#metrics.counter('scrubReadSize').add(size);
  }

  setCompletedAt(completedAt = 0): void {
    this.#metrics.gauge('scrubCompleted').set(completedAt / 1000);
  }

  onScrubCompleted({ isRequested, checkedReplicas, checkedBytes }: ScrubProgress): void {
    this.#metrics.counter('scrubs').add();
    if (isRequested) this.#log.info({ checkedReplicas, checkedBytes, damagedReplicas: this.#damagedCount }, 'scrub completed');
  }

  onRepairEvent(event: RepairEvent, repair: Repair): void {
    if (event === 'suspected' || !repair.isConfirmed) return;
    const [level, text] = lines[event];
    const { state, ...where } = this.describe(repair);
    this.#log[level]({ ...where, ...(event === 'stuck' && { reason: state }) }, text);
    if (event === 'stuck') return;
    this.#damagedCount += event === 'found' ? 1 : -1;
    this.#metrics.gauge('damaged').set(this.#damagedCount);
    if (event !== 'cleared') this.#metrics.counter(event).add();
    if (event !== 'found') this.#metrics.counter('copiedSize').add(repair.copiedSize);
    if (event === 'repaired' || event === 'replaced') this.repairedCount += 1;
  }
}

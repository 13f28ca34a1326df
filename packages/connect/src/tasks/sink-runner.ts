// Runs a sink task. What arrives during one write is combined into the next, so a slow external system gets larger batches.

import type { TopicDescription } from '@millrace/client';
import { sleep, unlessAborted } from '@millrace/common/async';
import { systemClock } from '@millrace/common/clock';
import { Semaphore } from '@millrace/common/semaphore';
import { isInternalTopic } from '@millrace/protocol/internal-topics';
import type { PartitionOffset, TopicPartition } from '../api/records.js';
import type { SinkBatch, SinkPartition, SinkTask } from '../api/sink.js';
import type { SinkConfig } from '../config/connector-config.js';
import { type NamePattern, topicSubscription } from '../config/patterns.js';
import { isWorkerTopic } from '../control/status.js';
import type { Attempt, TaskRunner } from './context.js';
import { SinkDelivery } from './sink-delivery.js';
import { type Assignment, type InputBatch, SinkInput } from './sink-input.js';
import { SinkWatchdog } from './sink-watchdog.js';

const commitIntervalMs = 1_000;
const topicPollMs = 5_000;
const noTopic = /^$/;
const unassignedActivity = 'has no partitions: its topics are missing or unreadable, or other tasks have them all';

export class SinkRunner implements TaskRunner {
  readonly #attempt: Attempt<SinkConfig>;
  readonly #delivery: SinkDelivery;
  readonly #watchdog: SinkWatchdog;
  /** Serializes the calls of the sink's methods. */
  readonly #calls = new Semaphore(1);
  /** The cached descriptions of the topics, by name. The cache is cleared at every commit interval. */
  readonly #descriptions = new Map<string, TopicDescription>();
  #isWriting = false;

  constructor(attempt: Attempt<SinkConfig>) {
    this.#attempt = attempt;
    this.#watchdog = new SinkWatchdog(attempt);
    this.#delivery = new SinkDelivery(attempt, this.#watchdog);
  }

  async run(): Promise<void> {
    const { config, context, fail } = this.#attempt;
    const topics = await this.#subscription();
    const task = await this.#watchdog.watch('open', () =>
      config.connector.open({
        ...context,
        reject: (record, reason) => this.#delivery.reject(record, reason),
        backOff: (delayMs) => this.#watchdog.backOff(delayMs),
        heartbeat: (activity) => {
          this.#watchdog.renew();
          context.heartbeat(activity);
        },
      }),
    );
    try {
      const input = new SinkInput(this.#attempt, topics, {
        assign: (partitions) => this.#calls.run(() => this.#assign(task, partitions)),
        revoke: (partitions) => this.#durableOffsets('revoke', () => task.revoke?.(partitions)),
      });
      await Promise.all([input.read(), this.#write(input, task), this.#monitor(input, task)].map((loop) => loop.catch(fail)));
      await input.consumer.close();
    } finally {
      await this.#calls.run(() => task.close?.());
    }
  }

  destroy(): void {
    this.#watchdog.close();
    this.#delivery.destroy();
  }

  /**
   * Returns what the consumer subscribes to. A topic that does not exist yet becomes a pattern, so a sink can precede its source.
   */
  async #subscription(): Promise<readonly (string | RegExp)[]> {
    const { worker, config, context, permissions } = this.#attempt;
    const { topics, 'topics.regex': regex } = config.sink;
    if (regex !== undefined) return permissions.isEnforced ? this.#followReadableTopics(regex) : [regex.subscription];
    const existing = (await worker.client.admin.listTopics(topics)).map(({ name }) => name);
    const missing = topics.filter((topic) => !existing.includes(topic));
    if (missing.length > 0)
      context.log.warn(`waiting for topics that do not exist or that the worker may not read: ${missing.join(', ')}`);
    return [...existing, ...missing.map((topic) => topicSubscription(topic.replaceAll('.', '\\.')))];
  }

  /**
   * Returns the matching topics that the connector's owner (the principal that last saved its settings) may read, and restarts
   * the task when another one appears. Subscribing with the pattern itself would match every topic that the worker may read.
   */
  async #followReadableTopics(regex: NamePattern): Promise<readonly (string | RegExp)[]> {
    const { worker, context, permissions, fail, restart } = this.#attempt;
    const { signal } = context;
    const readableExcept = async (known: ReadonlySet<string>) => {
      const names = (await worker.client.admin.listTopics()).map(({ name }) => name).filter((name) => !isInternalTopic(name));
      const isNew = (name: string) => !known.has(name) && !isWorkerTopic(worker.group, name) && regex.test(name);
      return permissions.filter('consume', names.filter(isNew));
    };
    const topics = await readableExcept(new Set());
    await permissions.require('consume', topics);
    const watch = async () => {
      do await sleep(systemClock, topicPollMs, signal);
      while (!signal.aborted && (await readableExcept(new Set(topics))).length === 0);
      restart();
    };
    watch().catch(fail);
    return topics.length > 0 ? topics : [noTopic];
  }

  async #assign(task: SinkTask, partitions: readonly TopicPartition[]): Promise<readonly PartitionOffset[]> {
    if (task.assign === undefined) return [];
    // A topic may have been recreated since its description was cached.
    this.#descriptions.clear();
    const assigned: SinkPartition[] = [];
    for (const each of partitions) assigned.push({ ...each, topicId: (await this.#describeTopic(each)).topicId });
    return this.#watchdog.watch('assign', () => task.assign?.(assigned) ?? []);
  }

  async #write({ queue }: SinkInput, task: SinkTask): Promise<void> {
    while (await queue.waitForBatches()) {
      this.#isWriting = true;
      const batches = queue.takeAll();
      await this.#attempt.permissions.confirm();
      for (const assignment of new Set(batches.map((batch) => batch.assignment))) {
        const own = batches.filter((batch) => batch.assignment === assignment);
        await this.#calls.run(() => this.#writePartition(task, assignment, own).catch(this.#attempt.fail));
      }
      this.#isWriting = false;
    }
  }

  async #writePartition(task: SinkTask, assignment: Assignment, batches: readonly InputBatch[]): Promise<void> {
    const { worker, context } = this.#attempt;
    if (!assignment.isOwned || context.signal.aborted) return;
    const records = batches.flatMap((batch) => batch.records);
    const { nextOffset } = batches.at(-1) as InputBatch;
    // A broad topics.regex also matches the workers' own topics.
    const isInternal = isWorkerTopic(worker.group, assignment.topic);
    // A sink with an `assign` method stores its own offsets, so it also gets batches without records, such as a transaction
    // marker. Otherwise its offset would stay before the marker, and once retention deleted that, records would seem to be lost.
    if ((records.length > 0 || task.assign !== undefined) && !isInternal) {
      const { topic, partition } = assignment;
      await this.#delivery.deliver(task, { topic, partition, nextOffset, ...(await this.#describeTopic(assignment)) }, records);
      if (task.preCommit !== undefined) assignment.buffered = { deliveredOffset: nextOffset, readOffset: nextOffset };
    }
    if (assignment.buffered === undefined) assignment.writtenOffset = nextOffset;
    else assignment.buffered = { ...assignment.buffered, readOffset: nextOffset };
  }

  /** Calls `preCommit` or `revoke`, unless the task is stopping. An error fails the task before any other call can start. */
  #durableOffsets(
    method: 'preCommit' | 'revoke',
    call: () => Promise<readonly PartitionOffset[]> | undefined,
  ): Promise<readonly PartitionOffset[]> {
    const { context, fail } = this.#attempt;
    return this.#calls.run(async () => {
      try {
        return context.signal.aborted ? [] : ((await this.#watchdog.watch(method, call)) ?? []);
      } catch (error) {
        fail(error);
        return [];
      }
    });
  }

  async #describeTopic({ topic, partition }: TopicPartition): Promise<Pick<SinkBatch, 'topicId' | 'partitionCount'>> {
    const description = this.#descriptions.get(topic) ?? (await this.#attempt.worker.client.admin.listTopics([topic]))[0];
    if (description === undefined) throw new Error(`the topic ${topic} was deleted while the sink was reading it`);
    this.#descriptions.set(topic, description);
    return { topicId: description.topicId, partitionCount: Math.max(description.partitions.length, partition + 1) };
  }

  /** Periodically commits offsets, and sends a heartbeat while the task is idle, so that it is not reported as stalled. */
  async #monitor(input: SinkInput, task: SinkTask): Promise<void> {
    const { context, health } = this.#attempt;
    const { signal } = context;
    await input.consumer.ready();
    health.started();
    while (!signal.aborted) {
      this.#descriptions.clear();
      if (task.preCommit !== undefined) input.markDurable(await this.#durableOffsets('preCommit', () => task.preCommit?.()));
      await unlessAborted(input.commit(), signal);
      // Without a response there is no heartbeat, so a lasting failure shows as a stall.
      await unlessAborted(this.#checkLag(input), signal).catch(() => undefined);
      await sleep(systemClock, Math.min(commitIntervalMs, health.stallTimeoutMs / 4), signal);
    }
  }

  async #checkLag({ consumer, queue }: SinkInput): Promise<void> {
    const { context, health } = this.#attempt;
    const partitions = await consumer.lag();
    const lag = partitions.reduce((sum, partition) => sum + partition.lag, 0);
    if (partitions.length === 0) health.setActivity(unassignedActivity);
    else if (health.status.activity === unassignedActivity) health.setActivity(undefined);
    context.gauge('assigned_partitions', partitions.length);
    context.gauge('unread_offsets', lag);
    if (lag === 0 && queue.isEmpty && !this.#isWriting && consumer.memberId !== undefined) context.heartbeat();
  }
}

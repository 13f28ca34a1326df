import { messageOf } from '@millrace/common/result';
import { type Context, warn } from './context.js';
import { databaseNameOf } from './global-tables.js';
import { instanceNameOf } from './guarantees.js';
import { type Instance, instancesOf, standbyNumbers } from './instances.js';
import type { TaskRunner } from './task-runner.js';

const reviewIntervalMs = 3000;
const purgeIntervalMs = 30_000;
/** How long the state of a task that has moved away is kept, like Kafka's `state.cleanup.delay.ms`. */
const unusedStateDelayMs = 600_000;

/** Background work of an instance. Correctness depends on none of it, so a failure is only reported, and tried again later. */
export class Housekeeping {
  readonly #context: Context;
  readonly #runner: TaskRunner;
  readonly #timers: NodeJS.Timeout[];
  /** The offset below which each repartition partition was deleted. */
  readonly #purged = new WeakMap<object, number>();
  readonly #lastProblems = new Map<string, string>();
  #isReviewing = false;
  #isReviewDue = false;
  #isStopped = false;

  constructor(context: Context, runner: TaskRunner) {
    this.#context = context;
    this.#runner = runner;
    this.#timers = [setInterval(() => this.review(), reviewIntervalMs), setInterval(() => this.purge(), purgeIntervalMs)];
  }

  stop(): void {
    this.#isStopped = true;
    for (const timer of this.#timers) clearInterval(timer);
  }

  /**
   * Deletes unused state, aborts the transactions of instances that have left the group, and chooses this instance's standby
   * tasks, which keep copies of the state of tasks that run elsewhere.
   */
  async review(): Promise<void> {
    this.#isReviewDue = true;
    if (this.#isReviewing) return;
    this.#isReviewing = true;
    while (this.#isReviewDue && !this.#isStopped) {
      this.#isReviewDue = false;
      await this.#attempt('check the other instances', () => this.#review());
    }
    this.#isReviewing = false;
  }

  /** Deletes the repartition records that have been processed and committed. */
  purge(): Promise<void> {
    const { client, plan } = this.#context;
    const deletions = this.#runner.assignment.inputs.map(async (input) => {
      const { topic, partition, committedOffset } = input;
      if (!plan.repartitionTopics.some((each) => each.topic === topic) || committedOffset === (this.#purged.get(input) ?? 0))
        return;
      await client.admin.deleteRecords(topic, partition, committedOffset);
      this.#purged.set(input, committedOffset);
    });
    return this.#attempt('delete processed repartition records', () => Promise.all(deletions));
  }

  async #review(): Promise<void> {
    const { client, settings, plan, topics, directory } = this.#context;
    const { assignment, tasks } = this.#runner;
    const inUse = new Set([...tasks.statuses.map(({ id }) => id), ...plan.globalTables.map(databaseNameOf)]);
    directory.removeUnused(inUse, unusedStateDelayMs);
    const { memberId } = assignment.consumer;
    const isTransactional = settings.guarantee === 'exactly-once';
    if (memberId === undefined || (settings.standbyReplicas === 0 && !isTransactional)) return;
    const instances = instancesOf(await client.admin.describeGroup(settings.applicationId));
    if (this.#isStopped) return;
    const counts = plan.subtopologies.flatMap(({ sourceTopics }) => sourceTopics.map((topic) => topics.partitionCount(topic)));
    tasks.setStandbys(standbyNumbers(instances, memberId, counts, settings.standbyReplicas));
    if (isTransactional) await this.#abortOrphans(instances);
  }

  /** Aborts the open transactions of dead instances, which would otherwise block restores and readers until they time out. */
  async #abortOrphans(instances: readonly Instance[]): Promise<void> {
    const { client, settings } = this.#context;
    const names = instances.map(({ name }) => name).sort();
    const isOrphan = (id: string, members: readonly string[]) =>
      id === instanceNameOf(settings.applicationId, id.match(/[0-9a-f]{12}$/)?.[0] ?? '?') && !members.includes(id);
    // One instance is enough to do this.
    if (names[0] !== instanceNameOf(settings.applicationId, this.#context.directory.instanceId)) return;
    const open = (await client.admin.listTransactions()).filter(({ state }) => state === 'Ongoing');
    const suspects = open.map(({ transactionalId = '' }) => transactionalId).filter((id) => isOrphan(id, names));
    if (suspects.length === 0) return;
    // An instance may have joined and begun a transaction since the first look at the group.
    const current = instancesOf(await client.admin.describeGroup(settings.applicationId)).map(({ name }) => name);
    for (const id of suspects) if (isOrphan(id, current)) await client.admin.abortTransaction(id);
  }

  /** Reports a problem once, and again only after it has changed. */
  async #attempt(what: string, work: () => Promise<unknown>): Promise<void> {
    try {
      await work();
      this.#lastProblems.delete(what);
    } catch (error) {
      const problem = messageOf(error);
      if (!this.#isStopped && this.#lastProblems.get(what) !== problem) warn(this.#context, `cannot ${what}: ${problem}`);
      this.#lastProblems.set(what, problem);
    }
  }
}

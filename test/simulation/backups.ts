// An operator who makes backups of a cluster with a tiered topic, on demand and on a schedule, and restores them.
// docs/operating/backup.md promises:
//
// 1. A backup that has reported success restores everything that was acknowledged before it began, with the same offsets. That
//    holds after its records were deleted from the topic, and after other backups have failed or were pruned.
// 2. Each transaction is in it completely or not at all, with the group offset that it committed.
// 3. Pruning keeps the newest backups. Every backup that is listed is intact, also one whose job has failed.
// 4. A restore that has failed continues when it is started again.
// 5. On a healthy cluster, a backup succeeds, the schedule goes on, and pruning leaves nothing behind.

import { setTimeout as sleep } from 'node:timers/promises';
import { gunzipSync } from 'node:zlib';
import { MillraceError } from '@millrace/client';
import { type Admin, adminClient } from '@millrace/client/admin';
import type { BackupJob } from '@millrace/protocol/admin/backup';
import type { Manifest } from '../../ts/services/backup/bucket/manifest.js';
import { bucket } from './bucket.js';
import { oneOf } from './plan.mjs';
import { scheduler } from './runtime/scheduler.js';
import { attempt, type Expectation, group, TieredTopic, topic } from './tiered-topic.js';
import { type Progress, patienceMs, type Workload, type WorkloadContext } from './workload.js';

const prefix = 'backups';
const location = { url: bucket.urlOf(prefix), endpoint: bucket.endpoint };
const scheduleIntervalMs = 30_000;
/** The bucket loses nothing, so no job may fail for these reasons unless its backup has been pruned. */
const lossReasons = ['no-object', 'damaged'];

const idOf = (manifestKey: string) => manifestKey.slice(manifestKey.lastIndexOf('/') + 1, manifestKey.indexOf('.'));
const listedIds = () => bucket.keysBelow(`${prefix}/manifests/`).map(idOf);

/**
 * Whether the backup has a transaction's commit marker in one partition, but ends before its marker in another. The manifest
 * lists such transactions, and a restore must abort them in all partitions.
 */
function tearsCommit(backupId: string): boolean {
  const [, stored] = [...bucket.objects].find(([key]) => key.startsWith(`${prefix}/manifests/${backupId}.`)) ?? [];
  return stored !== undefined && (JSON.parse(gunzipSync(stored.bytes).toString()) as Manifest).excludedCommits.length > 0;
}

export class Backups implements Workload {
  readonly progress: Progress;
  readonly topics: readonly string[];
  readonly #context: WorkloadContext;
  readonly #source: TieredTopic;
  readonly #admin: Admin;
  readonly #keep: number;
  readonly #hasSchedule: boolean;
  /** The backups that have reported success, by ID. */
  readonly #backups = new Map<string, Expectation>();
  /** The manifests that the bucket has stored after their run had ended. As the guide says, pruning may have been there first. */
  readonly #lateIds = new Set<string>();
  readonly #counts = { backups: 0, 'failed backups': 0, 'backups that tear a commit': 0, restores: 0, 'failed restores': 0 };
  #tasks: Promise<unknown> | undefined;

  constructor(context: WorkloadContext) {
    const { nodes, random } = context;
    [this.#context, this.#source] = [context, new TieredTopic(context)];
    [this.progress, this.topics] = [this.#source.progress, [...this.#source.topics, '__backups']];
    this.#admin = adminClient(
      nodes.map((node) => node.address('gateway')),
      context.login,
    );
    [this.#keep, this.#hasSchedule] = [random.pick([2, 3, 1000]), random.chance(0.5)];
  }

  async start(): Promise<this> {
    await this.#source.start();
    bucket.observers.push((...request) => this.#observe(...request));
    // The first job creates `__backups`, which gets fewer replicas while a node is down.
    await this.#admin.pruneBackups(location);
    if (this.#hasSchedule) await this.#admin.setBackupSchedule({ ...location, intervalMs: scheduleIntervalMs, keep: this.#keep });
    this.#tasks = Promise.all([this.#backUpRepeatedly(), this.#restoreRepeatedly()]);
    this.#context.watch('backups', this.#tasks);
    return this;
  }

  readonly counts = () => ({ ...this.#source.counts(), ...this.#counts });

  async findUnfinished(): Promise<undefined> {
    const source = this.#source;
    await Promise.all([this.#tasks, source.checkFinalLog(), this.#hasSchedule && this.#endSchedule()]);
    await sleep(bucket.settledMs - scheduler.nowMs);
    await this.#awaitIdle();
    for (const backupId of listedIds()) if (!this.#lateIds.has(backupId)) await this.#verify(backupId);
    await this.#backUpWithoutFaults({});
    // A restore whose node was cut off goes on, and may have created its topic again.
    for (const { name } of await this.#admin.listTopics()) if (name.startsWith(topic)) await source.deleteTopic(name);
    const kept = this.#keptBackups();
    const tearing = kept.filter(tearsCommit);
    this.#counts['backups that tear a commit'] = tearing.length;
    const chosen = kept.length === 0 ? [] : [oneOf(this.#context.random, kept), ...kept.slice(-1), ...tearing.slice(-2)];
    for (const backupId of new Set(chosen)) await this.#restoreWithOffsets(backupId);
    await this.#checkPruning();
    await source.checkNothingLeft();
  }

  #observe(method: string, key: string, isAbandoned: boolean): void {
    if (!key.startsWith(`${prefix}/manifests/`)) return;
    const [id, newest] = [idOf(key), listedIds().slice(-this.#keep)];
    const hasRunEnded = isAbandoned && !bucket.objects.has(`${prefix}/leases/${id}`);
    if (method === 'PUT' && hasRunEnded && !bucket.objects.has(key)) this.#lateIds.add(id);
    if (method === 'DELETE' && newest.includes(id) && this.#isKept(id))
      this.#context.report.onViolation('backup-lost', `${key} is deleted, but it is one of the newest backups: ${newest}`);
  }

  #keptBackups(): string[] {
    return listedIds().filter((id) => this.#isKept(id));
  }

  #isKept(id: string): boolean {
    return this.#backups.has(id) && !this.#lateIds.has(id) && listedIds().includes(id);
  }

  /** Resolves when the job has ended, or with `undefined` if it was lost or may not have started. */
  async #run(starting: Promise<BackupJob>, cancelsAfterMs?: number): Promise<BackupJob | undefined> {
    let job = await attempt(starting);
    try {
      if (job !== undefined && cancelsAfterMs !== undefined) {
        await sleep(cancelsAfterMs);
        await attempt(this.#admin.cancelBackupJob({ id: job.id }));
      }
      while (job?.state === 'running')
        job = (await attempt(this.#admin.describeBackupJob({ id: job.id, waitMs: 5000 }))) ?? (await sleep(500).then(() => job));
    } catch (error) {
      if (error instanceof MillraceError && error.code === 'unknown-backup-job') return undefined;
      throw error;
    }
    return job;
  }

  async #backUpRepeatedly(): Promise<void> {
    const { plan, random, report, isProducing } = this.#context;
    // A backup gets part of a transaction only if that commits while the backup reads the partitions' end offsets. On a slow
    // network, many backups and back-to-back transactions make that happen in about one backup in ten. On a fast one it stays rare.
    const seeksTears = plan.network.latencyMs >= 5;
    const pause = () => sleep(random.between(500, seeksTears && random.chance(0.95) ? 600 : 16_000));
    for (await sleep(random.between(1000, 5000)); isProducing(); await pause()) {
      if (seeksTears) this.#source.burstCount = 10;
      const { timeMs } = this.#source.expectation;
      const request = { ...location, keep: this.#keep, copyTiered: random.chance(0.2), full: random.chance(0.1) };
      const job = await this.#run(this.#admin.createBackup(request), random.chance(0.1) ? random.between(1, 500) : undefined);
      report.note('clients', `a backup has ended as ${job?.state ?? 'lost'}: ${job?.backup?.id ?? job?.error}`);
      this.#counts[job?.backup === undefined ? 'failed backups' : 'backups'] += 1;
      if (job?.backup !== undefined) this.#backups.set(job.backup.id, { ...this.#source.expectation, timeMs });
    }
  }

  /** Restores the topic beside the original, while the faults go on. */
  async #restoreRepeatedly(): Promise<void> {
    const { random, isProducing } = this.#context;
    for (let count = 0, dueMs = performance.now() + 8000; isProducing(); await sleep(500)) {
      const kept = this.#keptBackups();
      if (performance.now() < dueMs || kept.length === 0) continue;
      const [backupId, name] = [oneOf(random, kept), `${topic}-${++count}`];
      if (await this.#restore(backupId, name)) await this.#checkRestored(backupId, name);
      await this.#source.deleteTopic(name);
      dueMs = performance.now() + random.between(10_000, 40_000);
    }
  }

  /** Repeats the restore until it has succeeded. Returns false if the backup was pruned first. */
  async #restore(backupId: string, name: string): Promise<boolean> {
    const { report, isProducing } = this.#context;
    const request = { ...location, backupId, topics: [topic], ...(name !== topic && { newName: name }) };
    for (; ; await sleep(1000)) {
      const isHealthy = !isProducing();
      const job = await this.#run(this.#admin.restoreBackup(request));
      report.note('clients', `the restore of ${backupId} as ${name} has ended as ${job?.state ?? 'lost'}: ${job?.error ?? ''}`);
      // A request that the client has repeated starts a second job, which finds the topic that the first has finished.
      if (job?.state === 'succeeded' || job?.error?.includes('already exists')) return true;
      this.#counts['failed restores'] += 1;
      if (!this.#isKept(backupId)) return false;
      if (isHealthy || lossReasons.includes(job?.reason ?? ''))
        report.onViolation('restore-failed', `the restore of ${backupId} has failed: ${job?.error}`);
    }
  }

  /** Returns the group offset that belongs to the restored records. */
  async #checkRestored(backupId: string, name: string): Promise<number | undefined> {
    let offset: number | undefined;
    const check = async () => {
      const { configs } = await this.#context.clients[0].admin.describeTopic(name);
      if (configs.some((config) => config.name === 'read.only' && config.value === 'true')) return `${name} is read-only`;
      offset = await this.#source.checkCopy(name, this.#backups.get(backupId) as Expectation);
      return undefined;
    };
    await this.#source.settle('unreadable', check, patienceMs / 1000);
    this.#counts.restores += 1;
    return offset;
  }

  async #restoreWithOffsets(backupId: string): Promise<void> {
    const { clients, report } = this.#context;
    if (!(await this.#restore(backupId, topic))) return;
    const expected = await this.#checkRestored(backupId, topic);
    const offset = (await clients[0].admin.fetchOffsets(group)).get(topic)?.get(0)?.offset;
    if (expected !== undefined && offset !== expected)
      report.onViolation(
        'torn-transaction',
        `${backupId} has the group offset ${offset}, but its last transaction has ${expected}`,
      );
    await this.#source.deleteTopic(topic);
  }

  async #verify(backupId: string): Promise<void> {
    const job = await this.#run(this.#admin.verifyBackup({ ...location, backupId }));
    if (job?.verified?.problemsCount === 0) return;
    const problem = job?.error ?? job?.verified?.problems[0]?.message;
    this.#context.report.onViolation('backup-damaged', `${backupId} is listed, but ${problem}`);
  }

  async #endSchedule(): Promise<void> {
    const earlier = new Set((await this.#admin.describeBackups()).runs.map(({ backupId }) => backupId));
    await this.#source.settle('schedule-stuck', async () => {
      await sleep(1000);
      const { runs, nextRunMs = 0 } = await this.#admin.describeBackups();
      if (runs.some(({ nodeId, backupId }) => nodeId !== undefined && backupId !== undefined && !earlier.has(backupId))) return;
      return `the schedule has made no backup, and the next is due in ${nextRunMs - Date.now()} ms`;
    });
    await this.#admin.deleteBackupSchedule();
  }

  #awaitIdle(): Promise<void> {
    return this.#source.settle('stuck', async () => {
      const { jobs } = await this.#admin.describeBackups();
      return jobs?.length === 0 ? undefined : `these backup jobs are running: ${JSON.stringify(jobs)}`;
    });
  }

  async #backUpWithoutFaults(options: { readonly full?: boolean; readonly keep?: number }): Promise<BackupJob | undefined> {
    const job = await this.#run(this.#admin.createBackup({ ...location, ...options }));
    if (job?.backup === undefined) this.#context.report.onViolation('backup-failed', `on the healthy cluster: ${job?.error}`);
    return job;
  }

  /** A full backup that keeps no other must be all that is left. */
  async #checkPruning(): Promise<void> {
    this.#backups.clear();
    const { backup, pruneError, notices } = (await this.#backUpWithoutFaults({ full: true, keep: 1 })) ?? {};
    const left = bucket.keysBelow(`${prefix}/`).find((key) => !key.includes(backup?.id ?? ''));
    if (left !== undefined)
      this.#context.report.onViolation('leaked-object', `pruning has left ${left}: ${pruneError ?? notices}`);
  }
}

// The periodic work of tiered storage on one node. A partition's remote log is its segments in the bucket, as the catalog lists
// them (catalog.ts). rules.ts decides every change to it.
//
// A round starts with a survey, which asks each shard for the state of its tiered partitions. For those that this node leads, it
// takes over the remote log, which fences earlier leaders, and applies retention to it. It then tells the shards what the bucket
// holds, starts uploads, and trims the local logs of what is uploaded and past local retention. Finally it discards the segments
// of deleted topics, and starts the deletion of discarded objects.

import { failed, ok, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import type { PartitionName, TopicId } from '@millrace/protocol/ids';
import type { LocalLog, LocalLogs, RemoteStatus } from '../../model/tiering.js';
import { Collector } from './collector.js';
import { type LedLog, type TierPorts, write, writeAll } from './ports.js';
import { advanceStart, commonEnd, ownHead, removeLog, retentionStart, takeOver, trimOffset, uploadLagSize } from './rules.js';
import { Uploader } from './uploader.js';

export interface ManagerPorts extends TierPorts {
  readonly shards: readonly LocalLogs[];
  readonly uploadBytesPerSecond: () => number | undefined;
  /** True only if the deletion is committed. A topic that this node does not know may just be new. */
  isDeleted(topicId: TopicId): boolean;
  /** Called when the offsets in this range are lost, because an unclean election has chosen a leader that lacks them. */
  onRecordsLost(name: PartitionName, from: number, until: number): void;
}

interface Survey {
  readonly shard: LocalLogs;
  readonly led: readonly LocalLog[];
  readonly followed: readonly PartitionName[];
}

/** Keeps the remote logs of the partitions that this node leads, and tells all its replicas what is in the bucket. */
export class TierManager {
  readonly #ports: ManagerPorts;
  readonly #uploader: Uploader;
  readonly #collector: Collector;

  constructor(ports: ManagerPorts) {
    this.#ports = ports;
    this.#uploader = new Uploader(ports, ports.uploadBytesPerSecond);
    this.#collector = new Collector(ports);
  }

  /** Does what is due. It never waits for the bucket: uploads and deletions continue after it has returned. */
  async runRound(): Promise<void> {
    const surveys = await Promise.all(this.#ports.shards.map(survey));
    const locals = surveys.flatMap(({ led }) => led);
    try {
      await this.#takeOver(locals);
      await this.#applyRetention(locals);
    } finally {
      await Promise.all(surveys.map((each) => this.#publish(each)));
      this.#updateMetrics(locals);
    }
    const logs = surveys.flatMap(({ shard, led }) => led.map((local) => ({ shard, local })));
    this.#uploader.offer(logs);
    await Promise.all(logs.map((log) => this.#trim(log)));
    await this.#removeDeletedTopics();
    void this.#collector.collect();
  }

  /** See `RemoteLogs.deleteBefore`. */
  async deleteBefore(local: LocalLog, offset: number): Promise<Result<RemoteStatus, Failure>> {
    const { catalog, topic, report } = this.#ports;
    try {
      await topic.sync();
      await this.#takeOver([local]);
      await write(topic, () => advanceStart(catalog.logOf(local), local, offset));
    } catch (error) {
      report('update its metadata', error);
      return failed({ error: 'timed-out', message: `could not record the new log start: ${(error as Error).message}` });
    }
    const status = this.#statusOf(local, uploadLagSize(catalog.logOf(local), local));
    return status?.leaderEpoch === local.leaderEpoch ? ok(status) : failed({ error: 'not-leader' });
  }

  async #takeOver(locals: readonly LocalLog[]): Promise<void> {
    const { catalog, topic, onRecordsLost } = this.#ports;
    if (locals.some((local) => ownHead(catalog.logOf(local), local) === undefined)) await topic.sync();
    for (const local of locals) {
      const { head } = catalog.logOf(local);
      if (head === undefined || head.leaderEpoch > local.leaderEpoch) continue;
      const from = commonEnd(head, local);
      const until = Math.max(head.end, local.start);
      if (from < until) onRecordsLost(local, from, until);
    }
    await writeAll(
      topic,
      () => locals,
      (local) => takeOver(catalog.logOf(local), local),
    );
  }

  #applyRetention(locals: readonly LocalLog[]): Promise<void> {
    const { catalog, topic } = this.#ports;
    const expire = (local: LocalLog) => {
      const remote = catalog.logOf(local);
      return advanceStart(remote, local, retentionStart(remote, local));
    };
    return writeAll(topic, () => locals, expire);
  }

  async #publish({ shard, led, followed }: Survey): Promise<void> {
    const { catalog } = this.#ports;
    const statuses = [
      ...led.flatMap((local) => this.#statusOf(local, uploadLagSize(catalog.logOf(local), local)) ?? []),
      ...followed.flatMap((name) => this.#statusOf(name, 0) ?? []),
    ];
    if (statuses.length > 0) await shard.publish(statuses);
  }

  #statusOf({ topicId, partition }: PartitionName, lagSize: number): RemoteStatus | undefined {
    const { head, size } = this.#ports.catalog.logOf({ topicId, partition });
    return head && { ...head, topicId, partition, size, lagSize };
  }

  /** The next round repeats a trim that has failed. */
  async #trim({ shard, local }: LedLog): Promise<void> {
    const to = trimOffset(this.#ports.catalog.logOf(local), local);
    if (to > local.start) await shard.trim(local, to);
  }

  #removeDeletedTopics(): Promise<void> {
    const { catalog, topic, isDeleted } = this.#ports;
    const deleted = () => catalog.logs().filter(({ key }) => isDeleted(key.slice(0, key.indexOf('/')) as TopicId));
    return writeAll(topic, deleted, (remote) => removeLog(remote));
  }

  #updateMetrics(locals: readonly LocalLog[]): void {
    const { catalog, metrics } = this.#ports;
    metrics.gauge('remoteSize').set(locals.reduce((total, local) => total + catalog.logOf(local).size, 0));
    metrics.gauge('lagSize').set(locals.reduce((total, local) => total + uploadLagSize(catalog.logOf(local), local), 0));
  }
}

async function survey(shard: LocalLogs): Promise<Survey> {
  const result = await shard.survey();
  return { shard, ...(result.ok ? result.value : { led: [], followed: [] }) };
}

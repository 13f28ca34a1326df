// Creates the topics that a restore from a backup fills, and makes them writable at the end (restore.ts). Until then they are
// read-only for clients.
//
// A restore never writes to a topic that it has not created. But it can be interrupted and run again, so the cluster stores the
// IDs of its topics (`RestoreState`), and a later *attempt* continues with those.

import type { TopicDescription } from '@millrace/client';
import type { RestoreState } from '@millrace/protocol/admin/backup';
import { isReadOnlyEpoch } from '../../../model/read-only.js';
import { type ClusterClient, hasCode, isTransient } from '../cluster-client.js';
import { BackupError } from '../errors.js';
import { forEachConcurrently, type Job } from '../job.js';
import type { PlannedTopic } from './plan.js';

export interface TargetTopic extends PlannedTopic {
  readonly topicId: string;
  /** Whether an earlier attempt has already opened it to producers. */
  readonly isFinished: boolean;
}

/** Retention, compaction and tiered storage leave a topic alone until it is complete. */
const importConfigs = {
  'read.only': 'true',
  'remote.storage.enable': 'false',
  'cleanup.policy': 'delete',
  'retention.ms': '-1',
  'retention.bytes': '-1',
};
const requestsMax = 8;
const namesShownMax = 10;

/** A read-only partition has its leader epoch in a reserved range, so the epochs show this without a request for the configs. */
const isReadOnly = ({ partitions }: TopicDescription) => partitions.every(({ leaderEpoch }) => isReadOnlyEpoch(leaderEpoch));

export class TargetTopics {
  readonly #job: Job;
  readonly #cluster: ClusterClient;
  readonly #planned: readonly PlannedTopic[];

  constructor(job: Job, cluster: ClusterClient, planned: readonly PlannedTopic[]) {
    this.#job = job;
    this.#cluster = cluster;
    this.#planned = planned;
  }

  /** Throws if a name is taken by a topic that the `earlier` attempt did not create, or if a config is invalid. */
  async check(earlier: RestoreState | undefined): Promise<void> {
    const existing = new Map((await this.#cluster.call((admin) => admin.listTopics())).map((topic) => [topic.name, topic]));
    const taken: string[] = [];
    await forEachConcurrently(this.#planned, requestsMax, async ({ name, configs }) => {
      const topic = existing.get(name);
      if (topic === undefined) {
        await this.#cluster.call((admin) => admin.createTopic(name, { configs, replicationFactor: 1, validateOnly: true }));
      } else if (earlier === undefined || !(await this.#belongsTo(earlier, topic))) taken.push(name);
    });
    if (taken.length > 0) throw alreadyExist(taken.sort());
  }

  /** Creates the topics that do not exist yet. */
  async create(state: RestoreState): Promise<readonly TargetTopic[]> {
    const nodesCount = await this.#countNodes();
    const targets: TargetTopic[] = [];
    await forEachConcurrently(this.#planned, requestsMax, async (planned) => {
      const { name, source } = planned;
      const options = {
        partitions: source.partitions.length,
        replicationFactor: Math.min(source.replicationFactor, nodesCount),
        configs: { ...planned.configs, ...importConfigs },
      };
      // There may be too few nodes for the replication factor for a moment, while one is fenced.
      const isRetriable = (error: unknown) => isTransient(error) || hasCode(error, 'invalid-replication-factor');
      const topic = await this.#cluster.call((admin) => admin.ensureTopic(name, options), isRetriable);
      if (topic === undefined || !(await this.#belongsTo(state, topic))) throw alreadyExist([name]);
      targets.push({ ...planned, topicId: topic.topicId, isFinished: !isReadOnly(topic) });
    });
    return targets;
  }

  open(targets: readonly TargetTopic[]): Promise<void> {
    const resets = Object.fromEntries(Object.keys(importConfigs).map((name) => [name, null]));
    return forEachConcurrently(targets, requestsMax, async (topic) => {
      await this.#cluster.call((admin) => admin.alterTopicConfigs(topic.name, { ...resets, ...topic.configs }));
      await this.#warnOfRetention(topic);
    });
  }

  /** Until its ID has been recorded, a new topic is recognized by being read-only and empty. */
  async #belongsTo({ topicIds }: RestoreState, topic: TopicDescription): Promise<boolean> {
    if (topicIds.includes(topic.topicId)) return true;
    return isReadOnly(topic) && (await this.#cluster.listOffsets(topic.name, 'end')).every((offset) => offset === 0);
  }

  async #countNodes(): Promise<number> {
    const { nodes } = await this.#cluster.call((admin) => admin.describeCluster());
    const count = Math.max(1, nodes.filter(({ state, departure }) => state === 'active' && departure === undefined).length);
    if (this.#planned.some(({ source }) => source.replicationFactor > count)) {
      this.#job.notify(`the replication factor is reduced to ${count}, which is the number of active nodes`);
    }
    return count;
  }

  async #warnOfRetention({ name, source }: TargetTopic): Promise<void> {
    const { configs } = await this.#cluster.call((admin) => admin.describeTopic(name));
    const values = new Map(configs.map((config) => [config.name, config.value]));
    const retentionMs = Number(values.get('retention.ms'));
    if (retentionMs < 0 || !values.get('cleanup.policy')?.includes('delete')) return;
    const timestamps = source.partitions.flatMap(({ segmentPages = [], pages = [], chunks }) => [
      ...[...segmentPages, ...pages].map(({ firstTimestamp }) => firstTimestamp),
      ...chunks.map(({ maxTimestamp }) => maxTimestamp),
    ]);
    if (!timestamps.some((timestamp) => timestamp >= 0 && timestamp < Date.now() - retentionMs)) return;
    this.#job.notify(
      `${name} has records older than its retention.ms, which will delete them; to keep them, restore with --config retention.ms=-1`,
    );
  }
}

function alreadyExist(names: readonly string[]): BackupError {
  const more = names.length > namesShownMax ? ` and ${names.length - namesShownMax} more` : '';
  const subject =
    names.length === 1
      ? `topic ${names[0]} already exists`
      : `topics ${names.slice(0, namesShownMax).join(', ')}${more} already exist`;
  return new BackupError(
    `${subject}, and a restore never overwrites a topic; restore under a new name with --topic NAME --as NEW, choose other topics with --topic, or stop a topic's clients and delete it first`,
  );
}

import { isDeepStrictEqual } from 'node:util';
import type { Admin, BatchFailure, Client, TopicDetails } from '@millrace/client';
import { produceRulesOf } from '@millrace/protocol/produce-rules';
import type { Plan, Subtopology, TopicLimits } from '../contract.js';
import { TopologyError } from '../errors.js';
import type { Settings } from './options.js';
import { Rejections } from './rejections.js';

// Creates and checks the topics of a streams application, when an instance starts and after a failure. It works out the partition
// counts of the internal topics (repartition topics, changelogs, and the topic in which tasks report their progress), and creates
// those and the output topics if they are missing.
//
// It also reads each topic's limits, such as its largest batch, so that a task can reject a bad record before the broker rejects
// a whole batch. If the broker still does, the limits are tightened for a while (rejections.ts).

const unlimited = String(2n ** 63n - 1n);
/**
 * The configs of repartition topics. Records stay until the application deletes them, and small segments free that disk space
 * soon. The timestamps are event times, which the broker must neither replace nor reject.
 */
const repartitionConfigs = {
  'cleanup.policy': 'delete',
  'retention.ms': '-1',
  'segment.bytes': String(50 * 1024 * 1024),
  'message.timestamp.type': 'CreateTime',
  'message.timestamp.before.max.ms': unlimited,
  'message.timestamp.after.max.ms': unlimited,
};
/**
 * The configs of changelogs. The active segment is never compacted, so its size bounds the outdated records that a restore
 * reads.
 */
const compactedConfigs = { 'cleanup.policy': 'compact', 'segment.bytes': String(50 * 1024 * 1024) };
/** The configs of the progress topic. Its segments are small, because every instance reads all of it when it starts. */
const progressConfigs = { ...compactedConfigs, 'segment.bytes': String(1024 * 1024) };

type Configs = Readonly<Record<string, string>>;
type Counts = ReadonlyMap<string, number>;

const taskCountOf = ({ sourceTopics }: Subtopology, counts: Counts) =>
  Math.max(...sourceTopics.map((topic) => counts.get(topic) ?? 0));

/**
 * Returns the partition count of every source, repartition and changelog topic. `existing` has those of the topics in the
 * cluster. Throws if an input is missing or inputs are not co-partitioned.
 */
export function partitionCounts(plan: Plan, existing: Counts): Counts {
  const internal = new Set(plan.repartitionTopics.map(({ topic }) => topic));
  const sources = plan.subtopologies.flatMap(({ sourceTopics }) => sourceTopics.filter((topic) => !internal.has(topic)));
  const inputs = [...sources, ...plan.globalTables.map(({ topic }) => topic)];
  const missing = inputs.filter((topic) => !existing.has(topic));
  if (missing.length === 1)
    throw new TopologyError(`the input topic ${missing[0]} does not exist; create it with: millrace topic create ${missing[0]}`);
  if (missing.length > 1)
    throw new TopologyError(`the input topics ${missing.join(', ')} do not exist; create them with: millrace topic create NAME`);
  const counts = new Map(inputs.map((topic) => [topic, existing.get(topic) as number]));
  for (const { topic, partitions } of plan.repartitionTopics) if (partitions !== undefined) counts.set(topic, partitions);
  const groupOf = (topic: string) => plan.copartitionGroups.find((group) => group.includes(topic)) ?? [topic];
  for (const group of plan.copartitionGroups) {
    const fixed = group.filter((topic) => counts.has(topic));
    if (new Set(fixed.map((topic) => counts.get(topic))).size <= 1) continue;
    const list = fixed.map((topic) => `${topic} has ${counts.get(topic)}`).join(', ');
    throw new TopologyError(
      `joined topics must have the same number of partitions, but ${list}; call repartition() on one side of the join`,
    );
  }
  // A new repartition topic gets as many partitions as its writers have tasks. The sub-topologies that write it come earlier in
  // this loop, so their counts are known. The exception is the cycle of a foreign-key join, where the topic takes the count of
  // the topics that it is co-partitioned with.
  for (const subtopology of plan.subtopologies) {
    for (const topic of subtopology.sourceTopics) {
      const group = groupOf(topic);
      const writers = plan.repartitionTopics.flatMap((each) => (group.includes(each.topic) ? each.writers : []));
      const inherited = writers.map((id) => taskCountOf(plan.subtopologies[id] as Subtopology, counts));
      const firstIn = (known: Counts) => group.map((each) => known.get(each)).find((count) => count !== undefined);
      counts.set(topic, firstIn(counts) ?? firstIn(existing) ?? Math.max(1, ...inherited));
    }
    for (const { changelogTopic } of subtopology.stores) counts.set(changelogTopic, taskCountOf(subtopology, counts));
  }
  if (plan.watermarkedTopics.length > 0) counts.set(plan.progressTopic, 1);
  return counts;
}

/** The topics of an application. */
export class Topics {
  readonly #client: Client;
  readonly #admin: Admin;
  readonly #plan: Plan;
  readonly #settings: Settings;
  #counts: Counts = new Map();
  #details = new Map<string, TopicDetails>();
  /** The limits that the topics' configs set. */
  #configuredLimits: ReadonlyMap<string, TopicLimits> = new Map();
  readonly #rejections = new Rejections();
  /** The configured limits, tightened by the rejections. */
  #limits: ReadonlyMap<string, TopicLimits> = new Map();

  constructor(client: Client, plan: Plan, settings: Settings) {
    this.#client = client;
    this.#admin = client.admin;
    this.#plan = plan;
    this.#settings = settings;
  }

  partitionCount(topic: string): number {
    return this.#counts.get(topic) ?? 0;
  }

  taskCount(subtopology: Subtopology): number {
    return taskCountOf(subtopology, this.#counts);
  }

  /**
   * A fingerprint of the ids of the watermarked topics, which are the repartition topics that feed windows. The tasks' progress
   * reports carry it, so those from before a topic was recreated are ignored.
   */
  get generation(): string {
    return this.#plan.watermarkedTopics
      .map(({ topic }) => this.#details.get(topic)?.topicId.slice(-8))
      .sort()
      .join('');
  }

  /** How long compaction keeps the tombstones of a changelog or a global table. */
  tombstoneRetentionMs(topic: string): number {
    return Number(configOf(this.#details.get(topic), 'delete.retention.ms'));
  }

  limits(topic: string): TopicLimits | undefined {
    return this.#limits.get(topic);
  }

  /** The largest batch that all these topics accept. */
  get batchSizeMax(): number {
    return Math.min(...[...this.#limits.values()].map(({ batchSizeMax }) => batchSizeMax));
  }

  /**
   * Updates the limits after the broker has rejected a batch. Returns whether any have changed, so that the work is worth
   * repeating.
   */
  async reviseLimits(rejection: BatchFailure): Promise<boolean> {
    const before = this.#configuredLimits;
    await this.prepare();
    if (!isDeepStrictEqual(before, this.#configuredLimits)) return true;
    const limits = before.get(rejection.topic);
    if (limits === undefined || !this.#rejections.add(rejection, limits, performance.now())) return false;
    this.#tightenLimits();
    return true;
  }

  /** Returns to the configured limits if the rejections are old enough. Call it after a commit. */
  expireRejections(): void {
    if (this.#rejections.expire(performance.now())) this.#tightenLimits();
  }

  /** Creates the internal and output topics that are missing, and checks the others. */
  async prepare(): Promise<void> {
    const { subtopologies, repartitionTopics, globalTables, progressTopic } = this.#plan;
    const globals = globalTables.map(({ topic }) => topic);
    const listed = await this.#admin.listTopics([...subtopologies.flatMap(({ sourceTopics }) => sourceTopics), ...globals]);
    const counts = partitionCounts(this.#plan, new Map(listed.map(({ name, partitions }) => [name, partitions.length])));
    const changelogs = subtopologies.flatMap(({ stores }) => stores.map(({ changelogTopic }) => changelogTopic));
    const outputs = subtopologies.flatMap((subtopology) =>
      subtopology.sinks
        .filter(({ topic }) => !counts.has(topic))
        .map(async ({ topic, kind }) => {
          const partitions = this.#settings.partitions ?? taskCountOf(subtopology, counts);
          await this.#ensure(topic, partitions, kind === 'table' ? compactedConfigs : {});
          return this.#admin.describeTopic(topic);
        }),
    );
    const inputsWritten = subtopologies.flatMap(({ sinks }) =>
      sinks.filter(({ topic, kind }) => kind !== 'repartition' && counts.has(topic)),
    );
    const details = await Promise.all([
      ...repartitionTopics.map(({ topic }) => this.#ensureInternal(topic, counts, repartitionConfigs)),
      ...changelogs.map((topic) => this.#ensureInternal(topic, counts, compactedConfigs)),
      ...(counts.has(progressTopic) ? [this.#ensureInternal(progressTopic, counts, progressConfigs)] : []),
      ...[...globals, ...inputsWritten.map(({ topic }) => topic)].map((topic) => this.#admin.describeTopic(topic)),
      ...outputs,
    ]);
    this.#details = new Map(details.map((topic) => [topic.name, topic]));
    const producer = this.#client.producer();
    this.#configuredLimits = new Map(details.map((topic) => [topic.name, limitsOf(topic, producer.batchSizeLimit)]));
    producer.destroy();
    this.#tightenLimits();
    this.#counts = counts;
  }

  #tightenLimits(): void {
    this.#limits = new Map(
      [...this.#configuredLimits].map(([topic, limits]) => [topic, this.#rejections.tighten(topic, limits)]),
    );
  }

  #ensure(topic: string, partitions: number, configs: Configs): Promise<unknown> {
    const { replicationFactor } = this.#settings;
    return this.#admin.ensureTopic(topic, { partitions, configs, ...(replicationFactor && { replicationFactor }) });
  }

  async #ensureInternal(topic: string, counts: Counts, configs: typeof compactedConfigs): Promise<TopicDetails> {
    const count = counts.get(topic) as number;
    await this.#ensure(topic, count, configs);
    const details = await this.#admin.describeTopic(topic);
    if (details.partitions.length !== count) {
      const advice = `to rebuild the state from the input, run: millrace streams reset ${this.#settings.applicationId}`;
      throw new TopologyError(
        `the internal topic ${topic} has ${details.partitions.length} partitions, but the topology needs ${count}; ${advice}`,
      );
    }
    const policy = configOf(details, 'cleanup.policy');
    const wanted = configs['cleanup.policy'];
    if (policy !== wanted) {
      const advice = `run: millrace topic alter ${topic} --config cleanup.policy=${wanted}`;
      throw new TopologyError(`the internal topic ${topic} has cleanup.policy=${policy}, which can lose its records; ${advice}`);
    }
    return details;
  }
}

const configOf = (topic: TopicDetails | undefined, name: string) => topic?.configs.find((config) => config.name === name)?.value;

function limitsOf(topic: TopicDetails, nodeSizeMax: number): TopicLimits {
  return {
    ...produceRulesOf(Object.fromEntries(topic.configs.map(({ name, value }) => [name, value])), {}),
    batchSizeMax: Math.min(nodeSizeMax, Number(configOf(topic, 'max.message.bytes') ?? Infinity)),
    validatedParts: (['key', 'value'] as const).filter(
      (part) => configOf(topic, `confluent.${part}.schema.validation`) === 'true',
    ),
  };
}

import { topicIdOf } from '../../model/ids.js';
import { type AckedDurability, type ConfigSourceName, configSourceNameOf, durabilityNameOf } from '../../wire/proto/enums.js';
import type {
  DescribeNodeResponse,
  PartitionDescription as WirePartition,
  TopicDescription as WireTopic,
} from '../../wire/proto/generated/messages.js';
import {
  aBoolean,
  aCount,
  arrayOf,
  aString,
  checkArgument,
  checkOptions,
  checkTopicName,
  objectOf,
  partitionNumbers,
  rule,
  type Shape,
} from './arguments.js';
import { type StartPosition, startAt } from './consumer/start.js';
import { type Context, withRetries } from './context.js';
import { fromWireError, MillraceError, ProtocolError } from './errors.js';

export interface PartitionDescription {
  readonly partition: number;
  readonly leaderId: number;
  readonly leaderEpoch: number;
  readonly replicas: readonly number[];
  readonly inSyncReplicas: readonly number[];
}

export interface TopicDescription {
  readonly name: string;
  /** 32 hexadecimal digits. A topic that is deleted and recreated gets a new id. */
  readonly topicId: string;
  readonly durability: AckedDurability;
  readonly partitions: readonly PartitionDescription[];
}

/** Status of the node that handled the request. */
export interface NodeDescription {
  readonly nodeId: number;
  readonly version: string;
  readonly uptimeMs: number;
  readonly isReady: boolean;
  /** Why the node is not ready. If it is ready, any warnings for the operator. */
  readonly reasons: readonly string[];
  readonly shards: number;
  readonly connections: number;
  readonly subscriptions: number;
  readonly dataSize: number;
  readonly diskFree: number;
}

export interface TopicConfig {
  readonly name: string;
  readonly value: string;
  readonly source: ConfigSourceName | undefined;
  readonly documentation: string;
  readonly isReadOnly: boolean;
}

export interface PartitionUsage {
  readonly partition: number;
  readonly logStartOffset: number;
  readonly highWatermark: number;
  readonly size: number;
  readonly segments: number;
}

export interface TopicDetails extends TopicDescription {
  readonly configs: readonly TopicConfig[];
  readonly usage: readonly PartitionUsage[];
}

export interface ListedOffset {
  readonly partition: number;
  readonly offset: number;
  /** Timestamp of the matching record. Set only when the offset was looked up by time. */
  readonly timestamp: number | undefined;
  readonly error: MillraceError | undefined;
}

interface ChangeOptions {
  /** Validates the request without applying it. */
  readonly validateOnly?: boolean;
}

export interface NewTopic extends ChangeOptions {
  /** Number of partitions. Defaults to the node's `num.partitions`. */
  readonly partitions?: number;
  readonly replicationFactor?: number;
  /** Topic configs under their Kafka names, plus Millrace's `durability`. */
  readonly configs?: Readonly<Record<string, string>>;
}

const changeShape: Shape<ChangeOptions> = { validateOnly: aBoolean };
const topicShape: Shape<Omit<NewTopic, 'validateOnly'>> = {
  partitions: aCount,
  replicationFactor: aCount,
  configs: objectOf(aString),
};

export interface ClusterDescription {
  readonly clusterId: string;
  readonly controllerId: number;
  /** Each node's advertised addresses, as host:port. */
  readonly nodes: readonly { readonly nodeId: number; readonly gateway: string; readonly kafka: readonly string[] }[];
  readonly topics: readonly TopicDescription[];
}

/**
 * Admin client for topics, offsets and cluster metadata. Read-only requests are retried. Requests that change something are
 * not, because the first attempt may have succeeded.
 */
export class Admin {
  readonly #context: Context;
  readonly #timeoutMs: number;

  constructor(context: Context, timeoutMs: number) {
    this.#context = context;
    this.#timeoutMs = timeoutMs;
  }

  /** Describes all nodes and topics of the cluster. */
  async describeCluster(): Promise<ClusterDescription> {
    const reply = await this.#query((ms) => this.#context.connection.call({ metadata: {} }, 'metadata', ms));
    const { clusterId, controllerId, nodes, topics } = reply;
    const nodeDescriptions = nodes.map(({ nodeId, gateway, kafka }) => ({ nodeId, gateway, kafka }));
    return { clusterId, controllerId, nodes: nodeDescriptions, topics: topics.map(topicOf) };
  }

  /** Describes the named topics, omitting those that do not exist. Lists all topics if `names` is empty. */
  async listTopics(names: readonly string[] = []): Promise<readonly TopicDescription[]> {
    checkArgument('listTopics', 'names', names, arrayOf('strings', aString));
    const { topics } = await this.#query((ms) => this.#context.connection.call({ metadata: { topics: names } }, 'metadata', ms));
    return topics.map(topicOf);
  }

  /**
   * Describes a topic, first creating it if it does not exist. An existing topic is left unchanged, whatever the options.
   * Without options, this relies on auto-creation, and resolves to undefined if the node has that turned off.
   */
  async ensureTopic(name: string, options?: Omit<NewTopic, 'validateOnly'>): Promise<TopicDescription | undefined> {
    checkTopicName('ensureTopic', name);
    if (options === undefined) return this.#autoCreate(name);
    checkOptions('ensureTopic', options, topicShape);
    const [existing] = await this.listTopics([name]);
    if (existing !== undefined) return existing;
    try {
      return await this.createTopic(name, options);
    } catch (error) {
      if (!(error instanceof MillraceError) || error.code !== 'topic-exists') throw error;
      // Another client created it after the lookup above.
      this.#context.recentTopics.add(name);
      return this.describeTopic(name);
    }
  }

  async #autoCreate(name: string): Promise<TopicDescription | undefined> {
    const metadata = { topics: [name], createMissing: true };
    const { topics } = await this.#query((ms) => this.#context.connection.call({ metadata }, 'metadata', ms));
    const [topic] = topics.map(topicOf);
    if (topic !== undefined) this.#context.recentTopics.add(name);
    return topic;
  }

  /** Describes a topic's partitions, configs and sizes. If the topic does not exist, this fails at once instead of retrying. */
  async describeTopic(name: string): Promise<TopicDetails> {
    checkTopicName('describeTopic', name);
    const { topic, configs, usage } = await this.#queryTopic(name, (ms) =>
      this.#context.connection.call({ describeTopic: { name } }, 'describeTopic', ms),
    );
    const rows = configs.map(({ name: config, value, source, documentation, isReadOnly }) => {
      return { name: config, value, source: configSourceNameOf(source), documentation, isReadOnly };
    });
    const partitionUsage = usage.map(({ partition, logStartOffset, highWatermark, size, segments }) => {
      return { partition, logStartOffset, highWatermark, size, segments };
    });
    return { ...topicOf(requireTopic(topic)), configs: rows, usage: partitionUsage };
  }

  async createTopic(name: string, topic: NewTopic = {}): Promise<TopicDescription> {
    checkTopicName('createTopic', name);
    checkOptions('createTopic', topic, { ...topicShape, ...changeShape });
    const reply = await this.#context.connection.call({ createTopic: { name, ...topic } }, 'createTopic', this.#timeoutMs);
    if (topic.validateOnly !== true) this.#context.recentTopics.add(name);
    return topicOf(requireTopic(reply.topic));
  }

  async deleteTopic(name: string): Promise<void> {
    checkTopicName('deleteTopic', name);
    await this.#context.connection.call({ deleteTopic: { name } }, 'deleteTopic', this.#timeoutMs);
    this.#context.recentTopics.delete(name);
  }

  /** Increases a topic's partition count. `partitions` is the new total, not the number to add. */
  async createPartitions(name: string, partitions: number, options: ChangeOptions = {}): Promise<TopicDescription> {
    checkTopicName('createPartitions', name);
    checkArgument('createPartitions', 'partitions', partitions, aCount);
    checkOptions('createPartitions', options, changeShape);
    const { validateOnly = false } = options;
    const body = { addPartitions: { name, partitions, validateOnly } };
    const reply = await this.#context.connection.call(body, 'addPartitions', this.#timeoutMs);
    return topicOf(requireTopic(reply.topic));
  }

  /** Changes topic configs, given under their Kafka names. A null value resets that config to its default. */
  async alterTopicConfigs(
    name: string,
    configs: Readonly<Record<string, string | null>>,
    options: ChangeOptions = {},
  ): Promise<void> {
    checkTopicName('alterTopicConfigs', name);
    checkArgument(
      'alterTopicConfigs',
      'configs',
      configs,
      objectOf(rule('a string or null', (value) => value === null || aString.test(value))),
    );
    checkOptions('alterTopicConfigs', options, changeShape);
    const { validateOnly = false } = options;
    const rows = Object.entries(configs);
    const set = Object.fromEntries(rows.filter((row): row is [string, string] => row[1] !== null));
    const reset = rows.flatMap(([config, value]) => (value === null ? [config] : []));
    await this.#context.connection.call({ alterTopic: { name, set, reset, validateOnly } }, 'alterTopic', this.#timeoutMs);
  }

  /** Resolves `from` to an offset in each of the given partitions, or in all partitions if none are given. */
  async listOffsets(topic: string, from: StartPosition, partitions: readonly number[] = []): Promise<readonly ListedOffset[]> {
    checkTopicName('listOffsets', topic);
    checkArgument('listOffsets', 'partitions', partitions, partitionNumbers);
    const body = { listOffsets: { topic, partitions, at: startAt(from) } };
    const { offsets } = await this.#queryTopic(topic, (ms) => this.#context.connection.call(body, 'listOffsets', ms));
    return offsets.map(({ partition, offset, timestampMs, error }) => ({
      partition,
      offset,
      timestamp: timestampMs ?? undefined,
      error: error === null ? undefined : fromWireError(error),
    }));
  }

  /** Describes the node that this client is connected to. */
  async describeNode(): Promise<NodeDescription> {
    return nodeOf(await this.#query((ms) => this.#context.connection.call({ describeNode: {} }, 'describeNode', ms)));
  }

  /** Returns the round-trip time of an empty request, in milliseconds. */
  async ping(): Promise<number> {
    const startedAt = this.#context.clock.monotonicMs();
    await this.#context.connection.call({ ping: {} }, 'pong', this.#timeoutMs);
    return this.#context.clock.monotonicMs() - startedAt;
  }

  #queryTopic<T>(topic: string, request: (timeoutMs: number) => Promise<T>): Promise<T> {
    return this.#query((ms) => this.#context.recentTopics.request(topic, () => request(ms)));
  }

  #query<T>(query: (timeoutMs: number) => Promise<T>): Promise<T> {
    return withRetries(this.#context, this.#timeoutMs, query);
  }
}

function requireTopic(topic: WireTopic | null): WireTopic {
  if (topic === null) throw new ProtocolError('unexpected-reply', 'the response contains no topic');
  return topic;
}

// Decoded messages keep the defaults of absent fields on their prototype, where JSON.stringify and spread do not see them.
// These functions therefore copy each field explicitly.

function topicOf({ name, topicId, durability, partitions }: WireTopic): TopicDescription {
  const partitionDescriptions = partitions.map(partitionOf);
  return {
    name,
    topicId: topicIdOf(topicId) ?? '',
    durability: durabilityNameOf(durability) ?? 'none',
    partitions: partitionDescriptions,
  };
}

function partitionOf({ partition, leaderId, leaderEpoch, replicas, inSyncReplicas }: WirePartition): PartitionDescription {
  return { partition, leaderId, leaderEpoch, replicas, inSyncReplicas };
}

function nodeOf(reply: DescribeNodeResponse): NodeDescription {
  const { nodeId, version, uptimeMs, isReady, reasons, shards, connections, subscriptions, dataSize, diskFree } = reply;
  return { nodeId, version, uptimeMs, isReady, reasons, shards, connections, subscriptions, dataSize, diskFree };
}

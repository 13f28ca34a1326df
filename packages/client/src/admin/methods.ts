// The admin API, independent of its transport. Each declared operation gets a method from its row in the generated table. Those
// that are declared as `adapted` also convert their arguments or their result.

import {
  type AdminCalls,
  type AdminRequest,
  type AdminResponse,
  adminRoutes,
  type DeclaredMethods,
  type TopicSummary,
} from '@millrace/protocol/admin/generated/api';
import type { GroupConfigStatus } from '@millrace/protocol/admin/group-status';
import type { HangingTransaction, TransactionStatus } from '@millrace/protocol/admin/transaction-status';
import type { QuotaEntity, QuotaName } from '@millrace/protocol/security/quotas';
import type { IssuedToken } from '@millrace/protocol/security/token-limits';
import { aBoolean, aCount, aName, arrayOf, aString, checkArgument, checkOptions, checkTopicName } from '../core/arguments.js';
import { topicShape } from '../core/declaration.js';
import {
  type ClusterDescription,
  type TopicDescription,
  type TopicDetails,
  topicDetailsOf,
  topicWith,
} from '../core/descriptions.js';
import { randomId } from '../core/random-id.js';
import { type Topic, withNames } from '../core/topic.js';
import { newTopicOf } from '../core/topic-creation.js';
import {
  type ChangeOptions,
  type ConfigValues,
  changeShape,
  configChange,
  type ElectionOptions,
  type ElectionResult,
  electionShape,
  type Fields,
  type GrowthOptions,
  hangingShape,
  type NewTopic,
  quotaEntityShape,
  quotaValues,
  requestOf,
  type TokenOptions,
  tokenRequest,
} from './arguments.js';
import type { DataPathMethods } from './data-path.js';
import { errorOf, namingTopic } from './errors.js';

/**
 * The admin API, from `client.admin` or `adminClient`. Requests that are safe to repeat are retried. Others are sent again only
 * if the first attempt certainly had no effect.
 */
export interface Admin extends DeclaredMethods<Topic>, ReturnType<typeof adaptedMethods>, DataPathMethods {}

export interface AdminTransport {
  /** Sends an operation's request, with retries, and returns the response. */
  call(name: keyof AdminCalls, request: Fields): Promise<unknown>;
  /** A cheaper way to list topics than the operation, if the transport has one. */
  findTopics?(names: readonly string[]): Promise<readonly TopicDescription[]>;
}

type Call = <Name extends keyof AdminCalls>(name: Name, request: AdminRequest<Name>) => Promise<AdminResponse<Name>>;

/** Replaces unpaired surrogates, as the SDK does in every other message. */
const wellFormed = (request: Fields): Fields =>
  JSON.parse(
    JSON.stringify(request, (_, value) => (typeof value === 'string' ? value.replace(/\p{Surrogate}/gu, '\ufffd') : value)),
  );

/** Creates the field at a path if it is absent. An array stands for each of its items. */
function define(value: unknown, [field = '', ...rest]: readonly string[]): void {
  for (const item of [value ?? []].flat() as Record<string, unknown>[]) {
    if (rest.length > 0) define(item[field], rest);
    else item[field] ??= undefined;
  }
}

export function createAdmin(transport: AdminTransport, dataPath: DataPathMethods): Admin {
  const call = async (name: keyof AdminCalls, request: Fields) => {
    // The transport repeats requests, and the node tells a repeated job from a new one only by this ID.
    const requestId = name === 'changeSchedule' ? (request['requestId'] ?? randomId().slice(0, 16)) : request['requestId'];
    const response = await transport
      .call(name, wellFormed({ ...request, requestId }))
      .catch((error) => Promise.reject(namingTopic(error, request['topic'] ?? request['name'])));
    for (const path of adminRoutes[name].undefinedFields ?? []) define(response, path.split('.'));
    return response;
  };
  const declared = Object.entries(adminRoutes).map(([name, route]) => [
    name,
    async (...values: unknown[]) => {
      const response = (await call(name as keyof AdminCalls, requestOf(name, route, withNames(values, 5)))) as Fields;
      if (route.result === null) return undefined;
      return route.result === undefined ? response : response[route.result];
    },
  ]);
  return { ...Object.fromEntries(declared), ...adaptedMethods(call as Call, transport), ...dataPath };
}

const topicOf = (topic: TopicSummary) => topicWith(topic, topic.partitionStatuses ?? []);

function adaptedMethods(call: Call, { findTopics }: AdminTransport) {
  return {
    /**
     * Describes the cluster's nodes, metadata quorum and topics, and lists its unhealthy partitions. `includeTopics: false`
     * leaves `topics` empty, which is much cheaper for a large cluster.
     */
    async describeCluster(options: { readonly includeTopics?: boolean } = {}): Promise<ClusterDescription> {
      checkOptions('describeCluster', options, { includeTopics: aBoolean });
      if (options.includeTopics === false) return { ...(await call('describeCluster', {})), topics: [] };
      // A node that is not ready serves this operation, but not `listTopics`.
      const [{ topicSummaries = [], ...status }, found] = await Promise.all([
        call('describeCluster', { includeTopics: !findTopics }),
        findTopics?.([]),
      ]);
      return { ...status, topics: found ?? topicSummaries.map(topicOf) };
    },

    /**
     * Elects partition leaders. Returns one result per partition that was named, or else per partition that needed an election.
     */
    async electLeaders(options: ElectionOptions = {}): Promise<readonly ElectionResult[]> {
      checkOptions('electLeaders', withNames(options), electionShape);
      const partitions = options.partitions?.map(({ topic, partition }) => ({ topic: withNames(topic), partition }));
      if (partitions?.length === 0) return [];
      const { results } = await call('electLeaders', { type: options.type, partitions });
      return results.map(({ topic, partition, error }) => ({
        topic,
        partition,
        error: error && namingTopic(errorOf(error), topic, partition),
      }));
    },

    /** Describes the named topics, omitting those that do not exist. Lists all topics if none is named. */
    async listTopics(only: readonly Topic[] = []): Promise<readonly TopicDescription[]> {
      const names = withNames<readonly string[]>(only);
      checkArgument('listTopics', 'names', names, arrayOf('strings', aString));
      if (findTopics !== undefined) return findTopics(names);
      const { topics } = await call('listTopics', { includePartitions: true });
      const byName = new Map(topics.map((topic) => [topic.name, topic]));
      const named = names.length === 0 ? topics : [...new Set(names)].flatMap((name) => byName.get(name) ?? []);
      return named.map(topicOf);
    },

    /**
     * Describes a topic's partitions, follower lag, configs and sizes. If the topic does not exist, this fails at once instead of
     * retrying.
     */
    async describeTopic(topic: Topic): Promise<TopicDetails> {
      return topicDetailsOf(await call('describeTopic', { topic: checkTopicName('describeTopic', topic) }));
    },

    async createTopic(topic: Topic, options: NewTopic = {}): Promise<TopicDescription> {
      checkTopicName('createTopic', topic);
      checkOptions('createTopic', options, { ...topicShape, ...changeShape });
      const { validateOnly } = options;
      return topicOf(await call('createTopic', { ...newTopicOf(topic, options), validateOnly, includePartitions: true }));
    },

    /** Increases a topic's partition count. `partitions` is the new total, not the number to add. */
    async createPartitions(topic: Topic, partitions: number, options: GrowthOptions = {}): Promise<TopicDescription> {
      const name = checkTopicName('createPartitions', topic);
      checkArgument('createPartitions', 'partitions', partitions, aCount);
      checkOptions('createPartitions', options, { ...changeShape, force: aBoolean });
      return topicOf(await call('createPartitions', { topic: name, partitions, ...options, includePartitions: true }));
    },

    /** Changes topic configs, given under their Kafka names. A null value resets that config to its default. */
    async alterTopicConfigs(topic: Topic, configs: ConfigValues, options: ChangeOptions = {}): Promise<void> {
      const name = checkTopicName('alterTopicConfigs', topic);
      await call('alterTopicConfigs', { topic: name, ...configChange('alterTopicConfigs', configs, options) });
    },

    /** Lists every group config with its value in effect. The group need not exist. */
    async describeGroupConfigs(
      groupId: string,
      options: { readonly includeDocumentation?: boolean } = {},
    ): Promise<readonly GroupConfigStatus[]> {
      checkArgument('describeGroupConfigs', 'groupId', groupId, aName);
      checkOptions('describeGroupConfigs', options, { includeDocumentation: aBoolean });
      const { configs } = await call('describeGroupConfigs', { group: groupId });
      return options.includeDocumentation ? configs : configs.map(({ documentation, ...config }) => config);
    },

    /** Changes group configs, such as `share.isolation.level`. A null value resets that config. The group need not exist. */
    async alterGroupConfigs(groupId: string, configs: ConfigValues, options: ChangeOptions = {}): Promise<void> {
      checkArgument('alterGroupConfigs', 'groupId', groupId, aName);
      await call('alterGroupConfigs', { group: groupId, ...configChange('alterGroupConfigs', configs, options) });
    },

    /** Lists the cluster's open transactions, oldest first. `includeIdle` adds the transactional ids that have none. */
    async listTransactions(options: { readonly includeIdle?: boolean } = {}): Promise<readonly TransactionStatus[]> {
      checkOptions('listTransactions', options, { includeIdle: aBoolean });
      return (await call('listTransactions', { idle: options.includeIdle })).transactions;
    },

    /**
     * Aborts the open transaction of a transactional id, or a hanging transaction in one partition. Resolves to false if the id
     * has no open transaction.
     */
    async abortTransaction(target: string | HangingTransaction): Promise<boolean> {
      if (typeof target === 'object') checkOptions('abortTransaction', target, hangingShape);
      else checkArgument('abortTransaction', 'transactionalId', target, aName);
      return (await call('abortTransaction', typeof target === 'object' ? target : { transactionalId: target })).isAborted;
    },

    /** Issues a short-lived token for this client's principal, such as one that lets a browser read some topics. */
    async issueToken(options: TokenOptions = {}): Promise<IssuedToken> {
      return call('issueToken', tokenRequest(options));
    },

    /**
     * Changes the named quotas of an entity, and keeps its others. A null name is the default entity. A null value removes the
     * quota.
     */
    async setQuotas(entity: QuotaEntity, values: Readonly<Partial<Record<QuotaName, number | null>>>): Promise<void> {
      checkOptions('setQuotas', entity, quotaEntityShape);
      checkArgument('setQuotas', 'values', values, quotaValues);
      // JSON turns NaN and Infinity into null, which would remove the quota. As text, the node rejects them.
      const sent = Object.entries(values).map(([name, value]) => [name, Number.isFinite(value ?? 0) ? value : String(value)]);
      await call('setQuotas', { entity, values: Object.fromEntries(sent) });
    },
  };
}

import type {
  GroupConfigStatus,
  GroupReset,
  GroupStatus,
  GroupSummary,
  OffsetChange,
} from '@millrace/protocol/admin/group-status';
import type { HangingTransaction, TransactionStatus } from '@millrace/protocol/admin/transaction-status';
import type { ClientMessage } from '@millrace/protocol/proto/generated/messages';
import type { Draft } from '@millrace/protocol/proto/messages';
import { quotasOfWire, wireQuotas } from '@millrace/protocol/proto/quotas';
import type { AccessQuestion, Acl, AclFilter, Explanation, NewAcl } from '@millrace/protocol/security/acl';
import type { UserDescription } from '@millrace/protocol/security/credentials';
import type { QuotaEntity, QuotaEntry, QuotaName } from '@millrace/protocol/security/quotas';
import type { IssuedToken } from '@millrace/protocol/security/token-limits';
import {
  aBoolean,
  aCount,
  anArray,
  arrayOf,
  aString,
  checkArgument,
  checkOptions,
  checkTopicName,
  objectOf,
  oneOf,
  partitionNumbers,
  required,
  rule,
  type Shape,
} from './arguments.js';
import type { Body, Reply } from './connection/connection.js';
import { type IsolationOption, isolationShape } from './consumer/isolation.js';
import type { Positions, StartPosition } from './consumer/positions.js';
import { type Context, withRetries } from './context.js';
import {
  type ClusterDescription,
  clusterStatusOf,
  type NodeDescription,
  nodeOf,
  type TopicDescription,
  type TopicDetails,
  topicDetailsOf,
  topicOf,
  transactionOf,
} from './descriptions.js';
import { fromTopicError, invalidArgument, MillraceError } from './errors.js';
import { groupStatusOf, groupSummaryOf, resetRequest } from './group-admin.js';
import { type ListedOffset, Lookups } from './lookups.js';
import { aclOf, aclShape, passwordRequest, questionShape } from './security-admin.js';
import {
  type FetchBatchesOptions,
  fetchBatchesRequest,
  type ImportOptions,
  importRequest,
  type OpenTransaction,
  type StoredBatches,
  storedBatchesOf,
} from './stored-batches.js';
import { needsKeyLimits, type TokenOptions, tokenRequest } from './tokens.js';
import { type ConsumedOffsets, fetchStableOffsets, pendingOffsets } from './transaction/offsets.js';
import { aName } from './transaction/options.js';

interface ChangeOptions {
  /** Validates the request without applying it. */
  readonly validateOnly?: boolean;
}

export interface NewTopic extends ChangeOptions {
  /** Number of partitions. Defaults to the node's `num.partitions`. */
  readonly partitions?: number;
  /** Number of replicas of each partition. Defaults to the cluster's setting, which is 3 on three or more nodes. */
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

export interface ElectionOptions {
  /**
   * `preferred` (the default) moves leadership back to each partition's first replica, if that is in sync. `unclean` gives each
   * offline partition any live replica as its leader, and can lose acknowledged records.
   */
  readonly type?: 'preferred' | 'unclean';
  /** By default, every partition that needs this type of election. */
  readonly partitions?: readonly { readonly topic: string; readonly partition: number }[];
}

export interface ElectionResult {
  readonly topic: string;
  readonly partition: number;
  /** Undefined if a leader was elected. */
  readonly error: MillraceError | undefined;
}

const isTopicPartition = (value: unknown) => {
  const { topic, partition } = Object(value);
  return aString.test(topic) && aCount.test(partition);
};

const electionShape: Shape<ElectionOptions> = {
  type: oneOf('preferred', 'unclean'),
  partitions: arrayOf('{ topic, partition }', rule('', isTopicPartition)),
};

const aNameOrDefault = rule(
  'a name, or null for the default',
  (value) => value === null || (value !== '' && aString.test(value)),
);
const quotaEntityShape: Shape<QuotaEntity> = { user: aNameOrDefault, clientId: aNameOrDefault, ip: aNameOrDefault };
const quotaValues = objectOf(rule('a number or null', (value) => value === null || typeof value === 'number'));

const hangingShape: Shape<HangingTransaction> = {
  topic: required(aString),
  partition: required(aCount),
  firstOffset: required(aCount),
};

/** Configs by their Kafka names. A null value resets a config to its default. */
type ConfigValues = Readonly<Record<string, string | null>>;

function configChange(method: string, configs: ConfigValues, options: ChangeOptions) {
  checkArgument(method, 'configs', configs, objectOf(rule('a string or null', (value) => value === null || aString.test(value))));
  checkOptions(method, options, changeShape);
  const rows = Object.entries(configs);
  const set = Object.fromEntries(rows.filter((row): row is [string, string] => row[1] !== null));
  const reset = rows.flatMap(([config, value]) => (value === null ? [config] : []));
  return { set, reset, validateOnly: options.validateOnly };
}

/**
 * Admin client for topics, offsets, groups, transactions and cluster metadata. Read-only requests are retried. Requests that change something are
 * not, because the first attempt may have succeeded, unless a node that is shutting down has refused to start them.
 */
export class Admin {
  readonly #context: Context;
  readonly #timeoutMs: number;

  constructor(context: Context, timeoutMs: number) {
    this.#context = context;
    this.#timeoutMs = timeoutMs;
  }

  /** Describes the cluster's nodes, metadata quorum and topics, and lists its unhealthy partitions. */
  async describeCluster(): Promise<ClusterDescription> {
    const [reply, topics] = await Promise.all([
      this.#query((ms) => this.#context.connection.call({ describeCluster: {} }, 'describeCluster', ms)),
      this.listTopics(),
    ]);
    return { ...clusterStatusOf(reply), topics };
  }

  /** Elects partition leaders. Returns one result per partition that was named, or else per partition that needed an election. */
  async electLeaders(options: ElectionOptions = {}): Promise<readonly ElectionResult[]> {
    checkOptions('electLeaders', options, electionShape);
    const { type, partitions } = options;
    // In the request, an empty list would mean all partitions.
    if (partitions?.length === 0) return [];
    const { results } = await this.#change({ electLeaders: { isUnclean: type === 'unclean', partitions } }, 'electLeaders');
    return results.map(({ topic, partition, error }) => ({
      topic,
      partition,
      error: error ? fromTopicError(error, topic, partition) : undefined,
    }));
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

  /** Describes a topic's partitions, follower lag, configs and sizes. If the topic does not exist, this fails at once instead of retrying. */
  async describeTopic(name: string): Promise<TopicDetails> {
    checkTopicName('describeTopic', name);
    const body = { describeTopic: { name } };
    return topicDetailsOf(await this.#queryTopic(name, (ms) => this.#context.connection.call(body, 'describeTopic', ms)));
  }

  async createTopic(name: string, topic: NewTopic = {}): Promise<TopicDescription> {
    checkTopicName('createTopic', name);
    checkOptions('createTopic', topic, { ...topicShape, ...changeShape });
    const reply = await this.#change({ createTopic: { name, ...topic } }, 'createTopic');
    if (topic.validateOnly !== true) this.#context.recentTopics.add(name);
    return topicOf(reply.topic);
  }

  async deleteTopic(name: string): Promise<void> {
    checkTopicName('deleteTopic', name);
    await this.#change({ deleteTopic: { name } }, 'deleteTopic');
    this.#context.recentTopics.delete(name);
  }

  /** Deletes a partition's records below `offset`. */
  async deleteRecords(topic: string, partition: number, offset: number): Promise<void> {
    checkTopicName('deleteRecords', topic);
    checkArgument('deleteRecords', 'the partition', partition, aCount);
    checkArgument('deleteRecords', 'offset', offset, aCount);
    await this.#change({ deleteRecords: { topic, partition, offset } }, 'deleteRecords');
  }

  /**
   * Appends batches at their own offsets to a topic with `read.only=true`. If the log does not end at `expectedEndOffset`, it fails
   * with `offset-conflict` and stores nothing. After any other failure, some of the first batches may have been stored.
   */
  async importBatches(options: ImportOptions): Promise<{ readonly endOffset: number }> {
    const body = { importBatches: importRequest(options) };
    const { endOffset } = await this.#context.connection.call(body, 'importBatches', this.#timeoutMs);
    return { endOffset };
  }

  /** Reads batches exactly as they are stored, including markers and aborted batches. */
  async fetchBatches(options: FetchBatchesOptions): Promise<StoredBatches> {
    const body = { fetch: fetchBatchesRequest(options) };
    const { topic, maxWaitMs = 0 } = options;
    const reply = await this.#queryTopic(topic, (ms) => this.#context.connection.call(body, 'fetch', ms + maxWaitMs));
    return storedBatchesOf(reply, options);
  }

  /** Lists a partition's transactions that have no marker yet, including imported ones. If there are very many, only some. */
  async listOpenTransactions(topic: string, partition: number): Promise<readonly OpenTransaction[]> {
    checkTopicName('listOpenTransactions', topic);
    checkArgument('listOpenTransactions', 'the partition', partition, aCount);
    const body = { listOpenTransactions: { topic, partition } };
    const reply = await this.#queryTopic(topic, (ms) => this.#context.connection.call(body, 'listOpenTransactions', ms));
    return reply.transactions.map(({ producerId, producerEpoch, firstOffset }) => ({ producerId, producerEpoch, firstOffset }));
  }

  /** Increases a topic's partition count. `partitions` is the new total, not the number to add. */
  async createPartitions(name: string, partitions: number, options: ChangeOptions = {}): Promise<TopicDescription> {
    checkTopicName('createPartitions', name);
    checkArgument('createPartitions', 'partitions', partitions, aCount);
    checkOptions('createPartitions', options, changeShape);
    const { validateOnly = false } = options;
    const body = { addPartitions: { name, partitions, validateOnly } };
    const reply = await this.#change(body, 'addPartitions');
    return topicOf(reply.topic);
  }

  /** Changes topic configs, given under their Kafka names. A null value resets that config to its default. */
  async alterTopicConfigs(name: string, configs: ConfigValues, options: ChangeOptions = {}): Promise<void> {
    checkTopicName('alterTopicConfigs', name);
    await this.#change({ alterTopic: { name, ...configChange('alterTopicConfigs', configs, options) } }, 'alterTopic');
  }

  /** Resolves `from` to an offset in each of the given partitions, or in all partitions if none are given. */
  async listOffsets(
    topic: string,
    from: StartPosition,
    partitions: readonly number[] = [],
    options: IsolationOption = {},
  ): Promise<readonly ListedOffset[]> {
    checkTopicName('listOffsets', topic);
    checkArgument('listOffsets', 'partitions', partitions, partitionNumbers);
    checkOptions('listOffsets', options, isolationShape);
    return new Lookups(this.#context, this.#timeoutMs).listOffsets(topic, from, partitions, options);
  }

  /** Returns a consumer group's committed offsets. Waits for any open transaction that has offsets of the group. */
  async fetchOffsets(groupId: string): Promise<Positions> {
    checkArgument('fetchOffsets', 'groupId', groupId, aName);
    return fetchStableOffsets(this.#context, this.#timeoutMs, groupId);
  }

  /** Stores exact offsets for a group, which need not exist. Fails with `non-empty-group` if the group has members. */
  async commitOffsets(groupId: string, offsets: ConsumedOffsets['offsets']): Promise<void> {
    await this.#change({ commitOffsets: pendingOffsets({ groupId, offsets }, 'commitOffsets') }, 'commitOffsets');
  }

  /** Lists the cluster's classic, consumer and share groups, ordered by id. */
  async listGroups(): Promise<readonly GroupSummary[]> {
    const { groups } = await this.#query((ms) => this.#context.connection.call({ listGroups: {} }, 'listGroups', ms));
    return groups.map(groupSummaryOf);
  }

  /** Describes a group's members, their partitions, and its offset and lag in each partition. */
  async describeGroup(groupId: string): Promise<GroupStatus> {
    checkArgument('describeGroup', 'groupId', groupId, aName);
    const body = { describeGroup: { groupId } };
    return groupStatusOf(await this.#query((ms) => this.#context.connection.call(body, 'describeGroup', ms)));
  }

  /** Resets the offsets of a group that has no members. A group that does not exist is created, if `topics` is given. */
  async resetGroupOffsets(groupId: string, reset: GroupReset): Promise<readonly OffsetChange[]> {
    checkArgument('resetGroupOffsets', 'groupId', groupId, aName);
    const { changes } = await this.#change({ resetGroupOffsets: resetRequest(groupId, reset) }, 'resetGroupOffsets');
    return changes.map(({ topic, partition, before, after }) => ({ topic, partition, before: before ?? undefined, after }));
  }

  /** Deletes a group that has no members, with its offsets. */
  async deleteGroup(groupId: string): Promise<void> {
    checkArgument('deleteGroup', 'groupId', groupId, aName);
    await this.#change({ deleteGroup: { groupId } }, 'deleteGroup');
  }

  /** Lists every group config with its value in effect. The group need not exist. */
  async describeGroupConfigs(groupId: string): Promise<readonly GroupConfigStatus[]> {
    checkArgument('describeGroupConfigs', 'groupId', groupId, aName);
    const body = { describeGroupConfigs: { groupId } };
    const { configs } = await this.#query((ms) => this.#context.connection.call(body, 'describeGroupConfigs', ms));
    return configs.map(({ name, value, source }) => ({ name, value, source: source as GroupConfigStatus['source'] }));
  }

  /** Changes group configs, such as `share.isolation.level`. A null value resets that config. The group need not exist. */
  async alterGroupConfigs(groupId: string, configs: ConfigValues, options: ChangeOptions = {}): Promise<void> {
    checkArgument('alterGroupConfigs', 'groupId', groupId, aName);
    const alterGroupConfigs = { groupId, ...configChange('alterGroupConfigs', configs, options) };
    await this.#change({ alterGroupConfigs }, 'alterGroupConfigs');
  }

  /** Lists the cluster's open transactions, oldest first. `includeIdle` adds the transactional ids that have none. */
  async listTransactions(options: { readonly includeIdle?: boolean } = {}): Promise<readonly TransactionStatus[]> {
    checkOptions('listTransactions', options, { includeIdle: aBoolean });
    const reply = await this.#query((ms) => this.#context.connection.call({ listTransactions: options }, 'listTransactions', ms));
    return reply.transactions.map(transactionOf);
  }

  async describeTransaction(transactionalId: string): Promise<TransactionStatus> {
    checkArgument('describeTransaction', 'transactionalId', transactionalId, aName);
    const body = { describeTransaction: { transactionalId } };
    return transactionOf((await this.#query((ms) => this.#context.connection.call(body, 'describeTransaction', ms))).transaction);
  }

  /**
   * Aborts the open transaction of a transactional id, or a hanging transaction in one partition. Resolves to false if the id has
   * no open transaction.
   */
  async abortTransaction(target: string | HangingTransaction): Promise<boolean> {
    if (typeof target === 'object') checkOptions('abortTransaction', target, hangingShape);
    else checkArgument('abortTransaction', 'transactionalId', target, aName);
    const abortTransaction = typeof target === 'object' ? { hanging: target } : { transactionalId: target };
    return (await this.#change({ abortTransaction }, 'abortTransaction')).isAborted;
  }

  /** Describes the node that this client is connected to. */
  async describeNode(): Promise<NodeDescription> {
    return nodeOf(await this.#query((ms) => this.#context.connection.call({ describeNode: {} }, 'describeNode', ms)));
  }

  /** Issues a short-lived token for this client's principal, such as one that lets a browser read some topics. */
  async issueToken(options: TokenOptions = {}): Promise<IssuedToken> {
    const body = { issueToken: tokenRequest(options) };
    const issued = await this.#query((ms) => this.#context.connection.call(body, 'issueToken', ms));
    if (needsKeyLimits(body.issueToken) && !issued.supportsKeyLimits)
      throw invalidArgument('issueToken: this node is too old to limit a token to a subject or to keys; upgrade every node');
    return { token: issued.token, expiresAtMs: issued.expiresAtMs };
  }

  /** Ends every token that this cluster has issued, and the connections that use them. */
  async revokeTokens(): Promise<void> {
    await this.#change({ revokeTokens: {} }, 'revokeTokens');
  }

  /**
   * Ends the tokens that a subject has now, and their connections on every node. Tokens that are issued later work. `user` is the
   * user that issued them, by default this client's own.
   */
  async revokeSubject(subject: string, options: { readonly user?: string } = {}): Promise<void> {
    checkArgument('revokeSubject', 'the subject', subject, aString);
    checkOptions('revokeSubject', options, { user: aString });
    await this.#change({ revokeSubject: { subject, user: options.user } }, 'revokeSubject');
  }

  /** Ends every token that a user has issued so far, and their connections. A new password leaves those of visitors valid. */
  async revokeIssuer(user: string): Promise<void> {
    checkArgument('revokeIssuer', 'the user', user, aString);
    await this.#change({ revokeSubject: { user, all: true } }, 'revokeSubject');
  }

  /** Lists the users that log in with a password, ordered by name. User names have no `User:` prefix. */
  async listUsers(): Promise<readonly UserDescription[]> {
    const { users } = await this.#query((ms) => this.#context.connection.call({ listUsers: {} }, 'listUsers', ms));
    return users.map(({ name, credentials }) => ({
      name,
      credentials: credentials.map(({ mechanism, iterations }) => ({ mechanism, iterations })),
    })) as readonly UserDescription[];
  }

  /** Creates a user that can log in over every protocol. The cluster stores only keys that it derives from the password. */
  async createUser(name: string, password: string): Promise<void> {
    await this.#change({ createUser: passwordRequest('createUser', name, password) }, 'createUser');
  }

  /** Changes a user's password, and ends its connections and tokens, except those of visitors. See `revokeIssuer`. */
  async setUserPassword(name: string, password: string): Promise<void> {
    await this.#change({ setUserPassword: passwordRequest('setUserPassword', name, password) }, 'setUserPassword');
  }

  /** Deletes a user, and ends its connections and tokens on every node. Its ACLs stay. */
  async deleteUser(name: string): Promise<void> {
    checkArgument('deleteUser', 'name', name, aString);
    await this.#change({ deleteUser: { name } }, 'deleteUser');
  }

  /** Creates ACLs, and returns them with their defaults filled in. If one is invalid, none is created. */
  async createAcls(acls: readonly NewAcl[]): Promise<readonly Acl[]> {
    checkArgument('createAcls', 'acls', acls, anArray);
    for (const acl of acls) checkOptions('createAcls', acl, aclShape);
    return (await this.#change({ createAcls: { acls } }, 'createAcls')).acls.map(aclOf);
  }

  async listAcls(filter: AclFilter = {}): Promise<readonly Acl[]> {
    checkOptions('listAcls', filter, aclShape);
    return (await this.#query((ms) => this.#context.connection.call({ listAcls: filter }, 'listAcls', ms))).acls.map(aclOf);
  }

  /** Deletes the ACLs that match, and returns them. The filter needs at least one field. An ACL is a filter for itself. */
  async deleteAcls(filter: AclFilter): Promise<readonly Acl[]> {
    checkOptions('deleteAcls', filter, aclShape);
    return (await this.#change({ deleteAcls: filter }, 'deleteAcls')).acls.map(aclOf);
  }

  /** Says whether the connected node would allow an operation now, and which rule or ACL decides. */
  async explainAccess(question: AccessQuestion): Promise<Explanation> {
    checkOptions('explainAccess', question, questionShape);
    const body = { explainAccess: question };
    const { isAllowed, reason, acl, message } = await this.#query((ms) =>
      this.#context.connection.call(body, 'explainAccess', ms),
    );
    return { isAllowed, reason: reason as Explanation['reason'], ...(acl && { acl: aclOf(acl) }), message };
  }

  /** Lists the users, client ids and addresses that have quotas. */
  async listQuotas(): Promise<readonly QuotaEntry[]> {
    const { entities } = await this.#query((ms) => this.#context.connection.call({ listQuotas: {} }, 'listQuotas', ms));
    return entities.map(quotasOfWire);
  }

  /** Changes the named quotas of an entity, and keeps its others. A null name is the default entity. A null value removes the quota. */
  async setQuotas(entity: QuotaEntity, values: Readonly<Partial<Record<QuotaName, number | null>>>): Promise<void> {
    checkOptions('setQuotas', entity, quotaEntityShape);
    checkArgument('setQuotas', 'values', values, quotaValues);
    await this.#change({ setQuotas: { quotas: wireQuotas({ entity, values }) } }, 'setQuotas');
  }

  /** Returns the round-trip time of an empty request, in milliseconds. */
  async ping(): Promise<number> {
    const startedAt = this.#context.clock.monotonicMs();
    await this.#context.connection.call({ ping: {} }, 'pong', this.#timeoutMs);
    return this.#context.clock.monotonicMs() - startedAt;
  }

  #change<Name extends Body>(body: Draft<ClientMessage>, responseType: Name): Promise<Reply<Name>> {
    const attempt = (ms: number) => this.#context.connection.call(body, responseType, ms);
    return withRetries(this.#context, this.#timeoutMs, attempt, ({ code }) => code === 'shutting-down');
  }

  #queryTopic<T>(topic: string, request: (timeoutMs: number) => Promise<T>): Promise<T> {
    return this.#query((ms) => this.#context.recentTopics.request(topic, () => request(ms)));
  }

  #query<T>(query: (timeoutMs: number) => Promise<T>): Promise<T> {
    return withRetries(this.#context, this.#timeoutMs, query);
  }
}

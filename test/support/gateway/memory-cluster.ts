import { failed, ok, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import type { TopicId } from '@millrace/protocol/ids';
import { produceRulesOf } from '@millrace/protocol/produce-rules';
import type { Acl, AclFilter } from '@millrace/protocol/security/acl';
import type { TopicConfigs } from '@millrace/protocol/topic-config';
import type { ClusterCommands } from '../../../ts/cluster/node/admin-commands.js';
import type { NewTopic } from '../../../ts/model/cluster.js';
import { GroupConfigTable } from '../../../ts/model/config/group-config.js';
import type { ConfigChange } from '../../../ts/model/config/topic-changes.js';
import type { ClusterView, ClusterWatch, PartitionRoute, SystemClock, TopicRoute } from '../../../ts/model/ports.js';
import { aclKey, aclOfKey, matchesFilter } from '../../../ts/model/security/acl-table.js';
import { SecurityReplica } from '../../../ts/model/security/tables.js';

// An in-memory single-node cluster for tests.

type Changed = readonly { readonly name: string; readonly topicId: TopicId }[];

export class MemoryCluster implements Partial<ClusterCommands>, ClusterWatch {
  /** Only the commands that tests use have to exist. */
  readonly commands = this as Partial<ClusterCommands> as ClusterCommands;
  readonly topics = new Map<string, TopicRoute>();
  readonly configs = new Map<string, Record<string, string>>();
  autoCreateTopics = true;
  shards = 1;
  readonly groupConfigs = new GroupConfigTable();
  readonly security = new SecurityReplica();
  #topicNumber = 0;
  #handles = 0;
  #producers = 0;
  readonly #callbacks: ((changed: Changed) => void)[] = [];

  get view(): ClusterView {
    return {
      clusterId: 'test-cluster',
      nodeId: 1,
      nodes: [
        {
          nodeId: 1,
          brokerEpoch: 1,
          state: 'active',
          rack: undefined,
          shardsCount: this.shards,
          version: '0',
          metadataVersions: { min: 1, max: 3 },
          peer: undefined,
          gateway: '127.0.0.1:9080',
          kafka: [],
        },
      ],
      controllerId: 1,
      deadNodes: [],
      voters: [1],
      metadataVersion: 1,
      nodeConfigs: new Map(),
      autoCreateTopics: this.autoCreateTopics,
      topicDefaults: {},
      topic: (name) => this.topics.get(name),
      topicById: (id) => [...this.topics.values()].find(({ topicId }) => topicId === id),
      topics: () => this.topics.values(),
      configsOf: (name): TopicConfigs | undefined => this.configs.get(name),
      groupConfigOf: (groupId) => this.groupConfigs.effective(groupId),
      groupConfigs: this.groupConfigs,
      security: this.security,
    };
  }

  onChange(callback: (changed: Changed) => void): void {
    this.#callbacks.push(callback);
  }

  add(name: string, partitions: number, durability: TopicRoute['durability'] = 'fsync', configs: TopicConfigs = {}): TopicRoute {
    this.#topicNumber += 1;
    const topicId = this.#topicNumber.toString(16).padStart(32, '0') as TopicId;
    const topic = this.#route(
      {
        topicId,
        name,
        durability,
        batchSizeMax: 1 << 20,
        isLogAppendTime: false,
        rules: produceRulesOf(configs, {}),
        minInSyncReplicas: 1,
        partitions: [],
      },
      partitions,
    );
    this.configs.set(name, { ...configs });
    return topic;
  }

  #route(topic: TopicRoute, count: number): TopicRoute {
    const added = Array.from({ length: count - topic.partitions.length }, (_, index) => ({
      topicId: topic.topicId,
      partition: topic.partitions.length + index,
      shard: this.#handles % this.shards,
      handle: this.#handles++,
      leaderEpoch: 1,
      leader: 1,
      replicas: [1],
      isr: [1],
      elr: [],
    }));
    const created = { ...topic, partitions: [...topic.partitions, ...added] };
    this.topics.set(topic.name, created);
    this.#notify(created);
    return created;
  }

  remove(name: string): TopicRoute | undefined {
    const topic = this.topics.get(name);
    this.topics.delete(name);
    if (topic !== undefined) this.#notify(topic);
    return topic;
  }

  /** Deletes and recreates a topic in a single view change. */
  recreate(name: string, partitions: number): void {
    this.topics.delete(name);
    this.add(name, partitions);
  }

  grow(name: string, partitions: number): void {
    const topic = this.topics.get(name);
    if (topic !== undefined) this.#route(topic, partitions);
  }

  changePartition(name: string, partition: number, change: Partial<PartitionRoute>): void {
    const topic = this.topics.get(name);
    if (topic === undefined) return;
    const partitions = topic.partitions.map((route) => (route.partition === partition ? { ...route, ...change } : route));
    this.topics.set(name, { ...topic, partitions });
    this.#notify(topic);
  }

  notifyOfNodes(): void {
    for (const callback of this.#callbacks) callback([]);
  }

  #notify({ name, topicId }: TopicRoute): void {
    for (const callback of this.#callbacks) callback([{ name, topicId }]);
  }

  async createTopic(topic: NewTopic, validateOnly: boolean): Promise<Result<TopicRoute, Failure>> {
    await undefined;
    if (!/^[a-zA-Z0-9._-]{1,249}$/.test(topic.name)) return failed({ error: 'invalid-topic' });
    if (this.topics.has(topic.name)) return failed({ error: 'topic-exists' });
    if ('wrong' in topic.configs) return failed({ error: 'invalid-config' });
    if (validateOnly) {
      return ok({
        topicId: '0'.repeat(32) as TopicId,
        name: topic.name,
        durability: 'fsync',
        batchSizeMax: 1,
        isLogAppendTime: false,
        rules: produceRulesOf({}, {}),
        minInSyncReplicas: 1,
        partitions: [],
      });
    }
    const created = this.add(
      topic.name,
      topic.partitions ?? 1,
      topic.configs['durability'] === 'buffered' ? 'buffered' : 'fsync',
      topic.configs,
    );
    return ok(created);
  }

  createOffsetsTopic(): Promise<Result<TopicRoute, Failure>> {
    return this.createTopic({ name: '__consumer_offsets', configs: {} }, false);
  }

  createTransactionsTopic(): Promise<Result<TopicRoute, Failure>> {
    return this.createTopic({ name: '__transaction_state', configs: {} }, false);
  }

  createServiceTopic(name: string): Promise<Result<TopicRoute, Failure>> {
    return this.createTopic({ name, partitions: 1, configs: {} }, false);
  }

  createAuditTopic(): Promise<Result<TopicRoute, Failure>> {
    return this.createTopic({ name: '__audit_log', partitions: 3, configs: {} }, false);
  }

  async deleteTopic(name: string): Promise<Result<TopicId, Failure>> {
    await undefined;
    const topic = this.remove(name);
    return topic === undefined ? failed({ error: 'unknown-topic' }) : ok(topic.topicId);
  }

  markReadByKey = async () => ok(undefined);

  async addPartitions(name: string, partitions: number, validateOnly: boolean): Promise<Result<TopicRoute, Failure>> {
    await undefined;
    const topic = this.topics.get(name);
    if (topic === undefined) return failed({ error: 'unknown-topic' });
    if (partitions <= topic.partitions.length) return failed({ error: 'invalid-partitions' });
    return ok(validateOnly ? topic : this.#route(topic, partitions));
  }

  async alterTopic(name: string, change: ConfigChange, validateOnly: boolean): Promise<Result<void, Failure>> {
    await undefined;
    const configs = this.configs.get(name);
    if (configs === undefined) return failed({ error: 'unknown-topic' });
    if (!validateOnly) this.configs.set(name, { ...configs, ...change.set });
    return ok(undefined);
  }

  async alterClusterConfigs(): Promise<Result<void, Failure>> {
    return failed({ error: 'invalid-config' });
  }

  async alterGroupConfigs(): Promise<Result<void, Failure>> {
    return failed({ error: 'invalid-config' });
  }

  async alterUsers() {
    return failed<Failure>({ error: 'unsupported-version' });
  }

  async storeInitialUsers() {
    return failed<Failure>({ error: 'unsupported-version' });
  }

  async createTokenKey() {
    return failed<Failure>({ error: 'unsupported-version' });
  }

  async revokeSubject() {
    return failed<Failure>({ error: 'unsupported-version' });
  }

  async createAcls(acls: readonly Acl[]): Promise<Result<void, Failure>> {
    this.security.apply(acls.map((acl) => ({ table: 'acls', key: aclKey(acl), value: '' })));
    return ok(undefined);
  }

  async deleteAcls(filters: readonly AclFilter[]): Promise<Result<readonly (readonly Acl[])[], Failure>> {
    const all = Array.from(this.security.tables.acls.keys(), aclOfKey);
    const matches = filters.map((filter) => all.filter((acl) => matchesFilter(acl, filter)));
    this.security.apply(matches.flat().map((acl) => ({ table: 'acls', key: aclKey(acl), value: undefined })));
    return ok(matches);
  }

  async alterQuotas() {
    return failed<Failure>({ error: 'unsupported-version' });
  }

  readonly storeRuleSet = this.alterQuotas;

  async electLeaders() {
    return ok([]);
  }

  async reassignPartitions() {
    return ok([]);
  }

  describeUsage = async () => ok([]);
  describeReassigningReplicas = async () => ok([]);
  planRebalance = async () => ok({ moves: [], nodes: [], excluded: [], movesCount: 0, copiesCount: 0, copySize: 0 });
  describeRebalance = async () => ok({ isRunning: false });
  startRebalance = async () => ok(undefined);
  chooseVoters = async () => ok([]);
  checkStop = async () => failed<Failure>({ error: 'no-controller' });
  setDeparture = async () => ok(undefined);
  stopRebalance = async () => ok(undefined);

  changeReplicationFactor = async () => ok(0);
  moveToShards = async () => ok(undefined);
  describeShards = async () => ok([]);
  planShardMoves = async () => ok([]);
  describeDrives = async () => ok([]);
  planDriveMoves = async () => ok([]);
  drainDrive = async () => ok(undefined);
  abandonDrive = async () => ok(0);
  moveToDrives = async () => ok(undefined);
  syncMetadata: ClusterCommands['syncMetadata'] = async () => ok(undefined);
  alterNodeConfigs = async () => failed<Failure>({ error: 'invalid-config' });
  describeLocalSettings = async () => failed<Failure>({ error: 'timed-out' });

  async describeQuorum() {
    return ok({
      controllerId: 1,
      quorumEpoch: 1,
      commitIndex: 1,
      members: [{ nodeId: 1, isVoter: true, logEnd: 1, silentMs: 0 }],
      voters: { current: [1], target: [1], count: 1, chosen: [] },
      elections: [],
    });
  }

  async allocateProducer() {
    await undefined;
    this.#producers += 1;
    return ok({ producerId: this.#producers, producerEpoch: 0 });
  }
}

/** A clock that advances only when the test tells it to. */
export class ManualClock implements SystemClock {
  nowMs = 0;
  /** How far the wall clock lags behind. */
  behindMs = 0;
  onAdvanced: () => void = () => undefined;
  readonly #timers = new Set<{ readonly atMs: number; readonly callback: () => void }>();

  monotonicMs(): number {
    return this.nowMs;
  }

  wallMs(): number {
    return 1_700_000_000_000 + this.nowMs - this.behindMs;
  }

  rawWallMs(): number {
    return this.wallMs();
  }

  after(delayMs: number, callback: () => void): () => void {
    const timer = { atMs: this.nowMs + delayMs, callback };
    this.#timers.add(timer);
    return () => void this.#timers.delete(timer);
  }

  get timers(): number {
    return this.#timers.size;
  }

  advance(byMs: number): void {
    const end = this.nowMs + byMs;
    for (;;) {
      const next = [...this.#timers].filter(({ atMs }) => atMs <= end).sort((a, b) => a.atMs - b.atMs)[0];
      if (next === undefined) break;
      this.#timers.delete(next);
      this.nowMs = Math.max(this.nowMs, next.atMs);
      next.callback();
    }
    this.nowMs = end;
    this.onAdvanced();
  }
}

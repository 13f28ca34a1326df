import { assert } from '@millrace/common/assert';
import type { Clock } from '@millrace/common/clock';
import { failed, ok, type Result } from '@millrace/common/result';
import type { ReassignmentRequest, ReassignmentResult, ReplicationFactorChange } from '@millrace/protocol/admin/reassignment';
import type { Failure } from '@millrace/protocol/errors';
import { type TopicId, topicIdOf } from '@millrace/protocol/ids';
import type { Acl, AclFilter } from '@millrace/protocol/security/acl';
import type { QuotaChange } from '@millrace/protocol/security/quotas';
import type { DepartureRequest, LeaderElectionRequest, LeaderElectionResult, QuorumDescription } from '../../model/cluster.js';
import type { Assignments, ConfigChange } from '../../model/config/topic-changes.js';
import { PacedQueue } from '../../model/paced-queue.js';
import type { ClusterCommands, NewTopic, Random, TopicRoute } from '../../model/ports.js';
import type { SubjectRevocation } from '../../model/security/revocations.js';
import type { InitialUser, UserChange } from '../../model/security/users.js';
import type { ShardMove } from '../../model/shard-moves.js';
import type { Balancing } from '../balance/balancing.js';
import { planShardMoves } from '../balance/shard-plan.js';
import { describeShards } from '../commands/move-to-shards.js';
import type { FreshValues } from '../commands/users.js';
import type { ControllerClient } from '../controller/client.js';
import { type NewProducer, ProducerIdBlock } from '../controller/producer-ids.js';
import type { QueuePorts } from '../controller/queue.js';
import { type BodyOf, type ControllerSettings, type DecisionName, decide, type ResultOf } from '../controller/requests.js';
import type { Image } from '../metadata/image.js';
import { reduce } from '../metadata/reducer.js';
import type { MetadataPublisher } from '../publisher/publisher.js';
import type { ControlLinks } from '../quorum/links.js';
import type { MetadataReplica } from '../raft/metadata-replica.js';
import { awaitOtherNodes } from './node-requests.js';
import type { Publications } from './publications.js';

export interface AdminCommandsPorts extends Pick<QueuePorts, 'onException'> {
  readonly nodeId: number;
  readonly replica: MetadataReplica;
  readonly client: ControllerClient;
  readonly links: ControlLinks;
  readonly publisher: MetadataPublisher;
  readonly publications: Publications;
  readonly balancing: Balancing;
  readonly settings: ControllerSettings;
  readonly clock: Clock;
  readonly random: Random;
  /** Limit on commands that have not completed. Beyond it, commands fail with `overloaded`. */
  readonly capacity: number;
  isServing(): boolean;
}

type TopicRequestName =
  | 'createTopic'
  | 'createOffsetsTopic'
  | 'createTransactionsTopic'
  | 'createAuditTopic'
  | 'createServiceTopic'
  | 'addPartitions'
  | 'alterTopic';

const shuttingDown: Failure = { error: 'shutting-down' };

/**
 * Commands share the connection to the controller with Raft, and that connection is closed if too much data is queued on it.
 * Commands above `smallCommandSizeMax` are therefore limited to `largeCommandsSizeMax` in flight. Both are bytes of JSON.
 */
const smallCommandSizeMax = 8 << 10;
const largeCommandsSizeMax = 16 << 20;

type Validated<N extends DecisionName> = Result<{ readonly image: Image; readonly result: ResultOf<N> }, Failure>;

/** The commands of this node's clients. Each goes to the controller, and resolves once the nodes have published its result. */
export class AdminCommands implements ClusterCommands {
  readonly #ports: AdminCommandsPorts;
  readonly #producerIds: ProducerIdBlock;
  readonly #validations: PacedQueue;
  #runningCount = 0;
  #largeCommandsSize = 0;

  constructor(ports: AdminCommandsPorts) {
    this.#ports = ports;
    this.#validations = new PacedQueue(ports.clock, ports.capacity);
    this.#producerIds = new ProducerIdBlock(ports.capacity, (done) =>
      ports.client.call('allocateProducerIds', { nodeId: ports.nodeId }, ({ result }) => done(result)),
    );
  }

  createTopic(topic: NewTopic, validateOnly: boolean): Promise<Result<TopicRoute, Failure>> {
    return this.#changeTopic('createTopic', { ...topic, topicId: this.#freshTopicId() }, validateOnly);
  }

  createOffsetsTopic(): Promise<Result<TopicRoute, Failure>> {
    return this.#changeTopic('createOffsetsTopic', { topicId: this.#freshTopicId() }, false);
  }

  createTransactionsTopic(): Promise<Result<TopicRoute, Failure>> {
    return this.#changeTopic('createTransactionsTopic', { topicId: this.#freshTopicId() }, false);
  }

  createServiceTopic(name: string): Promise<Result<TopicRoute, Failure>> {
    return this.#changeTopic('createServiceTopic', { name, topicId: this.#freshTopicId() }, false);
  }

  createAuditTopic(): Promise<Result<TopicRoute, Failure>> {
    return this.#changeTopic('createAuditTopic', { topicId: this.#freshTopicId() }, false);
  }

  addPartitions(
    name: string,
    partitions: number,
    validateOnly: boolean,
    assignments?: Assignments,
  ): Promise<Result<TopicRoute, Failure>> {
    return this.#changeTopic('addPartitions', { name, partitions, assignments }, validateOnly);
  }

  async alterTopic(name: string, change: ConfigChange, validateOnly: boolean): Promise<Result<void, Failure>> {
    const changed = await this.#changeTopic('alterTopic', { name, ...change }, validateOnly);
    return changed.ok ? ok(undefined) : changed;
  }

  async deleteTopic(name: string, topicId?: TopicId): Promise<Result<TopicId, Failure>> {
    const deleted = await this.#run('deleteTopic', { name, topicId }, (result) => result.topicId);
    return deleted.ok ? ok(deleted.value.topicId) : deleted;
  }

  async alterTopicDefaults(change: ConfigChange, validateOnly: boolean): Promise<Result<void, Failure>> {
    const result = validateOnly
      ? await this.#validate('alterTopicDefaults', change)
      : await this.#run('alterTopicDefaults', change);
    return result.ok ? ok(undefined) : result;
  }

  async alterGroupConfigs(groupId: string, change: ConfigChange, validateOnly: boolean): Promise<Result<void, Failure>> {
    const body = { groupId, ...change };
    const result = validateOnly ? await this.#validate('alterGroupConfigs', body) : await this.#run('alterGroupConfigs', body);
    return result.ok ? ok(undefined) : result;
  }

  alterUsers(changes: readonly UserChange[]): Promise<Result<readonly Result<void, Failure>[], Failure>> {
    return this.#run('alterUsers', { changes, fresh: this.#freshValues() });
  }

  storeInitialUsers(users: readonly InitialUser[]): Promise<Result<void, Failure>> {
    return this.#run('storeInitialUsers', { users, fresh: this.#freshValues() });
  }

  createTokenKey(replacesExisting: boolean): Promise<Result<void, Failure>> {
    return this.#run('createTokenKey', { replacesExisting, fresh: this.#freshValues() });
  }

  revokeSubject(revocation: SubjectRevocation): Promise<Result<void, Failure>> {
    return this.#run('revokeSubject', revocation);
  }

  async createAcls(acls: readonly Acl[]): Promise<Result<void, Failure>> {
    const result = await this.#run('createAcls', { acls });
    return result.ok ? ok(undefined) : result;
  }

  deleteAcls(filters: readonly AclFilter[]): Promise<Result<readonly (readonly Acl[])[], Failure>> {
    return this.#run('deleteAcls', { filters });
  }

  async alterQuotas(changes: readonly QuotaChange[], validateOnly: boolean): Promise<Result<void, Failure>> {
    const result = validateOnly ? await this.#validate('alterQuotas', { changes }) : await this.#run('alterQuotas', { changes });
    return result.ok ? ok(undefined) : result;
  }

  electLeaders(request: LeaderElectionRequest): Promise<Result<readonly LeaderElectionResult[], Failure>> {
    return this.#run('electLeaders', request);
  }

  reassignPartitions(request: ReassignmentRequest): Promise<Result<readonly ReassignmentResult[], Failure>> {
    return this.#run('reassignPartitions', request);
  }

  setDeparture(request: DepartureRequest): Promise<Result<void, Failure>> {
    return this.#run('setDeparture', request);
  }

  async changeReplicationFactor(change: ReplicationFactorChange, validateOnly: boolean): Promise<Result<number, Failure>> {
    if (!validateOnly) return this.#run('changeReplicationFactor', change);
    const validated = await this.#validate('changeReplicationFactor', change);
    return validated.ok ? ok(validated.value.result) : validated;
  }

  moveToShards(moves: readonly ShardMove[]): Promise<Result<void, Failure>> {
    return this.#run('moveToShards', { moves });
  }

  describeShards(topic: string): Promise<Result<readonly ShardMove[], Failure>> {
    return Promise.resolve(describeShards(this.#ports.replica.image, topic));
  }

  planShardMoves(): Promise<Result<readonly ShardMove[], Failure>> {
    return Promise.resolve(ok(planShardMoves(this.#ports.replica.image)));
  }

  async alterNodeConfigs(nodeId: number, change: ConfigChange, validateOnly: boolean): Promise<Result<void, Failure>> {
    const body = { nodeId, ...change };
    const result = validateOnly ? await this.#validate('alterNodeConfigs', body) : await this.#run('alterNodeConfigs', body);
    return result.ok ? ok(undefined) : result;
  }

  describeQuorum(): Promise<Result<QuorumDescription, Failure>> {
    return new Promise((resolve) => this.#ports.client.call('describeQuorum', {}, ({ result }) => resolve(result)));
  }

  describeUsage: ClusterCommands['describeUsage'] = () => this.#ports.balancing.describeUsage();
  describeReassigningReplicas: ClusterCommands['describeReassigningReplicas'] = () =>
    this.#ports.balancing.describeReassigningReplicas();
  planRebalance: ClusterCommands['planRebalance'] = () => this.#ports.balancing.planRebalance();
  describeRebalance: ClusterCommands['describeRebalance'] = () => this.#ports.balancing.describeRebalance();
  startRebalance: ClusterCommands['startRebalance'] = (limits) => this.#run('startRebalance', limits);
  stopRebalance: ClusterCommands['stopRebalance'] = () => this.#run('stopRebalance', {});

  allocateProducer(): Promise<Result<NewProducer, Failure>> {
    if (!this.#ports.isServing()) return Promise.resolve(failed(shuttingDown));
    return new Promise((resolve) => this.#producerIds.allocate(resolve));
  }

  #freshValues(): FreshValues {
    const random = (size: number) => Buffer.from(this.#ports.random.bytes(size)).toString('base64');
    return { userId: random(12), tokenKey: random(32), decoyKey: random(32) };
  }

  #freshTopicId(): TopicId {
    const topicId = topicIdOf(this.#ports.random.bytes(16));
    assert(topicId !== undefined, 'the random source must return the requested number of bytes');
    return topicId;
  }

  async #changeTopic<N extends TopicRequestName>(
    name: N,
    body: BodyOf<N>,
    validateOnly: boolean,
  ): Promise<Result<TopicRoute, Failure>> {
    const topicIdOf = (result: unknown) => (result as ResultOf<TopicRequestName>).topicId;
    if (validateOnly) {
      const validated = await this.#validate(name, body);
      return validated.ok ? this.#routeIn(validated.value.image, topicIdOf(validated.value.result)) : validated;
    }
    const changed = await this.#run(name, body, topicIdOf);
    return changed.ok ? this.#routeIn(this.#ports.replica.image, topicIdOf(changed.value)) : changed;
  }

  /** Decides a request on this node's own image, without committing it. */
  #validate<N extends DecisionName>(name: N, body: BodyOf<N>): Promise<Validated<N>> {
    return new Promise((resolve) => {
      const isAccepted = this.#validations.add(name, () => {
        try {
          resolve(this.#decideHere(name, body));
        } catch (error) {
          this.#ports.onException(name, error);
          resolve(failed({ error: 'internal' }));
        }
      });
      if (!isAccepted) resolve(failed({ error: 'overloaded' }));
    });
  }

  #decideHere<N extends DecisionName>(name: N, body: BodyOf<N>): Validated<N> {
    const { replica, settings, isServing } = this.#ports;
    if (!isServing()) return failed(shuttingDown);
    const decision = decide(replica.image, { name, body }, settings);
    if (!decision.ok) return decision;
    const reduced = reduce(replica.image, decision.value.records);
    assert(reduced.ok, 'a command produced records that the reducer rejects');
    return ok({ image: reduced.value.after, result: decision.value.response });
  }

  #routeIn(image: Image, topicId: TopicId): Result<TopicRoute, Failure> {
    const topic = image.topics.get(topicId);
    if (topic === undefined)
      return failed({ error: 'unknown-topic', message: 'the topic was deleted while the request was in progress' });
    return ok(this.#ports.publisher.routeOf(topic));
  }

  /** `topicIdOf` names the topic whose failure on one of this node's shards fails the command. */
  #run<N extends DecisionName>(
    name: N,
    body: BodyOf<N>,
    topicIdOf: (result: ResultOf<N>) => TopicId | undefined = () => undefined,
  ): Promise<Result<ResultOf<N>, Failure>> {
    const { client, publications, links, clock, capacity, isServing } = this.#ports;
    if (!isServing()) return Promise.resolve(failed(shuttingDown));
    const size = Buffer.byteLength(JSON.stringify(body));
    const chargedSize = size > smallCommandSizeMax ? size : 0;
    if (size > largeCommandsSizeMax) {
      const message = `the change takes ${size} bytes, and at most ${largeCommandsSizeMax} are allowed; split it`;
      return Promise.resolve(failed({ error: 'invalid-request', message }));
    }
    if (this.#runningCount >= capacity || this.#largeCommandsSize + chargedSize > largeCommandsSizeMax)
      return Promise.resolve(failed({ error: 'overloaded' }));
    this.#runningCount += 1;
    this.#largeCommandsSize += chargedSize;
    return new Promise((resolve) => {
      const finish = (result: Result<ResultOf<N>, Failure>) => {
        this.#runningCount -= 1;
        this.#largeCommandsSize -= chargedSize;
        resolve(result);
      };
      client.call(name, body, ({ result, index }) => {
        if (!result.ok) return finish(result);
        publications.wait(index, topicIdOf(result.value), (failure) => {
          if (failure === undefined) awaitOtherNodes(links, clock, index, () => finish(result));
          else finish(failed(failure));
        });
      });
    });
  }
}

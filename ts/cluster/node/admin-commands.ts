// The admin API of the control plane, as this node's gateways (the code that serves clients) call it.
//
// A *command* is a request to change the cluster's metadata. It goes to the controller, which commits it. The call then waits
// until this node has *published* the change, which means that its data threads have acted on it, and for up to a second until
// the other nodes have too. So a client that has created a topic can use it at once. A `validateOnly` request is decided on this
// node's own copy of the metadata, and never reaches the controller.

import { assert } from '@millrace/common/assert';
import { failed, ok, type Result } from '@millrace/common/result';
import type { RuleSet } from '@millrace/protocol/admin/generated/api';
import type { Failure } from '@millrace/protocol/errors';
import { type TopicId, topicIdOf } from '@millrace/protocol/ids';
import type { ProducerIdentity } from '@millrace/protocol/records/marker';
import type { Acl, AclFilter } from '@millrace/protocol/security/acl';
import type { QuotaChange } from '@millrace/protocol/security/quotas';
import type { NewTopic, QuorumDescription } from '../../model/cluster.js';
import { allNodes } from '../../model/config/node-configs.js';
import type { LocalSettings } from '../../model/config/node-settings.js';
import type { Assignments, ConfigChange } from '../../model/config/topic-changes.js';
import { overlapping } from '../../model/overlapping.js';
import { PacedQueue } from '../../model/paced-queue.js';
import type { Random, TopicRoute } from '../../model/ports.js';
import type { InitialUser, UserChange } from '../../model/security/users.js';
import type { ShardMove } from '../../model/shard-moves.js';
import type { Balancing } from '../balance/balancing.js';
import { planShardMoves } from '../balance/shard-plan.js';
import type { NodeConfigChange } from '../commands/alter-node-configs.js';
import { describeShards } from '../commands/move-to-shards.js';
import type { FreshValues } from '../commands/users.js';
import { ProducerIdBlock } from '../controller/producer-ids.js';
import type { QueuePorts } from '../controller/queue.js';
import {
  type BodyOf,
  type CommandName,
  clientCommands,
  decide,
  type RequestName,
  type ResultOf,
} from '../controller/requests.js';
import type { ControllerSettings } from '../controller/settings.js';
import type { Image } from '../metadata/image.js';
import { reduce } from '../metadata/reducer.js';
import type { MetadataPublisher } from '../publisher/publisher.js';
import { syncMetadata } from './metadata-sync.js';
import { awaitOtherNodes, requestSettings } from './node-requests.js';
import { StopChecker, type StopCheckerPorts, type StopRequest } from './stop-check.js';

export interface AdminCommandsPorts extends StopCheckerPorts, Pick<QueuePorts, 'onException'> {
  readonly publisher: MetadataPublisher;
  readonly balancing: Balancing;
  readonly settings: ControllerSettings;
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

type Validated<N extends CommandName> = Result<{ readonly image: Image; readonly result: ResultOf<N> }, Failure>;

type Outcome<T> = Promise<Result<[T] extends [undefined] ? void : T, Failure>>;
type ClientCommandName = keyof typeof clientCommands;
type CustomCommands = ReturnType<typeof customCommands>;

/**
 * What a gateway can ask of the control plane. Each command of `clientCommands` is a method that takes its body, unless
 * `customCommands` defines it. A command resolves once the change is committed and every gateway on this node routes by it.
 * Failures use the error table in errors.ts. A `validateOnly` request changes nothing, but fails as the real request would.
 */
export type ClusterCommands = CustomCommands & {
  readonly [N in Exclude<ClientCommandName, keyof CustomCommands>]: (
    body: BodyOf<N>,
    validateOnly?: boolean,
  ) => Outcome<ResultOf<N>>;
};

export function createClusterCommands(ports: AdminCommandsPorts): ClusterCommands {
  const sender = new CommandSender(ports);
  const plain = (Object.keys(clientCommands) as ClientCommandName[]).map((name) => [
    name,
    (body: never, validateOnly?: boolean) => sender.send(name, body, validateOnly),
  ]);
  return { ...Object.fromEntries(plain), ...customCommands(sender, ports) };
}

/** The methods that build their command's body, convert its result, or only read. */
function customCommands(sender: CommandSender, ports: AdminCommandsPorts) {
  const { client, balancing, replica, random, nodeId } = ports;
  const producerIds = new ProducerIdBlock(ports.capacity, (done) =>
    client.call('allocateProducerIds', { nodeId }, ({ result }) => done(result)),
  );
  const stopChecker = new StopChecker(ports);
  const freshText = (size: number) => Buffer.from(random.bytes(size)).toString('base64');
  const fresh = (): FreshValues => ({
    userId: freshText(12),
    tokenKey: freshText(32),
    decoyKey: freshText(32),
    voucherKey: freshText(32),
  });
  const freshId = () => {
    const topicId = topicIdOf(random.bytes(16));
    assert(topicId !== undefined, 'the random source must return the requested number of bytes');
    return topicId;
  };
  return {
    createTopic: (topic: NewTopic, validateOnly: boolean) =>
      sender.changeTopic('createTopic', { ...topic, topicId: freshId() }, validateOnly),
    // The internal topics get their settings from the controller.
    createOffsetsTopic: () => sender.changeTopic('createOffsetsTopic', { topicId: freshId() }),
    createTransactionsTopic: () => sender.changeTopic('createTransactionsTopic', { topicId: freshId() }),
    createAuditTopic: () => sender.changeTopic('createAuditTopic', { topicId: freshId() }),
    /** Creates the topic in which a service keeps its state. */
    createServiceTopic: (name: string) => sender.changeTopic('createServiceTopic', { name, topicId: freshId() }),
    /** If `assignments` is given, it must have one entry per new partition. */
    addPartitions: (name: string, partitions: number, validateOnly: boolean, assignments?: Assignments) =>
      sender.changeTopic('addPartitions', { name, partitions, assignments }, validateOnly),
    alterTopic: async (name: string, change: ConfigChange, validateOnly: boolean): Outcome<undefined> => {
      const changed = await sender.changeTopic('alterTopic', { name, ...change }, validateOnly);
      return changed.ok ? ok(undefined) : changed;
    },
    /** If `topicId` is given, the topic is deleted only if it has that ID. */
    deleteTopic: async (name: string, topicId?: TopicId): Outcome<TopicId> => {
      const deleted = await sender.run('deleteTopic', { name, topicId }, (result) => result.topicId);
      return deleted.ok ? ok(deleted.value.topicId) : deleted;
    },
    /** The group need not exist. */
    alterGroupConfigs: (groupId: string, change: ConfigChange, validateOnly: boolean) =>
      sender.send('alterGroupConfigs', { groupId, ...change }, validateOnly),
    /** Changes dynamic configs. For `allNodes`, the change may include defaults for topic configs. */
    alterNodeConfigs: (nodeId: number, change: NodeConfigChange, validateOnly: boolean) =>
      nodeId === allNodes
        ? sender.send('alterClusterConfigs', change, validateOnly)
        : sender.send('alterNodeConfigs', { ...change, nodeId }, validateOnly),
    /** Asks another node for the settings that it was started with. */
    describeLocalSettings: (otherId: number): Outcome<LocalSettings> =>
      replica.image.nodes.has(otherId)
        ? requestSettings(ports.links, ports.clock, otherId)
        : Promise.resolve(failed({ error: 'invalid-request', message: `node ${otherId} is not registered` })),
    /** Returns a result for each change. */
    alterUsers: (changes: readonly UserChange[]) => sender.send('alterUsers', { changes, fresh: fresh() }),
    /** Stores those of the users that the cluster has never stored before. */
    storeInitialUsers: (users: readonly InitialUser[]) => sender.send('storeInitialUsers', { users, fresh: fresh() }),
    /** Creates the key that signs tokens. Replacing it revokes all tokens. */
    createTokenKey: (replacesExisting: boolean) => sender.send('createTokenKey', { replacesExisting, fresh: fresh() }),
    /** Creates all of the ACLs or none. */
    createAcls: (acls: readonly Acl[]) => sender.send('createAcls', { acls }),
    /** Returns the deleted ACLs of each filter. */
    deleteAcls: (filters: readonly AclFilter[]) => sender.send('deleteAcls', { filters }),
    /** Applies all of the changes or none. */
    alterQuotas: (changes: readonly QuotaChange[], validateOnly: boolean) =>
      sender.send('alterQuotas', { changes }, validateOnly),
    /** Stores a named rule set. If `set` is absent, deletes the one with that name. */
    storeRuleSet: (name: string, set?: RuleSet) => sender.send('storeRuleSet', { name, set }),
    /** Records all of the moves or none. A node that cannot carry one out takes it back, and logs why. */
    moveToShards: (moves: readonly ShardMove[]) => sender.send('moveToShards', { moves }),
    stopRebalance: () => sender.send('stopRebalance', {}),
    /** The shard that the metadata gives each replica of the topic. */
    describeShards: async (topic: string) => describeShards(replica.image, topic),
    /** The moves that would even out the replicas over each node's shards. */
    planShardMoves: async (): Outcome<readonly ShardMove[]> => ok(planShardMoves(replica.image)),
    describeDrives: () => balancing.describeDrives(),
    planDriveMoves: (nodeId: number | undefined) => balancing.planDriveMoves(nodeId),
    describeQuorum: (): Outcome<QuorumDescription> =>
      new Promise((resolve) => client.call('describeQuorum', {}, ({ result }) => resolve(result))),
    /**
     * Brings the calling gateway's copy of the metadata up to date. The updates reach it before the response does, because both
     * use the same channel between the threads.
     */
    syncMetadata: overlapping(ports.clock, () => syncMetadata(ports)) as () => Outcome<undefined>,
    /** Resolves with the future voters once the choice is recorded. */
    chooseVoters: (request: BodyOf<'chooseVoters'>) => sender.run('chooseVoters', request),
    checkStop: (request: StopRequest) => stopChecker.check(request),
    describeUsage: () => balancing.describeUsage(),
    describeReassigningReplicas: () => balancing.describeReassigningReplicas(),
    planRebalance: () => balancing.planRebalance(),
    describeRebalance: () => balancing.describeRebalance(),
    /** Allocates a producer ID that has never been used. */
    allocateProducer: (): Outcome<ProducerIdentity> =>
      new Promise((resolve) => (ports.isServing() ? producerIds.allocate(resolve) : resolve(failed(shuttingDown)))),
  };
}

/** Sends the commands of this node's clients to the controller. Each resolves once the nodes have published its result. */
class CommandSender {
  readonly #ports: AdminCommandsPorts;
  readonly #validations: PacedQueue;
  #runningCount = 0;
  #largeCommandsSize = 0;

  constructor(ports: AdminCommandsPorts) {
    this.#ports = ports;
    this.#validations = new PacedQueue(ports.clock, ports.capacity);
  }

  send<N extends CommandName>(name: N, body: BodyOf<N>, validateOnly = false): Outcome<ResultOf<N>> {
    const outcome = validateOnly
      ? this.#validate(name, body).then((validated) => (validated.ok ? ok(validated.value.result) : validated))
      : this.run(name, body);
    return outcome as Outcome<ResultOf<N>>;
  }

  async changeTopic<N extends TopicRequestName>(
    name: N,
    body: BodyOf<N>,
    validateOnly = false,
  ): Promise<Result<TopicRoute, Failure>> {
    const topicIdOf = (result: unknown) => (result as ResultOf<TopicRequestName>).topicId;
    if (validateOnly) {
      const validated = await this.#validate(name, body);
      return validated.ok ? this.#routeIn(validated.value.image, topicIdOf(validated.value.result)) : validated;
    }
    const changed = await this.run(name, body, topicIdOf);
    return changed.ok ? this.#routeIn(this.#ports.replica.image, topicIdOf(changed.value)) : changed;
  }

  /** Decides a request on this node's own image, without committing it. */
  #validate<N extends CommandName>(name: N, body: BodyOf<N>): Promise<Validated<N>> {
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

  #decideHere<N extends CommandName>(name: N, body: BodyOf<N>): Validated<N> {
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
  run<N extends RequestName>(
    name: N,
    body: BodyOf<N>,
    topicIdOf: (result: ResultOf<N>) => TopicId | undefined = () => undefined,
  ): Promise<Result<ResultOf<N>, Failure>> {
    const { client, publications, links, capacity, isServing } = this.#ports;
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
          if (failure === undefined) awaitOtherNodes(links, index, () => finish(result));
          else finish(failed(failure));
        });
      });
    });
  }
}

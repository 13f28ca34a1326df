import { failed, ok, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import { offsetsTopic } from '@millrace/protocol/internal-topics';
import type { ClusterCommands } from '../../cluster/node/admin-commands.js';
import { type GroupCoordinator, listGroups } from '../../model/groups/group-ports.js';
import type {
  GroupOperation,
  GroupOperations,
  GroupRejection,
  GroupResponse,
  ListedGroup,
  ListRequest,
} from '../../model/groups/group-requests.js';
import { partitionOfGroup } from '../../model/groups/partition-of-group.js';
import type { PartitionRoute } from '../../model/ports.js';
import type { Routing } from '../partitions/routing.js';
import { inRequest } from '../requests/queue.js';
import { SerialTasks } from '../requests/serial-tasks.js';
import { InternalTopic } from './internal-topic.js';

/**
 * The most partitions that one request to a coordinator changes. A coordinator handles a request in one step, and the request
 * must fit in a message between nodes, also with the longest topic name.
 */
export const partitionsPerRequestMax = 1_000;

export interface GroupsOptions {
  readonly routing: Routing;
  readonly commands: Pick<ClusterCommands, 'createOffsetsTopic'>;
  /** Indexed by shard number. */
  readonly coordinators: readonly GroupCoordinator[];
}

const verificationsMax = 64;
const listingsMax = 1024;
const notAvailable: GroupRejection = { error: 'coordinator-not-available' };
const notCoordinator: GroupRejection = { error: 'not-coordinator' };

/**
 * Routes group requests to this node's coordinators. A group is coordinated by the shard that leads its partition of the
 * offsets topic. That topic is created on the first group request.
 */
export class Groups implements GroupCoordinator {
  /**
   * Verifies one producer's commits for a group in turn. A slow verification would otherwise let its offset replace a later one.
   */
  readonly verifications = new SerialTasks(verificationsMax);
  /** One listing runs at a time, because each holds the groups of all shards until the slowest has responded. */
  readonly #listings = new SerialTasks(listingsMax);
  readonly #routing: Routing;
  readonly #topic: InternalTopic;
  readonly #coordinators: readonly GroupCoordinator[];

  constructor({ routing, commands, coordinators }: GroupsOptions) {
    this.#routing = routing;
    this.#topic = new InternalTopic(routing, offsetsTopic, () => commands.createOffsetsTopic());
    this.#coordinators = coordinators;
  }

  /** Ensures that the offsets topic exists. `done` may be called synchronously. */
  prepare(done: (failure: Failure | undefined) => void): void {
    this.#topic.prepare(done);
  }

  send<V extends GroupOperation>(
    operation: V,
    request: GroupOperations[V]['request'],
    done: (response: GroupResponse<V>) => void,
  ): void {
    const respond = inRequest(done);
    this.prepare(() => {
      const coordinator = this.#coordinatorOf(this.routeOf(request.groupId));
      if (coordinator.ok) coordinator.value.send(operation, request, respond);
      else queueMicrotask(() => respond(coordinator));
    });
  }

  #coordinatorOf(route: PartitionRoute | undefined): Result<GroupCoordinator, GroupRejection> {
    const isElsewhere = route !== undefined && route.leader !== this.#routing.view.nodeId;
    const coordinator = route === undefined || route.handle < 0 ? undefined : this.#coordinators[route.shard];
    return coordinator === undefined ? failed(isElsewhere ? notCoordinator : notAvailable) : ok(coordinator);
  }

  /** Returns the group's partition of the offsets topic, or `undefined` if that topic does not exist. */
  routeOf(groupId: string): PartitionRoute | undefined {
    const partitions = this.#topic.route?.partitions ?? [];
    return partitions.length === 0 ? undefined : partitions[partitionOfGroup(groupId, partitions.length)];
  }

  /** Lists only the groups that this node coordinates. Kafka's admin clients ask every broker. */
  list(request: ListRequest, done: (response: Result<readonly ListedGroup[], GroupRejection>) => void): void {
    if (request.partition === undefined) {
      const respond = inRequest(done);
      const isQueued = this.#listings.add('', (next) =>
        listGroups(this.#topic.route === undefined ? [] : this.#coordinators, request, (listed) => {
          next();
          respond(listed);
        }),
      );
      if (!isQueued) queueMicrotask(() => respond(failed(notAvailable)));
      return;
    }
    const coordinator = this.#coordinatorOf(this.#topic.route?.partitions[request.partition]);
    if (coordinator.ok) coordinator.value.list(request, done);
    else queueMicrotask(() => done(coordinator));
  }
}

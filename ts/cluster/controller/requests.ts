// The requests that a node sends to the controller. The commands among them are declared in ../commands.

import type { QuorumDescription } from '../../model/cluster.js';
import { array, count, matches, object, refine, type TypeOf, text } from '../../rpc/schema.js';
import { aclCommands } from '../commands/acls.js';
import { producerIdCommands } from '../commands/allocate-producer-ids.js';
import { groupConfigCommands } from '../commands/alter-group-configs.js';
import { isrCommands } from '../commands/alter-isr.js';
import { nodeConfigCommands } from '../commands/alter-node-configs.js';
import { alterTopicCommands } from '../commands/alter-topic.js';
import { type Command, uint32 } from '../commands/command.js';
import { createTopicCommands } from '../commands/create-topic.js';
import type { Decision } from '../commands/decision.js';
import { departureCommands } from '../commands/departures.js';
import { driveCommands, nodeDriveCommands } from '../commands/drives.js';
import { electionCommands } from '../commands/elect-leaders.js';
import type { ReportsOf } from '../commands/elect-longest-logs.js';
import { shardMoveCommands } from '../commands/move-to-shards.js';
import { nodeStateCommands } from '../commands/node-state.js';
import { quotaCommands } from '../commands/quotas.js';
import { reassignmentCommands } from '../commands/reassign-partitions.js';
import { rebalanceCommands } from '../commands/rebalance.js';
import { registrationCommands } from '../commands/register-node.js';
import { repairCommands } from '../commands/repair-replica.js';
import { replicationFactorCommands } from '../commands/replication-factor.js';
import { ruleSetCommands } from '../commands/rule-sets.js';
import { userCommands } from '../commands/users.js';
import type { Image } from '../metadata/image.js';
import { voterRequest } from '../quorum/voter-choice.js';
import type { ControllerSettings } from './settings.js';

/** The commands that gateways send for their clients. Each becomes a method of `ClusterCommands`. */
export const clientCommands = {
  ...aclCommands,
  ...groupConfigCommands,
  ...nodeConfigCommands,
  ...alterTopicCommands,
  ...createTopicCommands,
  ...departureCommands,
  ...driveCommands,
  ...electionCommands,
  ...shardMoveCommands,
  ...quotaCommands,
  ...ruleSetCommands,
  ...reassignmentCommands,
  ...rebalanceCommands,
  ...replicationFactorCommands,
  ...userCommands,
};

/** All commands, including those that a node sends about itself. */
const commands = {
  ...clientCommands,
  ...producerIdCommands,
  ...isrCommands,
  ...nodeDriveCommands,
  ...nodeStateCommands,
  ...registrationCommands,
  ...repairCommands,
};

/**
 * A node that asks for a member ID. Its first request names `noMember` and gets an offer, and its second names the offered
 * ID. That ID can be issued only once, so a delayed request cannot evict a member that was admitted in the meantime.
 */
const joiner = object({ nodeId: refine(uint32, (nodeId) => nodeId !== 0), runId: text, memberId: count });
export type Joiner = TypeOf<typeof joiner>;

export const offer = object({ offeredMemberId: count });
export type Offer = TypeOf<typeof offer>;

export const admission = object({
  clusterId: text,
  memberId: count,
  /** Where the new member finds the others, until it has the metadata. */
  peers: array(object({ nodeId: count, address: text })),
});
export type Admission = TypeOf<typeof admission>;

export const requests = {
  ...commands,
  admit: { body: joiner, isRepeatable: false },
  chooseVoters: { body: voterRequest, isRepeatable: true },
  describeQuorum: { body: object({}), isRepeatable: true },
  /** Asks only for the index and the epoch that every response has. */
  readIndex: { body: object({}), isRepeatable: true },
};

type Results = {
  readonly [N in CommandName]: ReturnType<(typeof commands)[N]['decide']> extends Decision<infer Response> ? Response : never;
} & {
  readonly admit: Admission | Offer;
  readonly chooseVoters: readonly number[];
  readonly describeQuorum: QuorumDescription;
  readonly readIndex: undefined;
};

export type RequestName = keyof typeof requests;
export type CommandName = keyof typeof commands;
export type BodyOf<N extends RequestName> = TypeOf<(typeof requests)[N]['body']>;
export type ResultOf<N extends RequestName> = Results[N];
export type ControllerRequest = { [N in RequestName]: { readonly name: N; readonly body: BodyOf<N> } }[RequestName];

/** Returns `undefined` if the name is unknown or the body is malformed. */
export function controllerRequestOf(name: string, body: unknown): ControllerRequest | undefined {
  const isValid = Object.hasOwn(requests, name) && matches<unknown>(requests[name as RequestName].body, body);
  return isValid ? ({ name, body } as ControllerRequest) : undefined;
}

export function isRepeatable(name: RequestName): boolean {
  return requests[name].isRepeatable;
}

export function decide<N extends CommandName>(
  image: Image,
  { name, body }: { readonly name: N; readonly body: BodyOf<N> },
  settings: ControllerSettings,
  reportsOf: ReportsOf = () => [],
): Decision<ResultOf<N>> {
  return (commands[name] as unknown as Command<BodyOf<N>, ResultOf<N>>).decide(image, body, settings, reportsOf);
}

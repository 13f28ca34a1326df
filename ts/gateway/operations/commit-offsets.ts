import type { Result } from '@millrace/common/result';
import type { Stepwise } from '@millrace/common/stepwise';
import type { ErrorName, Failure } from '@millrace/protocol/errors';
import { offsetsTopic } from '@millrace/protocol/internal-topics';
import { offsetMax } from '@millrace/protocol/offset';
import type { CommitRequest, PartitionCommit } from '../../model/groups/group-requests.js';
import { producerIdentityProblem } from '../../model/transactions.js';
import type { Routing } from '../partitions/routing.js';
import { mapBounded } from '../requests/map-bounded.js';
import { type Groups, partitionsPerRequestMax } from './groups.js';
import type { NamedTopic } from './missing-topics.js';
import { outcomesIn, type PartitionError, PartitionRequests } from './partition-requests.js';
import type { Transactions } from './transactions.js';
import type { Claim } from './verifier.js';

export interface CommitOffsets extends Omit<CommitRequest, 'topics' | 'producer'> {
  readonly topics: readonly (NamedTopic & { readonly partitions: readonly PartitionCommit[] })[];
  /** If set, the offsets take effect when this transaction commits. */
  readonly transaction?: Claim | undefined;
}

export interface CommitPorts {
  readonly routing: Routing;
  readonly groups: Groups;
  readonly transactions: Pick<Transactions, 'verify'>;
}

/**
 * Commits the offsets of a group that this node coordinates. Each partition succeeds or fails independently. Offsets for
 * partitions that do not exist are rejected, because a topic created later under that name would otherwise be consumed from
 * the middle. `done` receives the outcomes in request order.
 */
export function* commitOffsets(
  ports: CommitPorts,
  { topics, transaction, ...member }: CommitOffsets,
  done: (outcomes: readonly (readonly PartitionError[])[]) => void,
): Stepwise {
  const requests = yield* PartitionRequests.check(ports.routing, topics, rejectOutOfRange);
  if (requests.accepted.length === 0) {
    done(requests.outcomes([]));
    return;
  }
  const slices = slicesOf(requests.accepted);
  const producer = transaction && { producerId: transaction.producerId, producerEpoch: transaction.producerEpoch };
  const commit = (topics: Slice, onOutcomes: (outcomes: readonly PartitionError[]) => void) =>
    ports.groups.send('commit', { ...member, topics, producer }, (response) =>
      onOutcomes(
        response.ok ? outcomesIn(response.value) : topics.flatMap(({ partitions }) => partitions.map(() => response.error.error)),
      ),
    );
  // All slices are sent at once, so that a later commit cannot overtake one. The coordinator spreads them over several turns.
  const send = () => mapBounded(slices, commit, (outcomes) => done(requests.outcomes(outcomes.flat())), slices.length);
  if (transaction === undefined) send();
  else verify(ports, member.groupId, transaction, (error) => (error === undefined ? send() : done(requests.rejected(error))));
}

type Slice = CommitRequest['topics'][number][];

/** Divides the offsets into requests to the coordinator, in order. */
function slicesOf(accepted: PartitionRequests<PartitionCommit>['accepted']): readonly Slice[] {
  const slices: Slice[] = [];
  let freeCount = 0;
  for (const { topic, partitions: all } of accepted) {
    for (let at = 0; at < all.length;) {
      if (freeCount === 0) {
        slices.push([]);
        freeCount = partitionsPerRequestMax;
      }
      const partitions = all.slice(at, at + freeCount);
      slices.at(-1)?.push({ topic: topic.name, topicId: topic.topicId, partitions });
      at += partitions.length;
      freeCount -= partitions.length;
    }
  }
  return slices;
}

function rejectOutOfRange({ offset, leaderEpoch = 0 }: PartitionCommit): PartitionError {
  // Protobuf can carry a leader epoch that the stored 32 signed bits cannot.
  if (leaderEpoch !== (leaderEpoch | 0)) return 'invalid-request';
  // The decoder clamps larger values to `offsetMax`. That is not the offset the client sent, and no log contains it.
  return offset >= offsetMax ? 'offset-out-of-range' : undefined;
}

/** Has the group's partition of the offsets topic verified like any other that the transaction writes to. */
function verify(
  { routing, groups, transactions }: CommitPorts,
  groupId: string,
  claim: Claim,
  done: (error: PartitionError) => void,
): void {
  if (groupId === '' || producerIdentityProblem(claim) !== undefined) {
    done(groupId === '' ? 'invalid-group-id' : 'invalid-producer-id-mapping');
    return;
  }
  groups.prepare(() => {
    const route = groups.routeOf(groupId);
    if (route === undefined) return done('coordinator-not-available');
    if (route.leader !== routing.view.nodeId) return done('not-coordinator');
    const isQueued = groups.verifications.add(`${claim.producerId} ${groupId}`, (next) =>
      transactions.verify({ ...claim, topic: offsetsTopic, partition: route.partition }, (verified) => {
        done(errorOf(verified));
        next();
      }),
    );
    if (!isQueued) done('coordinator-not-available');
  });
}

const finalErrors: ReadonlySet<ErrorName> = new Set<ErrorName>([
  'producer-fenced',
  'no-transaction',
  'transaction-abortable',
  'invalid-producer-id-mapping',
  'invalid-request',
]);

/** Every other failure ends by itself, and becomes an error that all clients retry. */
function errorOf(verified: Result<undefined, Failure>): PartitionError {
  if (verified.ok) return undefined;
  const { error } = verified.error;
  if (finalErrors.has(error)) return error;
  return error === 'not-leader' ? 'not-coordinator' : 'coordinator-not-available';
}

import { failed, type Result } from '@millrace/common/result';
import type { ErrorName, Failure } from '@millrace/protocol/errors';
import { transactionsTopic } from '@millrace/protocol/internal-topics';
import type { ClusterCommands } from '../../cluster/node/admin-commands.js';
import { partitionOfGroup } from '../../model/groups/partition-of-group.js';
import type { PartitionRoute } from '../../model/ports.js';
import {
  partitionOfCall,
  producerIdentityProblem,
  type TransactionCall,
  type TransactionCoordinator,
  transactionalIdProblem,
} from '../../model/transactions.js';
import { leaderWaitMs } from '../partitions/leader-waits.js';
import { type Leaders, remoteShard } from '../partitions/leaders.js';
import { callRemote } from '../partitions/remote-calls.js';
import { InternalTopic } from './internal-topic.js';

export interface TransactionRoutingOptions {
  readonly leaders: Leaders;
  readonly commands: Pick<ClusterCommands, 'createTransactionsTopic'>;
  /** Indexed by shard number. */
  readonly coordinators: readonly TransactionCoordinator[];
}

type Done = (response: Result<unknown, Failure>) => void;

const retryDelayMs = { min: 5, max: 200 };

/** Failures that end by themselves, once the coordinator has moved, loaded or caught up. */
const transientErrors: ReadonlySet<ErrorName> = new Set<ErrorName>([
  'coordinator-not-available',
  'coordinator-load-in-progress',
  'not-coordinator',
  'not-leader',
  'leader-not-available',
  'overloaded',
  // The coordinator's copy of the metadata does not have a new partition yet.
  'unknown-partition',
]);

/**
 * The rejection of a repeated commit says nothing about the first attempt, which may have succeeded before the producer was
 * fenced.
 */
const commitInDoubt: Failure = { error: 'timed-out', message: 'an earlier attempt to commit may or may not have succeeded' };

const isCommit = (call: TransactionCall) => call.operation === 'end' && call.request.isCommit;

/** Routes calls to transaction coordinators. An ID is coordinated by the shard that leads its partition of the topic. */
export class TransactionRouting {
  readonly topic: InternalTopic;
  readonly #leaders: Leaders;
  readonly #coordinators: readonly TransactionCoordinator[];

  constructor({ leaders, commands, coordinators }: TransactionRoutingOptions) {
    this.topic = new InternalTopic(leaders.routing, transactionsTopic, () => commands.createTransactionsTopic());
    this.#leaders = leaders;
    this.#coordinators = coordinators;
  }

  /** Returns the ID's partition, or `undefined` if the topic does not exist. */
  routeOf(transactionalId: string): PartitionRoute | undefined {
    const partitions = this.topic.route?.partitions;
    return partitions?.[partitionOfGroup(transactionalId, partitions.length)];
  }

  /** Calls a coordinator of this node. `done` may be called synchronously. */
  send(call: TransactionCall, done: Done): void {
    this.#withRoute(call, done, (route) => this.#sendHere(route, call, done));
  }

  /** Calls the coordinator on whichever node it runs, and follows it for a few seconds. `done` may be called synchronously. */
  forward(call: TransactionCall, done: Done): void {
    const { clock } = this.#leaders;
    const endMs = clock.monotonicMs() + leaderWaitMs;
    const attempt = (delayMs: number, isRetry: boolean) =>
      this.#sendAnywhere(call, (response) => {
        if (response.ok) return done(response);
        if (!isWorthRetrying(call, response.error)) return done(isRetry && isCommit(call) ? failed(commitInDoubt) : response);
        if (clock.monotonicMs() + delayMs > endMs || this.#leaders.isDraining) return done(failed(afterRetries(response.error)));
        clock.after(delayMs, () => attempt(Math.min(2 * delayMs, retryDelayMs.max), true));
      });
    attempt(retryDelayMs.min, false);
  }

  #sendAnywhere(call: TransactionCall, done: Done): void {
    this.#withRoute(call, done, (route) => {
      const found = this.#leaders.find(transactionsTopic, route.partition);
      if (!found.ok) done(failed(notAvailable(found.error)));
      else if (found.value.route.shard !== remoteShard) this.#sendHere(route, call, done);
      else callRemote(found.value, { method: 'coordinate', call }, done);
    });
  }

  #sendHere({ leader, handle, shard }: PartitionRoute, call: TransactionCall, done: Done): void {
    const coordinator = handle < 0 ? undefined : this.#coordinators[shard];
    const isElsewhere = leader !== this.#leaders.routing.view.nodeId;
    if (coordinator !== undefined) coordinator.send(call, done);
    else done(failed({ error: isElsewhere ? 'not-coordinator' : 'coordinator-not-available' }));
  }

  #withRoute(call: TransactionCall, done: Done, use: (route: PartitionRoute) => void): void {
    const problem = problemOf(call);
    if (problem !== undefined) {
      done(failed(problem));
      return;
    }
    this.topic.prepare((failure) => {
      const partitions = this.topic.route?.partitions;
      const route = partitions?.[partitionOfCall(call, partitions.length)];
      if (route !== undefined) use(route);
      else done(failed(notAvailable(failure ?? { error: 'unknown-topic' })));
    });
  }
}

/**
 * Validates the values that the coordinator stores: the transactional ID, and the producer ID and epoch of `init`. Those of
 * other calls need no validation, because the coordinator only compares them with its own.
 */
function problemOf(call: TransactionCall): Failure | undefined {
  if (call.operation === 'list') return undefined;
  const current = call.operation === 'init' ? call.request.current : undefined;
  return transactionalIdProblem(call.request.transactionalId) ?? (current && producerIdentityProblem(current));
}

/**
 * `concurrent-transactions` means that a transaction is ending, and is normally retried. It is not for `verify`, which asks
 * whether a write belongs to the open transaction. A retry could let that write slip into the producer's next transaction.
 */
function isWorthRetrying({ operation }: TransactionCall, { error }: Failure): boolean {
  return transientErrors.has(error) || (error === 'concurrent-transactions' && operation !== 'verify');
}

function afterRetries(failure: Failure): Failure {
  return failure.error === 'concurrent-transactions' ? failure : notAvailable(failure);
}

function notAvailable(cause: Failure): Failure {
  if (cause.error === 'coordinator-not-available') return cause;
  const message = `the transaction coordinator is not available: ${cause.message ?? cause.error}`;
  return { error: 'coordinator-not-available', message };
}

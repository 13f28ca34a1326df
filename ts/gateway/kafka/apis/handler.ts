import { errorRow, type Failure } from '@millrace/protocol/errors';
import type { Api } from '@millrace/protocol/kafka/api';
import { kafkaErrors } from '@millrace/protocol/kafka/error-codes';
import type { Decoded, Encodable, Fields } from '@millrace/protocol/kafka/field';
import type { Isolation } from '@millrace/protocol/offset';
import type { Access } from '../../authorization/access.js';
import type { VisibleAssignment } from '../../authorization/visible-assignment.js';
import type { Operations } from '../../operations/operations.js';
import type { ProducerSequenceGuard } from '../../partitions/sequence-guard.js';
import type { ConnectionGrants } from '../../sockets/fast-path-grants.js';
import type { Identity } from '../authentication.js';
import type { Listener } from '../brokers.js';
import type { FailoverWaits } from '../failover-waits.js';
import type { FetchSession } from '../fetch-session.js';
import type { Task } from '../pipeline.js';
import type { ShareSessions } from '../share-sessions.js';
import type { KafkaThrottle } from '../throttle.js';

/** What a handler needs to serve a request: the client's identity, its connection's state and the broker's operations. */
export interface RequestContext {
  readonly operations: Operations;
  readonly listener: Listener;
  readonly clientId: string | null;
  /** The client's identity. It is authenticated for every API except ApiVersions and the SASL APIs. */
  readonly identity: Identity;
  /** Authorizes this request. access-rules.ts says what has been checked before the handler starts. */
  readonly access: Access;
  /**
   * The topics on which native code may serve this connection's Produce and Fetch requests without asking for authorization.
   */
  readonly grants: ConnectionGrants;
  /** This connection's quotas. If absent, it has none. Handlers that return records must charge them. */
  readonly throttle?: KafkaThrottle | undefined;
  /** The assignment of this connection's consumer group member. */
  readonly assignment: VisibleAssignment;
  /**
   * Defers a task until all earlier responses on this connection have been sent. Use it for responses that hold much memory
   * until they are sent.
   */
  readonly runInOrder: (task: Task) => void;
  /** The fetch session cache, shared by all connections on this thread. */
  readonly fetchSession: FetchSession;
  /** This connection's share sessions. */
  readonly shareSessions: ShareSessions;
  /** Holds responses during a failover. Shared by all connections on this thread. */
  readonly failoverWaits: Pick<FailoverWaits, 'whenSettled'>;
  /** This connection's guard against producer sequence gaps. */
  readonly sequenceGuard: ProducerSequenceGuard;
  /** The client's address. */
  readonly clientHost: string;
  /** Closes the connection and logs the reason. Call it instead of responding, or after the response has been sent. */
  close(reason: string): void;
}

/**
 * Sends the response. Pass `undefined` if there is none, as for a produce with acks=0. `sent` is called once the response's
 * memory is no longer in use.
 */
type Respond<Response extends Fields> = (reply: Encodable<Response> | undefined, sent?: () => void) => void;

/**
 * Starts handling a request. Requests start in arrival order, and their responses are sent in the same order. `respond` must be
 * called exactly once, possibly before this returns. The request's byte fields and records are valid only during the call. An
 * asynchronous handler must return its promise, so that a rejection is caught and closes the connection.
 *
 * A handler that loops over a request's lists is a generator (packages/common/src/stepwise.ts). The bytes then stay valid, and
 * the connection's next request waits, until the generator has returned.
 */
type Handle<Request extends Fields, Response extends Fields> = (
  context: RequestContext,
  request: Decoded<Request>,
  respond: Respond<Response>,
  version: number,
) => unknown;

/** The handler for one Kafka API. */
export interface ApiHandler {
  readonly api: Api;
  readonly handle: Handle<Fields, Fields>;
}

export function apiHandler<Request extends Fields, Response extends Fields>(
  api: Api<number, Request, Response>,
  handle: Handle<Request, Response>,
): ApiHandler {
  // The cast is safe because `dispatch` decodes requests with this handler's own schema.
  return { api, handle: handle as unknown as ApiHandler['handle'] } as ApiHandler;
}

/** Returns the Kafka error code for a Millrace error. */
export function codeOf({ error }: Failure): number {
  return errorRow(error).kafka;
}

/**
 * Returns the error code for a consumer. Consumers handle only a few codes; on others they fail or reset their position.
 * Transient failures are therefore reported as NOT_LEADER_OR_FOLLOWER.
 */
export function consumerCodeOf(failure: Failure): number {
  return transientReadErrors.has(failure.error) ? kafkaErrors.NOT_LEADER_OR_FOLLOWER.code : codeOf(failure);
}

const transientReadErrors: ReadonlySet<Failure['error']> = new Set([
  'overloaded',
  'shutting-down',
  'leader-not-available',
  'offset-not-available',
  'remote-read-pending',
]);

/** Returns the human-readable message, for responses that have a field for it. */
export function messageOf({ error, message }: Failure): string {
  const text = message ?? errorRow(error).text;
  return text.length <= textMax ? text : `${text.slice(0, textMax)}…`;
}

/**
 * Maximum length of an error message. A message may echo client input, and strings in older protocol versions are limited
 * to 32 KiB.
 */
const textMax = 1000;

/** Kafka defines 0 and 1. Any other level gets the one that reveals less. */
export function isolationOf(level: number): Isolation {
  return level === 0 ? 'read_uncommitted' : 'read_committed';
}

/** The error code and message fields of a response. */
export interface Outcome {
  readonly errorCode: number;
  readonly errorMessage: string | null;
}

export const succeeded: Outcome = { errorCode: 0, errorMessage: null };

export function rejected(name: keyof typeof kafkaErrors, errorMessage: string): Outcome {
  return { errorCode: kafkaErrors[name].code, errorMessage };
}

/** Converts the failure of a controller command. For these commands, `not-leader` means NOT_CONTROLLER. */
export function outcomeOf(failure: Failure): Outcome {
  const errorCode = failure.error === 'not-leader' ? kafkaErrors.NOT_CONTROLLER.code : codeOf(failure);
  return { errorCode, errorMessage: messageOf(failure) };
}

import { errorRow, type Failure } from '@millrace/protocol/errors';
import { retries } from '@millrace/protocol/proto/enums';
import type {
  ClientMessage,
  FetchResponse,
  ServerMessage,
  Error as WireError,
} from '@millrace/protocol/proto/generated/messages';
import type { Draft } from '@millrace/protocol/proto/messages';
import type { ClientTransport } from '../../../model/config/listeners.js';
import type { Batches } from '../../../model/ports.js';
import type { Access } from '../../authorization/access.js';
import type { AdminContext } from '../../http/admin/handler.js';
import type { ConnectionMembers } from '../../members/members.js';
import type { Operations } from '../../operations/operations.js';
import type { ConnectionQueues } from '../../queues/connection-queues.js';
import { abbreviate } from '../../requests/client-name.js';
import type { ConnectionGrants } from '../../sockets/fast-path-grants.js';
import type { ConnectionSubscriptions } from '../../subscriptions/subscriptions.js';
import type { Tables } from '../../tables/tables.js';
import type { ConnectionIdentity } from '../identity.js';
import type { BodyName } from '../session.js';

const retryAfterMs = 200;

export const tooMuchUnread: Failure = {
  error: 'overloaded',
  message: 'too much unread data is buffered; read earlier responses and retry',
};

export const invalidRequest = (message: string): Failure => ({ error: 'invalid-request', message });
export const limitExceeded = (message: string): Failure => ({ error: 'limit-exceeded', message });

export function wireError({ error, message, retry: retryOverride, recordIndex }: Failure): Draft<WireError> {
  const { code, retry: defaultRetry, text } = errorRow(error);
  const retry = retryOverride ?? defaultRetry;
  const wait = retry === 'later' ? { retryAfterMs } : {};
  return {
    code,
    text: abbreviate(message ?? text),
    retry: retries[retry],
    ...wait,
    ...(recordIndex !== undefined && { recordIndex }),
  };
}

/** The connection as seen by a request handler. Each request must get exactly one response. */
export interface MessageContext {
  readonly operations: Operations;
  readonly subscriptions: ConnectionSubscriptions;
  readonly tables: Tables;
  readonly members: ConnectionMembers;
  readonly queues: ConnectionQueues;
  /** The client's name from Hello. */
  readonly client: string | undefined;
  /** Tells a client with a limited token to ping and reconnect more slowly, or 0. See `Limits` in the protocol. */
  readonly paceMs: number;
  readonly transport: ClientTransport;
  readonly identity: ConnectionIdentity;
  readonly grants: ConnectionGrants;
  /** What the handler of this admin operation needs. */
  routeContextFor(operation: string): Omit<AdminContext, 'chargeScanned'>;
  /** Counts a response, or the bytes of the log that were scanned for it, against the client's read quota. */
  chargeSent(size: number, scannedSize: number): void;
  /** Whether there is memory for a response of this size. */
  canSend(size: number): boolean;
  /** Queues a response. It is sent in a microtask, together with the connection's other responses. */
  respond(requestId: number, reply: Draft<ServerMessage>): void;
  /** Sends a response immediately, so that it precedes anything sent later. */
  respondImmediately(requestId: number, reply: Draft<ServerMessage>): void;
  fail(requestId: number, failure: Failure): void;
  /** Sends a fetch response followed by its batches, which are copied before this returns. */
  respondWithBatches(requestId: number, reply: Draft<FetchResponse>, batches: Batches | undefined): void;
}

/** The body type of the client message with this name. */
export type BodyOf<Name extends BodyName> =
  Extract<ClientMessage, { readonly body: Name }> extends infer Message
    ? Name extends keyof Message
      ? Message[Name]
      : never
    : never;

/**
 * Handles one type of message: calls the operation with the decoded body and responds, possibly before returning. The message's
 * rule in access-rules.ts has already been applied. An asynchronous handler must return its promise, so that a rejection is
 * caught and closes the connection. A handler may also be a generator, as a Kafka handler may.
 */
export type MessageHandler<Name extends BodyName> = (
  context: MessageContext,
  requestId: number,
  body: BodyOf<Name>,
  access: Access,
) => unknown;

// The TypeScript side of the fast path, on which Rust serves produce and fetch requests without running any JavaScript. The
// decisions stay in TypeScript, which hands them over in advance.
//
// A policy has the settings of one topic. A grant is one connection's permission to read or write a topic, until the ACLs change.
// An allowance is a number of bytes that has been charged to a quota, and that one connection may then move. When the fast path
// rejects a request, TypeScript takes the rejection and writes the error response.

import { assert } from '@millrace/common/assert';
import { failed, ok, type Result } from '@millrace/common/result';
import { orThrow } from './failure.js';
import type {
  BindingFastPath,
  BindingMessageRejection,
  BindingRejection,
  BindingWakeup,
  SessionFetch,
  TopicPolicy,
  VisitorRules,
} from './generated/addon.js';

export type {
  BindingRejection as FastPathRejection,
  FastPathCounters,
  ForwardedEvent,
  ForwarderEvent,
  Outcome,
  ProducePolicy,
  SessionFetch,
  TopicPolicy,
} from './generated/addon.js';

/** The calls that forward batches between nodes. native/src/binding/forwarding.rs describes them. */
export type NativeForwarding = Pick<
  BindingFastPath,
  | 'openForwarding'
  | 'forward'
  | 'removeRemoteRoutes'
  | 'abandonForwarded'
  | 'takeForwarderEvents'
  | 'takeForwardedEvents'
  | 'respondToForwarded'
  | 'isLinkOpen'
  | 'hasForwardedWrites'
>;

/** A connection's messages in flight on the fast path, which JavaScript has not seen. */
export interface MessagesInFlight {
  readonly count: number;
  readonly size: number;
  /** Whether one of them has the queried request id. */
  readonly hasId: boolean;
}

/** Kafka and WebSocket connections are numbered independently. */
export interface FastPathConnection {
  readonly protocol: 'kafka' | 'websocket';
  readonly number: number;
}

/**
 * Controls the native fast path (native/src/fast_path), which serves requests between one thread's sockets and the stores of
 * all threads without JavaScript. It follows the per-topic policies installed here.
 *
 * Runs on the thread of its sockets and store, and stops when either is closed.
 */
export class FastPath {
  /** Calls that need no conversion of their arguments or results are made on it directly. */
  readonly binding: BindingFastPath;

  constructor(native: BindingFastPath) {
    this.binding = native;
  }

  /** Installs the topics' policies, replacing earlier ones. */
  setPolicies(policies: readonly TopicPolicy[]): void {
    const problem = this.binding.setPolicies(policies);
    assert(problem === null, problem ?? '');
  }

  grant({ protocol, number }: FastPathConnection, access: 'read' | 'write', topicIds: readonly string[]): void {
    this.binding.grant(protocol === 'websocket', number, access === 'write', topicIds);
  }

  /**
   * Lets a visitor, a client with a limited token, write to the topic within the rules. Its batches may have no producer ID, this
   * one, or one from an earlier call.
   */
  grantVisitor(
    { protocol, number }: FastPathConnection,
    topicId: string,
    rules: VisitorRules,
    producerId: number | undefined,
    recordsCount: number,
  ): void {
    this.binding.grantVisitor(protocol === 'websocket', number, topicId, rules, producerId, recordsCount);
  }

  /** The next tick of the Kafka sockets ends the connection's fetches, without records. */
  revokeGrants({ protocol, number }: FastPathConnection): void {
    this.binding.revokeGrants(protocol === 'websocket', number);
  }

  /** Returns the bytes that were left of the previous allowance. A size of 0 removes the allowance. */
  replaceAllowance({ protocol, number }: FastPathConnection, access: 'read' | 'write', size: number): number {
    return this.binding.replaceAllowance(protocol === 'websocket', number, access === 'write', size);
  }

  takeRejection(): BindingRejection | undefined {
    return this.binding.takeRejection() ?? undefined;
  }

  /** Supplies the complete response frame for a rejected request. */
  respondToRejected({ connection, request }: BindingRejection, response: Uint8Array): void {
    this.binding.respondToRejected(connection, request, response);
  }

  /** Returns the next rejected WebSocket message. The caller must respond to it. */
  takeMessageRejection(): BindingMessageRejection | undefined {
    return this.binding.takeMessageRejection() ?? undefined;
  }

  /** Returns undefined if the connection has no messages in flight on the fast path. */
  messagesInFlight(connection: number, requestId: number): MessagesInFlight | undefined {
    const words = this.binding.messagesInFlight(connection, requestId);
    if (words === null) return undefined;
    const [count = 0, size = 0, hasId = 0] = words;
    return { count, size, hasId: hasId === 1 };
  }

  /**
   * If connections are waiting for receive memory, returns the one that holds the most among those whose socket has been
   * blocked for `stalledMs`.
   */
  stalled(stalledMs: number): number | undefined {
    return this.binding.stalled(stalledMs) ?? undefined;
  }

  /**
   * Passes the frame of a Fetch request through the connection's incremental fetch session (KIP-227), which Rust keeps. Fails
   * with a Kafka error code.
   */
  acceptFetch(connection: number, frame: Uint8Array): Result<SessionFetch, number> {
    const accepted = this.binding.acceptFetch(connection, frame);
    return typeof accepted === 'number' ? failed(accepted) : ok(accepted);
  }

  /** Returns the indexes of the partitions to leave out of the response. See `BindingFastPath.recordFetchResponse`. */
  recordFetchResponse(connection: number, { sessionId, revision }: SessionFetch, reports: Float64Array): readonly number[] {
    return this.binding.recordFetchResponse(connection, sessionId, revision, reports);
  }

  /** Calls back when an expired deadline or a message from another thread needs JavaScript. */
  watch(callback: () => void): readonly BindingWakeup[] {
    return [orThrow(this.binding.watch(callback)), orThrow(this.binding.watchMailbox(callback))];
  }
}

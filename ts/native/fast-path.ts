import { assert } from '@millrace/common/assert';
import { failed, ok, type Result } from '@millrace/common/result';
import type {
  BindingCursors,
  BindingFastPath,
  BindingMessageRejection,
  BindingRejection,
  BindingWakeup,
  CursorSettings,
  FastPathCounters,
  SessionFetch,
  TopicPolicy,
  VisitorRules,
} from './generated/addon.js';
import { wakeupOrThrow } from './wakeup.js';

export type {
  BindingRejection as FastPathRejection,
  FastPathCounters,
  ForwardedEvent,
  ForwarderEvent,
  MessageLimits,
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
  readonly #native: BindingFastPath;

  constructor(native: BindingFastPath) {
    this.#native = native;
  }

  get forwarding(): NativeForwarding {
    return this.#native;
  }

  /** Gives `Net.joinFastPath` access to the native object. */
  withNative(use: (native: BindingFastPath) => void): void {
    use(this.#native);
  }

  /** Installs the topics' policies, replacing earlier ones. */
  setPolicies(policies: readonly TopicPolicy[]): void {
    const problem = this.#native.setPolicies(policies);
    assert(problem === null, problem ?? '');
  }

  removePolicy(topicId: string): void {
    this.#native.removePolicy(topicId);
  }

  /** Sets whether the fast path may append. False while a disk is full or has failed. */
  setAcceptsWrites(acceptsWrites: boolean): void {
    this.#native.setAcceptsWrites(acceptsWrites);
  }

  /** Sets the fields of the pongs that the fast path sends. Only visitors get `paceMs`. */
  setNodeStatus(isIsolated: boolean, hasUnreachableLeader: boolean, paceMs: number): void {
    this.#native.setNodeStatus(isIsolated, hasUnreachableLeader, paceMs);
  }

  /** Keeps this listener's connections off the fast path until they are admitted. Call before the listener's first tick. */
  requireAuthentication(listener: number): void {
    this.#native.requireAuthentication(listener);
  }

  /**
   * Sets whether appends to this shard must take the slow path, because an oversize batch is on its way there outside the
   * ring.
   */
  setShardPaused(shard: number, isPaused: boolean): void {
    this.#native.setShardPaused(shard, isPaused);
  }

  /** From now on, every request of either protocol needs grants. Call before the first connection is accepted. */
  requireGrants(): void {
    this.#native.requireGrants();
  }

  grant({ protocol, number }: FastPathConnection, access: 'read' | 'write', topicIds: readonly string[]): void {
    this.#native.grant(protocol === 'websocket', number, access === 'write', topicIds);
  }

  /** Allows writes within the rules: without a producer ID, with this one, or with one from an earlier call. */
  grantVisitor(
    { protocol, number }: FastPathConnection,
    topicId: string,
    rules: VisitorRules,
    producerId: number | undefined,
    recordsCount: number,
  ): void {
    this.#native.grantVisitor(protocol === 'websocket', number, topicId, rules, producerId, recordsCount);
  }

  /** The next tick of the Kafka sockets ends the connection's fetches, without records. */
  revokeGrants({ protocol, number }: FastPathConnection): void {
    this.#native.revokeGrants(protocol === 'websocket', number);
  }

  /** Like `revokeGrants`, for all connections of both protocols. */
  revokeAllGrants(): void {
    this.#native.revokeAllGrants();
  }

  /** Sets whether every produce and fetch needs an allowance. See fast_path/allowances.rs. */
  requireAllowances(isRequired: boolean): void {
    this.#native.requireAllowances(isRequired);
  }

  /** Returns the bytes that were left of the previous allowance. A size of 0 removes the allowance. */
  replaceAllowance({ protocol, number }: FastPathConnection, access: 'read' | 'write', size: number): number {
    return this.#native.replaceAllowance(protocol === 'websocket', number, access === 'write', size);
  }

  admit(connection: number): void {
    this.#native.admit(connection);
  }

  /** Sends the connection's Produce requests to the slow path until it is admitted again. */
  forceSlowPath(connection: number): void {
    this.#native.forceSlowPath(connection);
  }

  takeRejection(): BindingRejection | undefined {
    return this.#native.takeRejection() ?? undefined;
  }

  /** Supplies the complete response frame for a rejected request. */
  respondToRejected({ connection, request }: BindingRejection, response: Uint8Array): void {
    this.#native.respondToRejected(connection, request, response);
  }

  /** Returns the next rejected WebSocket message. The caller must respond to it. */
  takeMessageRejection(): BindingMessageRejection | undefined {
    return this.#native.takeMessageRejection() ?? undefined;
  }

  /** Returns undefined if the connection has no messages in flight on the fast path. */
  messagesInFlight(connection: number, requestId: number): MessagesInFlight | undefined {
    const words = this.#native.messagesInFlight(connection, requestId);
    if (words === null) return undefined;
    const [count = 0, size = 0, hasId = 0] = words;
    return { count, size, hasId: hasId === 1 };
  }

  /** Number of WebSocket messages in flight on the fast path, across all connections. */
  get messagesCount(): number {
    return this.#native.messagesCount;
  }

  /** Opens the thread's cursors, which then run with the fast path. */
  openCursors(settings: CursorSettings, unsentSizeMax: number): BindingCursors {
    return this.#native.openCursors(settings, unsentSizeMax);
  }

  /**
   * If connections are waiting for receive memory, returns the one that holds the most among those whose socket has been
   * blocked for `stalledMs`.
   */
  stalled(stalledMs: number): number | undefined {
    return this.#native.stalled(stalledMs) ?? undefined;
  }

  /** Passes the frame of a Fetch request through the connection's session. Fails with a Kafka error code. */
  acceptFetch(connection: number, frame: Uint8Array): Result<SessionFetch, number> {
    const accepted = this.#native.acceptFetch(connection, frame);
    return typeof accepted === 'number' ? failed(accepted) : ok(accepted);
  }

  /** Returns the indexes of the partitions to leave out of the response. See `BindingFastPath.recordFetchResponse`. */
  recordFetchResponse(connection: number, { sessionId, revision }: SessionFetch, reports: Float64Array): readonly number[] {
    return this.#native.recordFetchResponse(connection, sessionId, revision, reports);
  }

  /** Starts no new requests and completes all delayed fetches immediately. */
  stop(): void {
    this.#native.stop();
  }

  counters(): FastPathCounters {
    return this.#native.counters();
  }

  /** Calls back when an expired deadline or a message from another thread needs JavaScript. */
  watch(callback: () => void): readonly BindingWakeup[] {
    return [wakeupOrThrow(this.#native.watch(callback)), wakeupOrThrow(this.#native.watchMailbox(callback))];
  }
}

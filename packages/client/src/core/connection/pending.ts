import type { ClientMessage, ServerMessage } from '@millrace/protocol/proto/generated/messages';
import type { Draft } from '@millrace/protocol/proto/messages';
import { fromTopicError, ProtocolError, topicDenialCode } from '../errors.js';

// Matches responses to requests for `Connection` (connection.ts). Many requests share one WebSocket, and their responses come in
// any order, so each carries a request id. The functions at the end turn a response into its result or into a typed error.

/** Settles a request with its response, or with the reason why none will arrive. */
type PendingRequest = (outcome: ServerMessage | Error) => void;

const idMax = 2 ** 32 - 1;

/** In-flight requests by id. An id stays reserved until the server responds, even if the caller has stopped waiting. */
export class PendingRequests {
  readonly #pending = new Map<number, PendingRequest | undefined>();
  #lastId = 0;

  /** Number of requests that the server has not responded to. */
  get count(): number {
    return this.#pending.size;
  }

  add(pending: PendingRequest): number {
    do {
      this.#lastId = this.#lastId === idMax ? 1 : this.#lastId + 1;
    } while (this.#pending.has(this.#lastId));
    this.#pending.set(this.#lastId, pending);
    return this.#lastId;
  }

  /** Stops waiting for a request. Its id stays reserved because the response may still arrive. */
  abandon(id: number): void {
    if (this.#pending.has(id)) this.#pending.set(id, undefined);
  }

  /** Completes the request that `message` responds to. Returns false if the id is unknown. */
  complete(message: ServerMessage): boolean {
    if (!this.#pending.has(message.requestId)) return false;
    const pending = this.#pending.get(message.requestId);
    this.#pending.delete(message.requestId);
    pending?.(message);
    return true;
  }

  failAll(error: Error): void {
    const all = [...this.#pending.values()];
    this.#pending.clear();
    for (const pending of all) pending?.(error);
  }
}

/** The topic that a request is about, if it names exactly one. */
function topicNamedBy(body: Draft<ClientMessage>): string | undefined {
  const { topic, name, topics } = Object(Object.values(body)[0]);
  const named: unknown = topic ?? name ?? (topics?.length === 1 ? topics[0] : undefined);
  return typeof named === 'string' ? named : undefined;
}

/** Whether the request, or one of its batches, was denied. */
export function isDenial(message: ServerMessage): boolean {
  if (message.body === 'produce') return message.produce.results.some(({ error }) => error?.code === topicDenialCode);
  return message.body === 'error' && message.error.code === topicDenialCode;
}

export function extractResponse(message: ServerMessage, responseType: string, request: Draft<ClientMessage>): unknown {
  if (message.body === 'error') return fromTopicError(message.error, topicNamedBy(request));
  if (message.body === responseType) return (message as unknown as Record<string, unknown>)[responseType];
  return new ProtocolError(
    'unexpected-reply',
    `expected a ${responseType} response, but got ${message.body ?? 'an unknown message'}`,
  );
}

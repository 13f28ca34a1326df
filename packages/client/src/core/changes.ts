// Sends *changes*: requests that would undo later work if they arrived late, such as deleting a topic or setting a user's
// password. The SDK's admin calls use it, over WebSocket and HTTP, and so does the initialization of a transactional producer.
//
// Say the network drops packets while a client deletes a topic. The client repeats the request at another node, and creates the
// topic anew. A minute later TCP delivers the first copy, which would delete the new topic.
//
// So the client asks the node for its time, and gives the request a deadline 2 s after that. The node starts no request after its
// deadline, and passes one on to the controller within 8 s or not at all. An attempt that gets no response is therefore *void*
// after 10 s: if it has not reached the controller by then, it never will. The client waits that long before it repeats the
// request, reports the failure, or sends another change.

import { sleep } from '@millrace/common/async';
import type { ClientMessage } from '@millrace/protocol/proto/generated/messages';
import type { Draft } from '@millrace/protocol/proto/messages';
import type { Body, Reply } from './connection/connection.js';
import { type Context, withRetries } from './context.js';
import { connectionLost, type MillraceError } from './errors.js';

/** The time that a request has to reach the node. It doubles each time that a slow link makes the request miss it. */
const firstTransitMs = 2_000;
/**
 * The longest time that a node takes to pass a request on. With default settings, it waits up to 5 s for a controller to be
 * known, and the controller closes the node's connection after 3 s of silence.
 */
const forwardingMs = 8_000;

interface Change<T> {
  readNodeTime(timeoutMs: number): Promise<number>;
  /** `deadlineMs` is in the node's time. */
  send(deadlineMs: number, timeoutMs: number): Promise<T>;
  /** `wasSent` is false after a failure to read the time. */
  isRetriable(error: MillraceError, wasSent: boolean): boolean;
}

/**
 * Whether the error leaves open what the node did with the request. That includes an error from an HTTP proxy in between, which
 * is an `unknown-error` or has status 502 or 504.
 */
const isUnanswered = ({ code, status = 0 }: MillraceError & { readonly status?: number }) =>
  ['timed-out', 'connection-lost', 'connection-failed', 'unknown-error'].includes(code) || [502, 504].includes(status);

/**
 * Sends a change, and retries it until `timeoutMs` has passed. The call ends then even if its last attempt is not void yet.
 * `context.unansweredChanges` remembers when it will be, and the client's next change waits for that before its own timeout
 * starts.
 */
export async function sendWithDeadline<T>(
  context: Pick<Context, 'clock' | 'random' | 'retryBackoff' | 'unansweredChanges'>,
  timeoutMs: number,
  { readNodeTime, send, isRetriable }: Change<T>,
): Promise<T> {
  const { clock, unansweredChanges: unanswered } = context;
  const sleepUntil = (atMs: number) => atMs > clock.monotonicMs() && sleep(clock, atMs - clock.monotonicMs());
  await sleepUntil(unanswered.voidAtMs);
  const endMs = clock.monotonicMs() + timeoutMs;
  let transitMs = firstTransitMs;
  let wasSent = false;
  const attempt = async (remainingMs: number) => {
    wasSent = false;
    const deadlineMs = (await readNodeTime(remainingMs)) + transitMs;
    const voidAtMs = clock.monotonicMs() + transitMs + forwardingMs;
    wasSent = true;
    return send(deadlineMs, Math.max(1, endMs - clock.monotonicMs())).catch(async (error: MillraceError) => {
      if (error.code === 'deadline-exceeded') transitMs *= 2;
      if (!isUnanswered(error)) throw error;
      unanswered.voidAtMs = Math.max(unanswered.voidAtMs, voidAtMs);
      await sleepUntil(Math.min(voidAtMs, endMs));
      throw error;
    });
  };
  return withRetries(context, timeoutMs, attempt, (error) => error.code === 'deadline-exceeded' || isRetriable(error, wasSent));
}

/** Sends a change on the client's WebSocket. By default it is repeated only if the node has not started it. */
export function sendChange<Name extends Body>(
  context: Context,
  body: Draft<ClientMessage>,
  responseType: Name,
  timeoutMs: number,
  isRepeatable = ({ code }: MillraceError) => code === 'shutting-down',
): Promise<Reply<Name>> {
  const { connection } = context;
  return sendWithDeadline(context, timeoutMs, {
    async readNodeTime(ms) {
      const { nowMs } = await connection.call({ ping: {} }, 'pong', ms);
      // A node that has said goodbye still answers the ping. Failing here, and not in `send`, shows that nothing was sent.
      if (connection.welcome === undefined) throw connectionLost(connection.lastFailure);
      return nowMs;
    },
    send: (deadlineMs, ms) => connection.request({ deadlineMs, ...body }, responseType, ms),
    isRetriable: (error, wasSent) => (wasSent ? isRepeatable(error) : error.retriable),
  });
}

// `client.admin`: the admin API on the client's WebSocket, and so with its login, its node and its failover.

import { type AdminCalls, adminRoutes } from '@millrace/protocol/admin/generated/api';
import type { AdminRequest } from '@millrace/protocol/proto/generated/messages';
import type { Draft } from '@millrace/protocol/proto/messages';
import type { Fields } from '../admin/arguments.js';
import { dataPathMethods, findTopics } from '../admin/data-path.js';
import { type Admin, createAdmin } from '../admin/methods.js';
import { sendChange } from './changes.js';
import { type Context, withRetries } from './context.js';
import { type MillraceError, UnknownTopicError } from './errors.js';

/** `requestTimeoutMs` is the client's option. Without it, a slow operation gets the longer time that it declares. */
export function connectedAdmin(context: Context, requestTimeoutMs: number | undefined): Admin {
  const { connection, recentTopics, clock } = context;
  const timeoutMs = requestTimeoutMs ?? 30_000;

  /** The request expires when its call does, so that a job which the caller has given up on replaces no other client's. */
  async function sendUntilTimeout(admin: Draft<AdminRequest>, limitMs: number) {
    const endMs = clock.monotonicMs() + limitMs;
    await connection.opened(limitMs);
    const remainingMs = Math.max(1, endMs - clock.monotonicMs());
    return connection.request({ deadlineMs: Math.ceil(connection.clusterTimeMs + remainingMs), admin }, 'admin', remainingMs);
  }

  async function call(name: keyof AdminCalls, request: Fields): Promise<unknown> {
    const { isRepeatable, needsDeadline, isRead = false, timeoutMs: attemptMs = 0 } = adminRoutes[name];
    const { topic, name: created, validateOnly } = request;
    const admin = { operation: name, json: new TextEncoder().encode(JSON.stringify(request)) };
    const read = (ms: number) => connection.call({ admin }, 'admin', ms);
    const attempt = (ms: number) => {
      if (!isRead) return sendUntilTimeout(admin, ms);
      return typeof topic === 'string' ? recentTopics.request(topic, () => read(ms)) : read(ms);
    };
    const isTransient = (error: MillraceError) =>
      error.retriable && (!(error instanceof UnknownTopicError) || (isRead && error.code !== 'unknown-partition'));
    const limitMs = requestTimeoutMs ?? Math.max(timeoutMs, attemptMs);
    const { json } = await (needsDeadline
      ? sendChange(context, { admin }, 'admin', limitMs, isRepeatable ? isTransient : undefined)
      : withRetries(context, limitMs, attempt, isTransient));
    if (name === 'createTopic' && !validateOnly) recentTopics.add(String(created));
    if (name === 'deleteTopic') recentTopics.delete(String(topic));
    return JSON.parse(new TextDecoder().decode(json));
  }

  return createAdmin(
    { call, findTopics: (topics) => findTopics(context, timeoutMs, { topics }) },
    dataPathMethods(context, timeoutMs),
  );
}

// `client.admin`: the admin API on the client's WebSocket, and so with its login, its node and its failover.

import { type AdminCalls, adminRoutes } from '@millrace/protocol/admin/generated/api';
import type { Fields } from '../admin/arguments.js';
import { dataPathMethods, findTopics, wasNotStarted } from '../admin/data-path.js';
import { type Admin, createAdmin } from '../admin/methods.js';
import { type Context, withRetries } from './context.js';
import { type MillraceError, UnknownTopicError } from './errors.js';

/** `requestTimeoutMs` is the client's option. Without it, a slow operation gets the longer time that it declares. */
export function connectedAdmin(context: Context, requestTimeoutMs: number | undefined): Admin {
  const { connection, recentTopics, clock } = context;
  const timeoutMs = requestTimeoutMs ?? 30_000;

  async function send(operation: keyof AdminCalls, request: Fields, limitMs: number): Promise<unknown> {
    const deadlineMs = clock.monotonicMs() + limitMs;
    await connection.opened(limitMs);
    const remainingMs = Math.max(1, deadlineMs - clock.monotonicMs());
    const admin = { operation, json: new TextEncoder().encode(JSON.stringify(request)) };
    return JSON.parse(new TextDecoder().decode((await connection.request({ admin }, 'admin', remainingMs)).json));
  }

  async function call(name: keyof AdminCalls, request: Fields): Promise<unknown> {
    const { isRepeatable, method, timeoutMs: attemptMs = 0 } = adminRoutes[name];
    const { topic, name: created, validateOnly } = request;
    const attempt = (ms: number) =>
      method === 'GET' && typeof topic === 'string'
        ? recentTopics.request(topic, () => send(name, request, ms))
        : send(name, request, ms);
    const isTransient = (error: MillraceError) =>
      error.retriable && (!(error instanceof UnknownTopicError) || (method === 'GET' && error.code !== 'unknown-partition'));
    const limitMs = requestTimeoutMs ?? Math.max(timeoutMs, attemptMs);
    const response = await withRetries(context, limitMs, attempt, isRepeatable ? isTransient : wasNotStarted);
    if (name === 'createTopic' && !validateOnly) recentTopics.add(String(created));
    if (name === 'deleteTopic') recentTopics.delete(String(topic));
    return response;
  }

  return createAdmin(
    { call, findTopics: (topics) => findTopics(context, timeoutMs, { topics }) },
    dataPathMethods(context, timeoutMs),
  );
}

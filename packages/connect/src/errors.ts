// The worker's error classes, and the text of an error for logs, statuses and responses.

import type { FieldError } from './api/config.js';

export function messageOf(error: unknown): string {
  if (!(error instanceof Error)) return String(error);
  // Node reports a failed connection to a host with several addresses as an AggregateError without a message.
  const message = error instanceof AggregateError && error.message === '' ? messageOf(error.errors[0]) : error.message;
  const cause = error.cause instanceof Error ? error.cause.message : '';
  return message.includes(cause) ? message : `${message}: ${cause}`;
}

/** The message, followed by the stack frames. */
export function traceOf(error: unknown): string {
  const lines = error instanceof Error ? (error.stack ?? '').split('\n') : [];
  return [messageOf(error), ...lines.filter((line) => /^\s+at /.test(line))].join('\n');
}

/** A request that is rejected with an HTTP status. */
export class RequestError extends Error {
  readonly status: number;

  constructor(status: number, message: string) {
    super(message);
    this.status = status;
  }
}

export class InvalidConfigError extends RequestError {
  readonly errors: readonly FieldError[];

  constructor(errors: readonly FieldError[]) {
    const lines = errors.map(({ name, message }) => `\n${name}: ${message}`);
    super(400, `Connector configuration is invalid and contains the following ${errors.length} error(s):${lines.join('')}`);
    this.errors = errors;
  }
}

/** A conversion failed for a reason other than its record, such as an unreachable registry. The record is never dead-lettered. */
export class DependencyError extends Error {}

/** A connector lacks a grant of the worker's operator, or its owner lacks a permission. */
export class NotGrantedError extends DependencyError {}

import type { ErrorDetails } from '@millrace/protocol/admin/generated/api';
import { errorForName, isErrorName, type MillraceError, ServerError, topicErrors } from '../core/errors.js';

export function errorOf({ name, message }: ErrorDetails): MillraceError {
  return isErrorName(name) ? errorForName(name, message) : new ServerError('unknown-error', message);
}

/** Adds the topic's name to an error that is caused by the topic, if the node's message lacks it. */
export function namingTopic(error: MillraceError, topic: unknown, partition?: number): MillraceError {
  if (topic === undefined || !topicErrors.includes(error.code) || error.reason.includes(`'${topic}'`)) return error;
  const resource = partition === undefined ? `topic '${topic}'` : `${topic}-${partition}`;
  return Object.assign(error, { message: `${resource}: ${error.message}`, reason: `${resource}: ${error.reason}` });
}

import { backoffMs } from '@millrace/common/async';
import type { Context } from './context.js';
import { toMillraceError, type UnknownTopicError } from './errors.js';
import { topicNotFound, topicWaitMs } from './recent-topics.js';

export interface TopicCheck {
  /** Resolves when all topics have been found, after `onMissing` has been called, or when the check has been given up. */
  readonly done: Promise<void>;
  cancel(): void;
}

/**
 * Calls `onMissing` if one of the topics has not appeared within 15 s. A group accepts a subscription to a topic that does not
 * exist, so a mistyped name would otherwise just give no records.
 */
export function expectTopics(
  { connection, clock, retryBackoff, random }: Context,
  names: readonly string[],
  onMissing: (error: UnknownTopicError) => void,
): TopicCheck {
  const deadline = clock.monotonicMs() + topicWaitMs;
  const missing = new Set(names);
  let cancelTimer: (() => void) | undefined;
  const { promise: done, resolve } = Promise.withResolvers<void>();
  const cancel = () => {
    missing.clear();
    cancelTimer?.();
    resolve();
  };
  const check = async (attempt: number) => {
    const isOverdue = clock.monotonicMs() >= deadline;
    try {
      const { topics } = await connection.call({ metadata: { topics: [...missing] } }, 'metadata', topicWaitMs);
      for (const { name } of topics) missing.delete(name);
      const [name] = missing;
      if (name !== undefined && isOverdue) {
        onMissing(topicNotFound(name));
        return cancel();
      }
    } catch (error) {
      // The request to join the group reports a denial or a closed client.
      if (!toMillraceError(error).retriable) return cancel();
    }
    if (missing.size === 0) return cancel();
    cancelTimer = clock.after(backoffMs(retryBackoff, attempt, random), () => void check(attempt + 1));
  };
  if (missing.size > 0) void check(0);
  else resolve();
  return { done, cancel };
}

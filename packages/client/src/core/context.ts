import { type Backoff, backoffMs, retry } from '@millrace/common/async';
import type { Clock, Random } from '@millrace/common/clock';
import type { Crc32c } from '@millrace/protocol/records/crc32c';
import type { Codecs } from './compression/codec.js';
import type { Connection } from './connection/connection.js';
import type { Subscriptions } from './connection/subscriptions.js';
import { MillraceError, UnavailableError } from './errors.js';
import type { ErrorLog } from './invalid-records.js';
import type { Observer } from './observer.js';
import type { RecentTopics } from './recent-topics.js';
import type { Tracing } from './tracing.js';

/** The changes (requests such as a topic's deletion; see changes.ts) that got no response, and so may still take effect. */
export interface UnansweredChanges {
  /** The monotonic time by which each has either reached the controller or never will. */
  voidAtMs: number;
}

/** Dependencies shared by a client's producers, consumers and admin client. */
export interface Context {
  readonly connection: Connection;
  readonly subscriptions: Subscriptions;
  /** See changes.ts. */
  readonly unansweredChanges: UnansweredChanges;
  readonly clock: Clock;
  readonly random: Random;
  readonly codecs: Codecs;
  readonly recentTopics: RecentTopics;
  readonly crc32c: Crc32c;
  readonly observe: Observer;
  readonly errorLog: ErrorLog;
  /** The tracing support, which exists only if the application uses OpenTelemetry. */
  readonly tracing?: Tracing | undefined;
  readonly retryBackoff: Backoff;
  readonly requestTimeoutMs: number;
  /** How long `close` waits for a lost connection to come back. */
  readonly closeTimeoutMs: number;
}

type RetryContext = Pick<Context, 'clock' | 'random' | 'retryBackoff'>;

/** The delay before retrying after `error`. `attempt` counts the earlier consecutive failures. */
export function retryDelayMs({ retryBackoff, random }: RetryContext, error: MillraceError, attempt: number): number {
  const { initialMs, maxMs } = retryBackoff;
  // A failover takes from 0.1 to 5 s. With exponential growth, the last delay could be as long as the failover itself.
  const limitMs = error instanceof UnavailableError ? Math.min(maxMs, 50 + 4 * attempt) : maxMs;
  return Math.max(error.retryAfterMs, backoffMs({ initialMs, maxMs: limitMs }, attempt, random));
}

/** Runs `attempt`, retrying with backoff until it succeeds, throws a non-retriable error or `timeoutMs` expires. */
export function withRetries<T>(
  context: RetryContext,
  timeoutMs: number,
  attempt: (remainingMs: number) => Promise<T>,
  isRetriable = (error: MillraceError) => error.retriable,
): Promise<T> {
  const { clock } = context;
  const deadline = clock.monotonicMs() + timeoutMs;
  return retry(
    clock,
    () => attempt(Math.max(1, deadline - clock.monotonicMs())),
    (error, failuresCount) => {
      if (!(error instanceof MillraceError) || !isRetriable(error)) return undefined;
      const delayMs = retryDelayMs(context, error, failuresCount);
      return clock.monotonicMs() + delayMs < deadline ? delayMs : undefined;
    },
  );
}

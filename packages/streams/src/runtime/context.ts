import {
  AuthenticationError,
  AuthorizationError,
  BatchRejectedError,
  type Client,
  ClusterChangedError,
  CorruptDataError,
  InvalidArgumentError,
  LimitExceededError,
  MillraceError,
  TransactionAbortedError,
} from '@millrace/client';
import type { Plan } from '../contract.js';
import type { StateDirectory } from '../state/directory.js';
import type { Metrics } from './metrics.js';
import type { Settings } from './options.js';
import type { StuckCalls } from './stuck-calls.js';
import type { Topics } from './topics.js';

// What the parts of an instance (one process of a streams application) share, and the rule for which errors stop it. After an
// error that is not fatal, the instance returns to its last commit and repeats the work.

/** What all parts of an instance share. */
export interface Context {
  readonly settings: Settings;
  readonly plan: Plan;
  readonly client: Client;
  readonly topics: Topics;
  readonly directory: StateDirectory;
  readonly metrics: Metrics;
  readonly stuckCalls: StuckCalls;
}

export function warn({ settings }: Pick<Context, 'settings'>, message: string): void {
  settings.onEvent({ type: 'warning', message });
}

export const rootCauseOf = (error: unknown) => (error instanceof TransactionAbortedError ? (error.cause ?? error) : error);

const permanentErrors = [
  AuthenticationError,
  AuthorizationError,
  BatchRejectedError,
  ClusterChangedError,
  CorruptDataError,
  InvalidArgumentError,
  LimitExceededError,
];

/** The instance lost partitions, or found new ones, while it had uncommitted work. */
export class AssignmentChangedError extends Error {}

/** Whether repeating the work would fail again. That is assumed for every error of user code and of the local disk. */
export function isFatal(error: unknown): boolean {
  const cause = rootCauseOf(error);
  if (!(cause instanceof MillraceError)) return !(cause instanceof AssignmentChangedError);
  return !(error as MillraceError).retriable && permanentErrors.some((type) => cause instanceof type);
}

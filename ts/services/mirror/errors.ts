import { MillraceError } from '@millrace/client';
import { errorForName } from '@millrace/client/internal/core/errors';

const messageLengthMax = 500;

/** The message of a thrown value. It may quote the source, so it is cut short. */
export function messageOf(error: unknown): string {
  if (error instanceof MillraceError) return `this cluster: ${error.reason}`.slice(0, messageLengthMax);
  return (error instanceof Error ? error.message : String(error)).slice(0, messageLengthMax);
}

export const invalidRequest = (message: string) => errorForName('invalid-request', message);

/** Why a partition cannot be copied further without a decision by an operator. */
export interface Stop {
  readonly reason: 'truncated' | 'recreated' | 'trimmed' | 'compacted';
  readonly message: string;
  /** After a truncation, the offset up to which the source is known to be unchanged. */
  readonly commonEnd?: number | undefined;
}

/** Stops a partition. Every other error is retried. */
export class StopError extends Error {
  readonly stop: Stop;

  constructor(reason: Stop['reason'], message: string, commonEnd?: number) {
    super(message);
    this.stop = { reason, message, commonEnd };
  }
}

import type { Failure } from '@millrace/protocol/errors';
import { kafkaErrors } from '@millrace/protocol/kafka/error-codes';
import { codeOf, messageOf } from './handler.js';

/** The error code and message fields of a response. */
export interface Outcome {
  readonly errorCode: number;
  readonly errorMessage: string | null;
}

export const succeeded: Outcome = { errorCode: 0, errorMessage: null };

export function rejected(name: keyof typeof kafkaErrors, errorMessage: string): Outcome {
  return { errorCode: kafkaErrors[name].code, errorMessage };
}

/** Converts the failure of a controller command. For these commands, `not-leader` means NOT_CONTROLLER. */
export function outcomeOf(failure: Failure): Outcome {
  const errorCode = failure.error === 'not-leader' ? kafkaErrors.NOT_CONTROLLER.code : codeOf(failure);
  return { errorCode, errorMessage: messageOf(failure) };
}

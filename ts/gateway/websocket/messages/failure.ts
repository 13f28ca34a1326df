import { errorRow } from '../../../model/errors.js';
import type { Failure } from '../../../model/ports.js';
import { retries } from '../../../wire/proto/enums.js';
import type { Error as WireError } from '../../../wire/proto/generated/messages.js';
import type { Draft } from '../../../wire/proto/messages.js';
import { abbreviate } from '../../abbreviate.js';

const retryAfterMs = 200;

export function wireError({ error, message, retry: retryOverride, recordIndex }: Failure): Draft<WireError> {
  const { code, retry: defaultRetry, text } = errorRow(error);
  const retry = retryOverride ?? defaultRetry;
  const wait = retry === 'later' ? { retryAfterMs } : {};
  return {
    code,
    text: abbreviate(message ?? text),
    retry: retries[retry],
    ...wait,
    ...(recordIndex !== undefined && { recordIndex }),
  };
}

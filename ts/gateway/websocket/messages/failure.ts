import { errorRow, type Failure } from '@millrace/protocol/errors';
import { retries } from '@millrace/protocol/proto/enums';
import type { Error as WireError } from '@millrace/protocol/proto/generated/messages';
import type { Draft } from '@millrace/protocol/proto/messages';
import { abbreviate } from '../../client-name.js';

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

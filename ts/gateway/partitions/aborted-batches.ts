// A Kafka consumer gets the list of aborted transactions and skips their batches itself. WebSocket and REST clients never
// receive those records. Each aborted batch is replaced by an empty one with the same offsets, as compaction would leave it,
// so a client's position advances over it without any rule of its own.

import { assert } from '@millrace/common/assert';
import { concatBytes } from '@millrace/common/bytes';
import { failed, ok, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import { emptyAborted } from '@millrace/protocol/records/aborted';
import type { ReadResult } from '../../model/ports.js';

/** Empties the aborted batches of a committed read. If there are any, the batches are copied. */
export function withoutAborted<R extends ReadResult>(read: R): Result<R, Failure> {
  const { batches, aborted = [] } = read;
  if (batches === undefined || aborted.length === 0) return ok(read);
  assert(batches.file === undefined, 'a read with aborted transactions is never a file region');
  const bytes = concatBytes(batches.parts);
  const size = emptyAborted(bytes, aborted);
  if (size === undefined)
    return failed({ error: 'corrupt-log', message: `a batch at or after offset ${batches.base} is damaged` });
  return ok({ ...read, aborted: undefined, batches: { ...batches, parts: [bytes.subarray(0, size)], size } });
}

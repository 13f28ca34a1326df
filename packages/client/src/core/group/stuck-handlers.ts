import type { BatchRecord } from '@millrace/protocol/records/iterate';
import { rawRecord, StoredRecords } from '../consumer/batch.js';
import { type MillraceError, type RawRecord, RecordError, toMillraceError } from '../errors.js';
import type { GroupSettings } from './options.js';
import type { Work } from './owned-partition.js';

// The errors that report a record whose processing has exceeded `maxPollIntervalMs`. Group consumers and queue workers use them.
// The timing itself is done by `StuckHandlers`, which calls these functions through its `errorOf` option.

export function overdueError(record: RawRecord, problem: string): RecordError {
  const hint = 'give slow calls a timeout, or raise maxPollIntervalMs';
  return new RecordError('max-poll-interval-exceeded', record, problem, { retriable: true, hint });
}

export function stuckError({ partition, content }: Work, { group, maxPollIntervalMs }: GroupSettings): MillraceError {
  const isBatch = content instanceof StoredRecords;
  const problem =
    `the ${isBatch ? 'batch that starts here' : 'record'} was not processed within maxPollIntervalMs (${maxPollIntervalMs} ms), ` +
    `so the consumer leaves group '${group}' until it is`;
  try {
    const record = rawRecord((isBatch ? content.reader()() : content) as BatchRecord, partition);
    return overdueError(record, problem);
  } catch (error) {
    // A raw batch may start with a record that has too many headers to decode. That error also names the batch.
    return toMillraceError(error);
  }
}

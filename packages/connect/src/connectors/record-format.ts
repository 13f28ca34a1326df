// The setting `content`, which the file, HTTP and S3 sinks share: whether they write only a record's value, or the whole record.

import { bufferOf } from '@millrace/common/bytes';
import { field } from '../api/config.js';
import type { SinkRecord } from '../api/records.js';

export const contentField = field.choice(
  'What is written for each record: its value, or an object that also has its topic, partition, offset, timestamp, key and headers.',
  ['value', 'record'],
  { default: 'value' },
);

export function contentOf({ origin, timestamp, key, value, headers = [] }: SinkRecord, content: 'value' | 'record'): unknown {
  if (content === 'value') return value;
  const texts = headers.map((header) => [
    header.key,
    header.value instanceof Uint8Array ? bufferOf(header.value).toString() : header.value,
  ]);
  return { ...origin, timestamp, key, value, headers: Object.fromEntries(texts) };
}

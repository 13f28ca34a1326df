import { expect, test } from 'vitest';
import type { FetchResult } from './fetch.js';
import { readRange } from './range.js';

test('a read to the end waits until a new leader knows its high watermark', async () => {
  let highWatermark = 0;
  const records = readRange(
    { topic: 't', partition: 0 },
    {
      offsetOf: async (from) => {
        if (from === 'end') highWatermark = 1;
        return from === 'end' ? highWatermark : 0;
      },
      fetch: async () => {
        const fetched = { records: highWatermark > 0 ? [{ offset: 0 }] : [], next: { offset: highWatermark }, highWatermark };
        return fetched as unknown as FetchResult<null, null>;
      },
    },
  );
  expect((await records.next()).value).toEqual({ offset: 0 });
});

import { expect, test } from 'vitest';
import { encodeHistogram, newHistogram } from './histograms.js';
import { Run, type Threads } from './run.js';
import { defaultWorkload } from './workload.js';

test('a run that is interrupted during a sample stops writing before it compares what was sent and received', async () => {
  const interruption = new AbortController();
  const histogram = encodeHistogram(newHistogram());
  const counts = { sent: 0, acknowledged: 0, delivered: 0, backlog: 0 };
  let isWriting = true;
  const generator = {
    start: () => undefined,
    stopWriting() {
      isWriting = false;
    },
    sample() {
      interruption.abort(new Error('it was interrupted'));
      return { counts, isWriting, acknowledgement: histogram, endToEnd: histogram };
    },
    sequenceCounts() {
      throw new Error(isWriting ? 'counted while writing' : 'counted after writing');
    },
  };
  const threads = { all: async (call: (each: unknown) => unknown) => [call(generator)] } as unknown as Threads;
  await expect(new Run(threads, defaultWorkload, interruption.signal).measure(() => undefined)).rejects.toThrow(
    'counted after writing',
  );
});

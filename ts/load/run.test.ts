import { expect, onTestFinished, test, vi } from 'vitest';
import { encodeHistogram, newHistogram } from './histograms.js';
import { noFindings } from './records.js';
import { LoadRun, type Threads } from './run.js';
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
  await expect(new LoadRun(threads, defaultWorkload, interruption.signal).measure(() => undefined)).rejects.toThrow(
    'counted after writing',
  );
});

/** Measures a run of ten acknowledged records on a fake clock. */
async function measure(undelivered: number, readBack: { isDone: boolean; found: number; lost: number }) {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const histogram = newHistogram();
  histogram.recordValue(1);
  const counts = { sent: 10, acknowledged: 10, delivered: 10 - undelivered, backlog: 0 };
  const { isDone, found, lost } = readBack;
  const generator = {
    start: () => undefined,
    sample: () => ({ counts, isWriting: false, acknowledgement: encodeHistogram(histogram), endToEnd: '' }),
    sequenceCounts: () => ({ sent: [10], acknowledged: [10] }),
    check: () => ({ findings: { ...noFindings(), undelivered }, examples: [] }),
    startReadBack: () => undefined,
    readBackState: () => ({
      isDone,
      counts: { read: found, found, expired: 0 },
      findings: { ...noFindings(), lost },
      examples: [],
    }),
    totals: () => ({ measured: {}, backlog: {}, sendDelay: '', notes: [], stalls: [] }),
  };
  const threads = { count: 1, all: async (call: (each: unknown) => unknown) => [call(generator)] } as unknown as Threads;
  const result = new LoadRun(threads, defaultWorkload, new AbortController().signal).measure(() => undefined);
  await vi.runAllTimersAsync();
  return result;
}

test('a run fails if a partition cannot be read back, although every record was delivered', async () => {
  expect(await measure(0, { isDone: false, found: 6, lost: 0 })).toMatchObject({
    failure: expect.stringContaining('could not be read back'),
    readBack: { found: 6, unchecked: 4 },
  });
});

test('records that consumers wait for are lost, and not undelivered, if the log does not have them', async () => {
  expect((await measure(3, { isDone: true, found: 7, lost: 3 })).findings).toEqual({ ...noFindings(), lost: 3 });
});

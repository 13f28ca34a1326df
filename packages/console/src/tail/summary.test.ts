import { MillraceError } from '@millrace/client';
import { expect, test } from 'vitest';
import { eventText } from './event-text.js';
import { countsText, type ReadState, summaryOf } from './summary.js';

const live: ReadState = { phase: { name: 'live' }, isPaused: false };

test.each([
  [{ phase: { name: 'opening' }, isPaused: false }, true, false, 'Opening…'],
  [live, true, false, 'Live'],
  [live, true, true, 'Live, sampled'],
  [live, false, true, 'Reconnecting…'],
  [{ ...live, isPaused: true }, true, true, 'Paused'],
  [{ phase: { name: 'held' }, isPaused: false }, true, false, 'Page full'],
  [{ phase: { name: 'failed', why: 'x' }, isPaused: true }, false, false, 'Failed'],
] as const)('%j, connected %j, sampling %j: %s', (reading, isConnected, isSampling, word) => {
  expect(summaryOf(reading, isConnected, isSampling).label).toBe(word);
});

test('shows how many records were received, matched and displayed', () => {
  expect(countsText({ received: 250_000, matched: 250_000, shown: 4_812 }, false)).toBe('Showing 4,812 of 250,000 received');
  expect(countsText({ received: 250_000, matched: 12, shown: 12 }, true)).toBe('Showing 12 of 12 matching, 250,000 received');
});

test('describes log events with their details', () => {
  expect(eventText({ type: 'offset-out-of-range', topic: 't', partition: 1, requestedOffset: 5, offset: 1_000 })).toContain(
    'offsets 5 to 999 were removed',
  );
  expect(
    eventText({
      type: 'partition-failed',
      topic: 't',
      partition: 1,
      error: new MillraceError('unknown-error', 'the disk failed'),
    }),
  ).toContain('the disk failed');
});

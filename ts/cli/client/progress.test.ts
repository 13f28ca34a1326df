import { expect, test, vi } from 'vitest';
import type { Terminal } from '../command.js';
import { Progress, progressText } from './progress.js';

test.each([
  [{ count: 1_500_000, elapsedMs: 3000, part: undefined }, '1,500,000 records, 500,000/s'],
  [{ count: 250, elapsedMs: 10_000, part: 0.25 }, '[#####               ] 25 %, 250 records, 25/s, 30 s left'],
  [{ count: 1, elapsedMs: 60_000, part: 0.001 }, '[                    ] 0 %, 1 records, 0/s, 16 h 39 min left'],
  [{ count: 1, elapsedMs: 60_000, part: 0.5 }, '[##########          ] 50 %, 1 records, 0/s, 1 min 0 s left'],
  // The input grew beyond its initial size.
  [{ count: 20, elapsedMs: 1000, part: 1.4 }, '[####################] 100 %, 20 records, 20/s, 0 s left'],
  [{ count: 0, elapsedMs: 0, part: 0 }, '0 records, 0/s'],
])('%j', (snapshot, text) => {
  expect(progressText(snapshot, snapshot.elapsedMs, 'records')).toBe(text);
});

function captureProgress({ isScreen: isStdoutTty = false, prints = false } = {}) {
  let shown = '';
  const terminal: Terminal = {
    out: () => undefined,
    error: (text) => {
      shown += text;
    },
    bytes: () => undefined,
    isStderrTty: true,
    isStdoutTty,
    onInterrupt: () => undefined,
    onOutputLost: () => undefined,
  };
  vi.useFakeTimers();
  const progress = new Progress(terminal, () => ({ count: 5 }), { unit: 'lines', prints });
  vi.advanceTimersByTime(900);
  const early = shown;
  vi.advanceTimersByTime(400);
  progress.end();
  vi.useRealTimers();
  return { early, shown };
}

test('shows progress after one second and clears it at the end, unless output goes to the same terminal', () => {
  const { early, shown } = captureProgress();
  expect(early).toBe('');
  const lines = shown.split('\r\u001b[K');
  expect([lines.at(0), lines.at(-1)]).toEqual(['', '']);
  expect(lines.slice(1, -1)).toEqual(lines.slice(1, -1).map(() => expect.stringMatching(/^5 lines, \d+\/s$/)));
  expect(lines.length).toBeGreaterThan(2);
  expect(captureProgress({ isScreen: true, prints: true }).shown).toBe('');
  expect(captureProgress({ isScreen: true }).shown).toContain('5 lines');
  expect(captureProgress({ prints: true }).shown).toContain('5 lines');
});

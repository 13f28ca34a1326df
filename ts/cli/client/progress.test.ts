import { expect, test, vi } from 'vitest';
import type { Terminal } from '../command.js';
import { Progress, progressText } from './progress.js';

test('an input that has grown beyond its initial size counts as complete', () => {
  expect(progressText({ count: 20, part: 1.4 }, 1000, 'records')).toContain('100 %');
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

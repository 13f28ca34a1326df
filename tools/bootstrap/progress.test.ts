import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { cargoProgress, withoutProgressBars } from './addon.mjs';
import { Progress } from './progress.mjs';

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

const cargoStderr =
  '   Compiling napi v3.16.1\n    Building [             ] 0/120: libc(build.rs)    \r' +
  '    Building [=====>       ] 57/120: napi, zstd-sys(build)    \rerror: expected `;`\n';

test("reads the crate counts and the current crates from cargo's last progress bar", () => {
  expect(cargoProgress(cargoStderr)).toBe('57/120: napi, zstd-sys(build)');
  expect(cargoProgress('   Compiling napi v3.16.1\n')).toBeUndefined();
});

test("cargo's errors are shown without its progress bars", () => {
  expect(withoutProgressBars(cargoStderr)).toBe('   Compiling napi v3.16.1\nerror: expected `;`\n');
});

test('a log gets a line at the start, one every ten seconds and one at the end', () => {
  const lines: string[] = [];
  const progress = new Progress('addon', { write: (text) => lines.push(text) });
  progress.detail = '57/120: napi';
  vi.advanceTimersByTime(12_000);
  progress.end('done');
  expect(lines).toEqual(['addon … 0 s\n', 'addon … 10 s, 57/120: napi\n', 'addon … 12 s, done\n']);
});

test('on a terminal, parallel steps share one line that fits its width', () => {
  const writes: string[] = [];
  const terminal = { write: (text: string) => writes.push(text.replace('\r\x1b[K', '')), isTTY: true, columns: 36 };
  const [addon, types] = [new Progress('addon', terminal), new Progress('TypeScript', terminal)];
  addon.detail = '57/120: napi';
  vi.advanceTimersByTime(1_000);
  expect(writes.at(-1)).toBe('addon … 1 s, 57/120: napi | TypeScr');
  types.end('failed');
  expect(writes.slice(-2)).toEqual(['TypeScript … 1 s, failed\n', 'addon … 1 s, 57/120: napi']);
  addon.end('done');
});

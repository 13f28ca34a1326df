import type { Clock } from '@millrace/common/clock';
import { expect, test } from 'vitest';
import { type LogLine, ThreadLog } from './thread-log.js';

function setUp() {
  let now = 0;
  const clock: Clock = { monotonicMs: () => now, wallMs: () => now, after: () => () => undefined };
  const lines: LogLine[] = [];
  const log = new ThreadLog(clock, (line) => lines.push(line));
  const wait = (ms: number) => {
    now += ms;
  };
  return { log, lines, wait };
}

test('sends a line only if its level is enabled', () => {
  const { log, lines } = setUp();
  log.debug({}, 'before debug logging is on');
  log.setLevel('debug');
  log.debug({ n: 1 }, 'shown');
  log.setLevel('info');
  log.debug({ n: 2 }, 'hidden');
  log.setLevel('trace');
  log.debug({ n: 3 }, 'shown');
  expect(lines).toEqual([
    { level: 'debug', fields: { n: 1 }, text: 'shown' },
    { level: 'debug', fields: { n: 3 }, text: 'shown' },
  ]);
});

test('drops lines above the rate limit and reports their number', () => {
  const { log, lines, wait } = setUp();
  log.setLevel('debug');
  for (let n = 0; n < 1700; n++) log.debug({ n }, 'flood');
  expect(lines.length).toBe(500);
  wait(1000);
  log.debug({}, 'later');
  expect(lines.slice(500)).toEqual([
    { level: 'debug', fields: { omitted: 1200 }, text: 'log lines dropped: rate limit exceeded' },
    { level: 'debug', fields: {}, text: 'later' },
  ]);
});

test('sends info lines at the default level, with a lower rate limit', () => {
  const { log, lines } = setUp();
  log.debug({}, 'hidden');
  for (let n = 0; n < 30; n++) log.info({ n }, 'closed');
  expect(lines.map(({ level, fields }) => [level, fields['n']])).toEqual(Array.from({ length: 20 }, (_, n) => ['info', n]));
});

test('a flood of one event does not hide another, whose repeats with a onceKey are skipped', () => {
  const { log, lines } = setUp();
  for (let index = 0; index < 100; index++) log.info({}, 'login failed');
  for (let index = 0; index < 100; index++) log.info({}, 'evicted', 'pool');
  expect(lines.slice(19).map(({ text }) => text)).toEqual(['login failed', 'evicted']);
});

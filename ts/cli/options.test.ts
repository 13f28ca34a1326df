import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { parseArguments } from './options.js';
import { UsageError } from './usage-error.js';

const table = {
  data: { kind: 'text', value: 'DIR', default: './data', help: '' },
  topic: { kind: 'text', value: 'NAME', help: '' },
  config: { kind: 'list', value: 'K=V', help: '' },
  batch: { kind: 'count', value: 'N', default: 10, min: 1, max: 100, help: '' },
  journal: { kind: 'size', value: 'SIZE', help: '' },
  io: { kind: 'choice', choices: ['uring', 'fallback'], help: '' },
  json: { kind: 'flag', help: '' },
} as const;

const parse = (...args: string[]) => parseArguments(table, args);

test('uses defaults for options that are not given', () => {
  const expected = { data: './data', topic: undefined, config: [], batch: 10, journal: undefined, io: undefined, json: false };
  expect(parse().options).toEqual(expected);
});

test('accepts a value as the next argument or after an equals sign', () => {
  expect(parse('--data', 'd', '--topic=t=1', '--json').options).toMatchObject({ data: 'd', topic: 't=1', json: true });
});

test('a flag can be set to false, and a setting flag is undefined unless given', () => {
  const settings = { insecure: { kind: 'flag', isSetting: true, help: '' } } as const;
  expect(parse('--json=true', '--json=false').options.json).toBe(false);
  const insecure = (...args: string[]) => parseArguments(settings, args).options.insecure;
  expect([insecure(), insecure('--insecure'), insecure('--insecure=false')]).toEqual([undefined, true, false]);
});

test('a short option takes its value as the next argument or attached', () => {
  const shorts = {
    max: { kind: 'count', short: 'n', value: 'N', help: '' },
    json: { kind: 'flag', short: 'j', help: '' },
  } as const;
  for (const args of [
    ['-n', '5', '-j'],
    ['-j', '-n5'],
    ['-n=5', '-j'],
  ])
    expect(parseArguments(shorts, args).options).toEqual({ max: 5, json: true });
  expect(() => parseArguments(shorts, ['-json'])).toThrow('unknown option -json; did you mean --json?');
  expect(() => parseArguments(shorts, ['-max', '5'])).toThrow('unknown option -max; did you mean --max?');
});

test('a list keeps every value in order', () => {
  expect(parse('--config', 'a=1', '--config=b=2').options.config).toEqual(['a=1', 'b=2']);
});

test('accepts positionals anywhere and treats everything after -- as positional', () => {
  expect(parse('a', '--json', '-', '--', '--data').positionals).toEqual(['a', '-', '--data']);
});

test('parses a size in any unit', async () => {
  const units = { '': 1, KiB: 1024, MiB: 1024 ** 2, GiB: 1024 ** 3, TiB: 1024 ** 4 };
  await fc.assert(
    fc.property(fc.nat({ max: 8191 }), fc.constantFrom(...Object.entries(units)), (count, [unit, size]) => {
      expect(parse('--journal', `${count}${unit}`).options.journal).toBe(count * size);
    }),
    { numRuns: 100 },
  );
});

test.each([
  [['--dta', 'x'], 'unknown option --dta; did you mean --data?'],
  [['-j'], 'unknown option -j'],
  [['--toString', 'x'], 'unknown option --toString'],
  [['--data'], '--data requires a value'],
  [['--json=1'], '--json must be true or false, not "1"'],
  [['--data', '--json'], '--data requires a value (to pass --json as the value, write --data=--json)'],
  [['--batch', '0'], '--batch must be between 1 and 100, not 0'],
  [['--batch', '101'], '--batch must be between 1 and 100, not 101'],
  [['--batch', '1.5'], '--batch must be a number, not "1.5"'],
  [['--batch', '-1'], '--batch must be a number, not "-1"'],
  [['--journal', '5KB'], '--journal must be a size such as 64MiB, not "5KB"'],
  [['--journal', '99999999TiB'], '--journal must be a size such as 64MiB, not "99999999TiB"'],
  [['--io', 'urin'], '--io must be one of uring, fallback, not "urin"; did you mean uring?'],
])('rejects %j', (args, message) => {
  expect(() => parse(...args)).toThrow(new UsageError(message));
});

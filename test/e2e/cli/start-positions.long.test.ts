import { afterAll, beforeAll, expect, test } from 'vitest';
import { commandsAt, linesOf, waitForOutput } from '../../support/cli/command.js';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { killAll, startNode } from '../../support/node-process.mjs';

removeDirectoriesAfterwards();
afterAll(killAll);

let cli: ReturnType<typeof commandsAt>;

const hour = 3_600_000;
const firstTime = Date.UTC(2024, 0, 1);

/** Creates ten records, one hour apart, in one partition. */
beforeAll(async () => {
  const node = await startNode(await newDirectory());
  cli = commandsAt(node.gateway);
  const records = Array.from({ length: 10 }, (_, at) => JSON.stringify({ value: `r${at}`, timestamp: firstTime + at * hour }));
  await cli.out(['topic', 'create', 'hours', '--config', 'retention.ms=-1']);
  await cli.out(['produce', 'hours', '--json'], `${records.join('\n')}\n`);
});

test.concurrent.each([
  ['beginning', 0],
  ['earliest', 0],
  ['0', 0],
  ['4', 4],
  ['10', 10],
  [`@${firstTime + 3 * hour}`, 3],
  [`@${firstTime + 3 * hour + 1}`, 4],
  ['@2024-01-01T07:00:00Z', 7],
  ['@2024-01-01T07:30:00+01:00', 7],
  ['@2024-01-01', 0],
  ['@0', 0],
  ['@2124-01-01T00:00:00Z', 10],
  ['end', 10],
  ['latest', 10],
  ['-3', 7],
  ['-100', 0],
  ['-0', 10],
])('--from %s starts at offset %i', async (from, first) => {
  const expected = Array.from({ length: 10 - first }, (_, at) => `r${first + at}`);
  const printed = await cli.out(['consume', 'hours', '--from', from, '--idle-exit', '1.5']);
  expect(linesOf(printed)).toEqual(expected);
});

test('--from -N reads the last N records of the topic, and short options work', async () => {
  await cli.out(['topic', 'create', 'last', '-p', '3']);
  await cli.out(['produce', 'last', '-p', '0'], 'a1\na2\na3\na4\n');
  await cli.out(['produce', 'last', '-p1'], 'b1\n');
  const all = await cli.out(['consume', 'last', '--from', '-2', '--idle-exit', '1.5']);
  expect([...linesOf(all)].sort()).toEqual(['a4', 'b1']);
  expect(await cli.out(['consume', 'last', '-f', '-3', '-p', '0', '-n', '1'])).toBe('a2\n');
});

test('--search merges the partitions by time, takes the other options, and exits at the end', async () => {
  await cli.out(['topic', 'create', 'sales', '-p', '2', '--config', 'retention.ms=-1']);
  // The last record was written late.
  const records = [0, 1, 2, 3, 4, 1].map((hours, at) => {
    const [key, value] = [`a b${at}`, JSON.stringify({ total: at })];
    return JSON.stringify({ partition: at % 2, key, value, timestamp: firstTime + hours * hour, headers: { odd: `${at % 2}` } });
  });
  await cli.out(['produce', 'sales', '--json'], `${records.join('\n')}\n`);
  const found = async (query: string, ...options: string[]) =>
    (await cli.out(['consume', 'sales', '--search', query, '--format', '%k', ...options])).replaceAll('a b', '');
  const range = ['--from', `@${firstTime + hour}`, '--until', `@${firstTime + 3 * hour}`];
  expect(
    await Promise.all([found(''), found('', ...range), found('', '--from', '-1'), found('', '-p', '0', '-f', '1', '-u', '2')]),
  ).toEqual(['012354', '125', '4', '2']);
  expect(await found('value.total>1', '--key-prefix', 'a b', '--header', 'odd=1', '--max', '1')).toBe('3');
  expect(await cli.out(['consume', 'sales', 'hours', '--search', '4'])).toBe('{"total":4}\nr4\n');
  expect(await cli.run(['consume', 'hours', '--search', 'value.a=1'])).toMatchObject({
    stdout: '',
    stderr: expect.stringContaining('10 records could not be decoded'),
  });
  expect(await cli.run(['consume', 'sales', '--search', 'a', '--group', 'g'])).toMatchObject({ status: 2 });
  await cli.out(['topic', 'trim', 'sales', '--before', '1', '--execute']);
  expect(await cli.run(['consume', 'sales', '--search', '', '--from', '0'])).toMatchObject({
    status: 1,
    stderr: expect.stringContaining('not fully searched'),
  });
}, 120_000);

test('--max N exits after N records, and --max 0 exits immediately', async () => {
  expect(await cli.out(['consume', 'hours', '--from', '2', '--max', '3'])).toBe('r2\nr3\nr4\n');
  expect(await cli.out(['consume', 'hours', '--from', 'beginning', '--max', '0'])).toBe('');
});

test('rejects an offset beyond the end of the log', async () => {
  const result = await cli.run(['consume', 'hours', '--from', '11', '--max', '1']);
  expect(result.status).toBe(1);
  expect(result.stderr).toContain('beyond the high watermark');
});

test('by default, consume prints only new records as they arrive', async () => {
  const reading = cli.start(['consume', 'tail', '--max', '3']);
  expect((await reading.result).stderr).toContain("topic 'tail' does not exist");
  await cli.out(['produce', 'tail'], 'before\n');
  const { child, result } = cli.start(['consume', 'tail', '--max', '3', '--from', 'end']);
  // The consumer skips records produced before it subscribes, so keep writing until it sees one.
  const writing = cli.start(['produce', 'tail']);
  const firstLineSeen = waitForOutput(child.stdout, /\n/);
  const typing = setInterval(() => writing.child.stdin.write('typed\n'), 20);
  await firstLineSeen;
  expect(await result).toEqual({ status: 0, stdout: 'typed\ntyped\ntyped\n', stderr: '' });
  clearInterval(typing);
  writing.child.stdin.end();
  expect((await writing.result).status).toBe(0);
});

test('consume reads all partitions by default, and only one with --partition', async () => {
  await cli.out(['topic', 'create', 'three', '--partitions', '3']);
  for (const partition of ['0', '1', '2']) await cli.out(['produce', 'three', '--partition', partition], `p${partition}\n`);
  const all = await cli.out(['consume', 'three', '--from', 'beginning', '--max', '3']);
  expect([...linesOf(all)].sort()).toEqual(['p0', 'p1', 'p2']);
  expect(await cli.out(['consume', 'three', '--from', 'beginning', '--partition', '1', '--idle-exit', '1.5'])).toBe('p1\n');
});

test.each([
  [['consume', 'hours', '--from', 'yesterday'], 2, '--from must be beginning, end, an offset, -N, @MILLISECONDS or @ISO8601'],
  [['consume', 'hours', '--from', '@yesterday'], 2, 'expected a value such as @1700000000000'],
  [['consume', 'hours', '--group', 'g', '--partition', '0'], 2, '--partition cannot be combined with --group'],
  [['consume', 'hours', '--group', 'g', '--from', '-1'], 2, '--from -1 cannot be combined with --group'],
  [['consume', 'hours', '--idle-exit', 'soon'], 2, '--idle-exit must be a positive number of seconds'],
  [['consume', 'hours', '--max', '-1'], 2, '--max'],
  [['consume', 'hours', '--partition', '3'], 1, "topic 'hours' has no partition 3: it only has partition 0"],
  [['consume', 'hour'], 1, "topic 'hour' does not exist; did you mean hours?"],
  [['produce', 'hours', '--acks', '2'], 2, '--acks must be one of 0, 1, all'],
  [['produce', 'hours', '--header', 'h'], 2, '--header must be name=value'],
  [['produce', 'hours', '--key', 'k', '--key-separator', ':'], 2, 'cannot be used together'],
  [['produce', 'hours', '--json', '--key', 'k'], 2, 'put the key in the JSON object'],
  [['produce', 'hours', '--partition', '5'], 1, "topic 'hours' has no partition 5"],
])('rejects %j with an explanation', async (args, status, text) => {
  const result = await cli.run(args, 'x\n');
  expect({ status: result.status, stdout: result.stdout }).toEqual({ status, stdout: '' });
  expect(result.stderr).toContain(text);
});

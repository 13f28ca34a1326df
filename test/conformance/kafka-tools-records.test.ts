import type { ChildProcessWithoutNullStreams } from 'node:child_process';
import { createInterface } from 'node:readline';
import { connect } from '@millrace/client';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { removeDirectoriesAfterwards } from '../support/directory.js';
import { killAll, type RunningNode } from '../support/node-process.mjs';
import { createTopic, kcat, newNode } from './kafka-clients.js';
import { KafkaTools, killKafkaTools, spawnKafkaTool, writeTempFile } from './kafka-tools.js';

// Kafka's command-line tools for producing, consuming and managing groups.

removeDirectoriesAfterwards();

let node: RunningNode;
let tools: KafkaTools;

beforeAll(async () => {
  node = await newNode(['--group-min-session-timeout-ms', '1000']);
  tools = new KafkaTools(node.kafka);
});

afterAll(killAll);
afterAll(killKafkaTools);

describe('kafka-console-producer, kafka-console-consumer', () => {
  const readerArgs = ['parse.key=true', 'key.separator=:', 'parse.headers=true', 'null.marker=NULL'].flatMap((each) => [
    '--reader-property',
    each,
  ]);
  const formatterArgs = ['print.key', 'print.headers', 'print.offset'].flatMap((each) => [
    '--formatter-property',
    `${each}=true`,
  ]);

  test('keys, headers and nulls round-trip', async () => {
    await createTopic(node.gateway, 'typed');
    await tools.expectSuccess(
      'kafka-console-producer',
      ['--topic', 'typed', ...readerArgs],
      'a:b\tключ:значение\na:b\tgone:NULL\n',
    );
    const from = ['--include', 'type.*', '--from-beginning', '--max-messages', '2', '--timeout-ms', '40000'];
    const lines = (await tools.expectSuccess('kafka-console-consumer', [...from, ...formatterArgs])).trim().split('\n');
    expect(lines).toEqual(['Offset:0\ta:b\tключ\tзначение', 'Offset:1\ta:b\tgone\tnull']);
  });

  test('reads nothing from an empty topic with read_committed', async () => {
    await createTopic(node.gateway, 'silent');
    const from = ['--topic', 'silent', '--from-beginning', '--timeout-ms', '1000', '--isolation-level', 'read_committed'];
    expect(await tools.expectSuccess('kafka-console-consumer', from)).toBe('');
  });

  test('a group reset to a timestamp reads from that time', async () => {
    await createTopic(node.gateway, 'timed');
    const client = await connect(node.gateway);
    const producer = client.producer();
    const days = ['2020-01-01', '2020-01-03', '2020-01-05'];
    await Promise.all(days.map((value) => producer.send({ topic: 'timed', value, timestamp: Date.parse(value) })));
    await client.close();
    const of = ['--group', 'timed', '--topic', 'timed'];
    await tools.expectSuccess('kafka-consumer-groups', [
      '--reset-offsets',
      ...of,
      '--to-datetime',
      '2020-01-02T00:00:00.000Z',
      '--execute',
    ]);
    const read = await tools.expectSuccess('kafka-console-consumer', [...of, '--max-messages', '2', '--timeout-ms', '40000']);
    expect(read.trim().split('\n')).toEqual(days.slice(1));
  });
});

test('the perf test tools produce and consume', async () => {
  await createTopic(node.gateway, 'quick', {}, 4);
  const records = ['--topic', 'quick', '--num-records', '100000'];
  const produced = await tools.expectSuccess('kafka-producer-perf-test', [
    ...records,
    '--record-size',
    '100',
    '--throughput',
    '-1',
  ]);
  expect(produced).toContain('100000 records sent');
  const consumed = await tools.expectSuccess('kafka-consumer-perf-test', [...records, '--timeout', '20000']);
  expect(consumed.trim().split('\n').at(-1)?.split(', ')[4]).toBe('100000');
});

/** Collects the JSON events that a verifiable tool prints, as they arrive. */
function eventsOf(child: ChildProcessWithoutNullStreams) {
  const events: Readonly<Record<string, unknown>>[] = [];
  createInterface({ input: child.stdout }).on('line', (line) => {
    if (line.startsWith('{')) events.push(JSON.parse(line));
  });
  return events;
}

const pollOptions = { timeout: 60_000, interval: 100 };

test('kafka-verifiable-consumer members join, leave and die; kafka-consumer-groups shows, resets and deletes their offsets', async () => {
  await createTopic(node.gateway, 'verified', {}, 4);
  const send = (line: string) =>
    Promise.all([0, 1, 2, 3].map((partition) => kcat(node.kafka, ['-P', '-t', 'verified', '-p', `${partition}`], `${line}\n`)));
  const session = ['--session-timeout', '2000', '--reset-policy', 'earliest'];
  const join = async () => {
    const child = await spawnKafkaTool('kafka-verifiable-consumer', node.kafka, [
      ...['--topic', 'verified', '--group-id', 'checked', '--verbose', ...session],
      ...['--command-config', await writeTempFile('heartbeat.interval.ms=200\n')],
    ]);
    const events = eventsOf(child);
    const assigned = () => {
      const last = events.findLast(({ name }) => name === 'partitions_assigned');
      return (last?.['partitions'] as readonly unknown[] | undefined)?.length;
    };
    const values = () => events.filter(({ name }) => name === 'record_data').map(({ value }) => value);
    return { child, assigned, values };
  };
  const [stays, dies] = [await join(), await join()];
  await expect.poll(stays.assigned, pollOptions).toBe(2);
  await expect.poll(dies.assigned, pollOptions).toBe(2);
  await send('early');
  await expect.poll(() => [...stays.values(), ...dies.values()], pollOptions).toEqual(Array(4).fill('early'));
  dies.child.kill('SIGKILL');
  await send('late');
  const late = () => stays.values().filter((value) => value === 'late');
  await expect.poll(late, pollOptions).toEqual(Array(4).fill('late'));
  const group = ['--group', 'checked'];
  const rows = async () =>
    (await tools.expectSuccess('kafka-consumer-groups', ['--describe', ...group])).match(/^checked\s.*$/gm) ?? [];
  await expect
    .poll(rows, pollOptions)
    .toEqual(Array(4).fill(expect.stringMatching(/ verified +\d +2 +2 +0 +\S+ +\/127\.0\.0\.1/)));
  expect(await tools.expectSuccess('kafka-consumer-groups', ['--describe', ...group, '--state'])).toMatch(/ range +Stable +1/);
  // The tool exits with 0 even though the deletion fails.
  expect((await tools.run('kafka-consumer-groups', ['--delete', ...group])).out).toMatch(/GroupNotEmptyException/);
  stays.child.kill('SIGTERM');
  await new Promise((resolve) => stays.child.on('close', resolve));
  expect(await tools.expectSuccess('kafka-consumer-groups', ['--list', '--state'])).toMatch(/checked +Empty/);
  const move = ['--reset-offsets', ...group, '--topic', 'verified', '--to-earliest', '--execute'];
  expect((await tools.expectSuccess('kafka-consumer-groups', move)).match(/^checked +verified +\d +0\s*$/gm)).toHaveLength(4);
  expect(await rows()).toEqual(Array(4).fill(expect.stringMatching(/ verified +\d +0 +2 +2 +-/)));
  const deleteOffsets = ['--delete-offsets', ...group, '--topic', 'verified'];
  expect((await tools.expectSuccess('kafka-consumer-groups', deleteOffsets)).match(/Successful/g)).toHaveLength(4);
  await tools.expectSuccess('kafka-consumer-groups', ['--delete', ...group]);
  expect(await tools.expectSuccess('kafka-groups', ['--list'])).not.toContain('checked');
});

test('kafka-verifiable-producer gets the offset of each record', async () => {
  await createTopic(node.gateway, 'counted');
  const out = await tools.expectSuccess('kafka-verifiable-producer', ['--topic', 'counted', '--max-messages', '3']);
  expect(out.match(/"offset":\d+/g)).toEqual([0, 1, 2].map((offset) => `"offset":${offset}`));
});

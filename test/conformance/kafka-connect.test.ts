import { appendFile, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describeGroups } from '@millrace/protocol/kafka/schema/group-admin';
import { afterAll, expect, test } from 'vitest';
import { newDirectory, removeDirectoriesAfterwards } from '../support/directory.js';
import { KafkaSocket } from '../support/kafka/socket.js';
import { killAll, startNode } from '../support/node-process.mjs';
import { group, Worker } from './connect-worker.js';
import { createTopic } from './kafka-clients.js';
import { killFrameworks } from './kafka-frameworks.js';

// Kafka Connect in distributed mode. Its workers form a group with their own protocol type, share tasks instead of
// partitions, and keep all their state in compacted topics.

removeDirectoriesAfterwards();
afterAll(killFrameworks);
afterAll(killAll);

const pollOptions = { timeout: 60_000, interval: 200 };

test('copies lines from file to file through a topic, surviving a worker crash and a kill -9 of the node', async () => {
  const data = join(await newDirectory(), 'data');
  const options = ['--group-initial-rebalance-delay-ms', '0'];
  const first = await startNode(data, options);
  const kafka = first.kafka;
  await createTopic(first.gateway, 'lines', {}, 2);
  const folder = await newDirectory();
  const [source, sink] = [join(folder, 'source'), join(folder, 'sink')];
  await writeFile(source, '');
  await writeFile(sink, '');
  /** The distinct lines in the sink. Lines whose offsets were not committed before a worker died are written twice. */
  const written = async () => [...new Set((await readFile(sink, 'utf8')).split('\n').filter((line) => line !== ''))].sort();
  const all: string[] = [];
  const append = async (name: string) => {
    const lines = Array.from({ length: 100 }, (_, number) => `${name} ${number}`);
    all.push(...lines);
    await appendFile(source, lines.map((line) => `${line}\n`).join(''));
  };

  const workers = [await Worker.start(kafka), await Worker.start(kafka)] as const;
  for (const worker of workers) await expect.poll(() => worker.get('connectors'), pollOptions).toEqual([]);
  const [dies, stays] = workers;
  const configs = {
    source: { 'connector.class': 'FileStreamSource', file: source, topic: 'lines' },
    sink: { 'connector.class': 'FileStreamSink', file: sink, topics: 'lines' },
  };
  for (const [name, config] of Object.entries(configs))
    await expect.poll(() => stays.connect(name, config), pollOptions).toBe(201);
  await append('early');
  await expect.poll(written, pollOptions).toEqual([...all].sort());
  expect(await groupOf(kafka)).toMatchObject({ protocolType: 'connect', groupState: 'Stable', members: [{}, {}] });

  /** The worker and state of each connector and task. */
  const placements = async () => {
    const states = (await Promise.all(Object.keys(configs).map((name) => stays.get(`connectors/${name}/status`)))) as Status[];
    return states.flatMap((state) => [state?.connector, ...(state?.tasks ?? [])]).map((each) => [each?.worker_id, each?.state]);
  };
  const shared = [
    [dies.address, 'RUNNING'],
    [stays.address, 'RUNNING'],
  ];
  await expect.poll(async () => new Set((await placements()).map(String)), pollOptions).toEqual(new Set(shared.map(String)));
  await dies.kill();
  await expect.poll(placements, pollOptions).toEqual(Array(4).fill([stays.address, 'RUNNING']));
  await append('late');
  await expect.poll(written, pollOptions).toEqual([...all].sort());

  await first.kill('SIGKILL');
  const second = await startNode(data, [...options, '--kafka', kafka]);
  await append('last');
  await expect.poll(written, pollOptions).toEqual([...all].sort());
  await stays.kill();

  // A new worker recovers all connector state from the topics.
  const next = await Worker.start(kafka);
  await expect.poll(() => next.get('connectors'), pollOptions).toEqual(expect.arrayContaining(Object.keys(configs)));
  await append('anew');
  await expect.poll(written, pollOptions).toEqual([...all].sort());
  await next.kill();
  await second.kill('SIGKILL');
});

interface Placement {
  readonly worker_id: string;
  readonly state: string;
}

type Status = { readonly connector: Placement; readonly tasks: readonly Placement[] } | undefined;

async function groupOf(kafka: string) {
  const socket = await KafkaSocket.open(kafka);
  const { groups } = await socket.request(describeGroups, 5, { groups: [group] });
  socket.close();
  return groups[0];
}

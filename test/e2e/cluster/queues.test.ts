import { afterAll, beforeAll, expect, test } from 'vitest';
import { type Client, connect, type QueueOptions, type QueueRecord, text } from '../../../ts/sdk/node/index.js';
import { commandsAt } from '../../support/cli/command.js';
import { ProcessCluster } from '../../support/cluster-process.mjs';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { killAll } from '../../support/node-process.mjs';
import { smallInternalTopics } from '../../support/transactions.js';

// Each test has a topic and a group of the same name. The last one kills a node.

removeDirectoriesAfterwards();

let cluster: ProcessCluster;
let client: Client;
const clients: Client[] = [];
const patience = { timeout: 20_000, interval: 10 };

type Job = QueueRecord<Uint8Array | null, string | null>;

async function connectTo(...nodeIds: number[]): Promise<Client> {
  const connected = await connect(nodeIds.map((nodeId) => cluster.addressesOf(nodeId).gateway));
  clients.push(connected);
  return connected;
}

beforeAll(async () => {
  cluster = await ProcessCluster.start(await newDirectory(), {
    options: [...smallInternalTopics, '--group-share-record-lock-duration-ms', '3000'],
  });
  client = await connectTo(1);
}, 60_000);

afterAll(async () => {
  await Promise.all(clients.map((each) => each.destroy()));
  killAll();
});

const numbers = (count: number) => Array.from({ length: count }, (_, index) => String(index));

async function fill(topic: string, values: readonly string[], partitions = 1): Promise<void> {
  await client.admin.ensureTopic(topic, { partitions });
  const producer = client.producer();
  for (const [index, value] of values.entries()) void producer.write({ topic, partition: index % partitions, value });
  await producer.close();
}

function queueOf(member: Client, name: string, options: Partial<QueueOptions<Uint8Array | null, string | null>> = {}) {
  return member.queue({ group: name, topics: [name], from: 'beginning', valueDeserializer: text.deserialize, ...options });
}

async function next(queue: AsyncIterable<Job>): Promise<Job> {
  return (await queue[Symbol.asyncIterator]().next()).value ?? expect.unreachable();
}

async function lagsOf(groupId: string) {
  return (await client.admin.describeGroup(groupId)).partitions.map(({ lag }) => lag);
}

test('members on different nodes share the records, and each is processed once', async () => {
  await fill('shared', [], 3);
  const errors: unknown[] = [];
  const members = await Promise.all([1, 2, 3].map((nodeId) => connectTo(nodeId)));
  const queues = members.map((member) => queueOf(member, 'shared', { prefetch: 5, onError: (error) => errors.push(error) }));
  const seen = queues.map((): unknown[] => []);
  const runs = queues.map((queue, index) => queue.run({ concurrency: 3, eachMessage: ({ value }) => seen[index]?.push(value) }));
  const assigned = async () =>
    (await client.admin.describeGroup('shared')).members.map(({ assignment }) => assignment[0]?.partitions.length);
  await expect.poll(assigned, patience).toEqual([1, 1, 1]);
  await fill('shared', numbers(90), 3);
  await expect.poll(() => lagsOf('shared'), patience).toEqual([0, 0, 0]);
  await Promise.all([...queues.map((queue) => queue.close()), ...runs]);
  expect([seen.flat().sort(), errors]).toEqual([numbers(90).sort(), []]);
  expect(seen.map(({ length }) => length > 0)).toEqual([true, true, true]);
  expect(await client.admin.describeGroup('shared')).toMatchObject({ type: 'share', state: 'Empty' });
});

test('a released record returns with a higher delivery count, and an acknowledged or rejected one does not', async () => {
  await fill('settled', ['accepted', 'rejected', 'released']);
  const queue = queueOf(client, 'settled');
  const [accepted, rejected, released] = [await next(queue), await next(queue), await next(queue)];
  await released.renew();
  await Promise.all([accepted.acknowledge(), accepted.release(), rejected.reject(), released.release()]);
  const again = await next(queue);
  expect([released, again]).toMatchObject([1, 2].map((deliveryCount) => ({ value: 'released', deliveryCount })));
  await again.acknowledge();
  expect(await lagsOf('settled')).toEqual([0]);
  await queue.close();
});

test('a handler that throws gets the record up to the delivery limit, and its errors are reported', async () => {
  await fill('poison', ['bad']);
  const [counts, errors]: [number[], unknown[]] = [[], []];
  const queue = queueOf(client, 'poison', { onError: (error) => errors.push(error) });
  const eachMessage = ({ deliveryCount }: Job) => Promise.reject(counts.push(deliveryCount));
  const running = queue.run({ eachMessage });
  await queue.ready();
  await expect.poll(() => lagsOf('poison'), patience).toEqual([0]);
  await Promise.all([queue.close(), running]);
  expect([counts, errors.length]).toEqual([[1, 2, 3, 4, 5], 5]);
});

test('by default a new group starts at the end, as of ready()', async () => {
  await fill('late', ['before']);
  const queue = client.queue({ group: 'late', topics: ['late'], valueDeserializer: text.deserialize });
  await queue.ready();
  await fill('late', ['after']);
  expect(await next(queue)).toMatchObject({ value: 'after' });
  await queue.close();
});

test("a closed connection releases its member's records, which can then no longer be acknowledged", async () => {
  await fill('dropped', ['job']);
  const leaving = await connectTo(2);
  await next(queueOf(leaving, 'dropped'));
  await leaving.destroy();
  const queue = queueOf(client, 'dropped');
  const job = await next(queue);
  expect(job).toMatchObject({ value: 'job', deliveryCount: 2 });
  await queue.close();
  await expect(job.acknowledge()).rejects.toMatchObject({ code: 'invalid-record-state' });
});

test('a queue cannot use the id of a consumer group', async () => {
  await fill('taken', []);
  await client.admin.resetGroupOffsets('taken', { to: 'earliest', topics: [{ topic: 'taken' }] });
  await expect(next(queueOf(client, 'taken'))).rejects.toMatchObject({ name: 'GroupError' });
});

test('the group commands show a group, refuse to change it while it is active, and reset it only with --execute', async () => {
  await fill('cli', numbers(4));
  const cli = commandsAt(cluster.gateways.join(','));
  const queue = queueOf(client, 'cli');
  await (await next(queue)).acknowledge();
  const [list, described, active, missing, wrong, noPartition] = await Promise.all([
    cli.out(['group', 'list', '--type', 'share', '--tsv']),
    cli.out(['group', 'describe', 'cli']),
    cli.run(['group', 'reset', 'cli', '--to', 'latest', '--execute']),
    cli.run(['group', 'delete', 'clii']),
    cli.run(['group', 'reset', 'cli', '--to=-5']),
    cli.run(['group', 'reset', 'cli', '--to', '0', '--topic', 'cli:9']),
  ]);
  expect(list).toContain('cli\tshare\tStable\t1\t3\n');
  expect(described).toMatch(
    /^share group cli: Stable, 1 member, lag 3, .*\n\nmember .*\n\w+ .* cli:0\n\ntopic .*\ncli +0 +1 +4 +3 +\w+\n$/,
  );
  expect([active, missing, wrong, noPartition]).toMatchObject([
    { status: 1, stderr: expect.stringContaining('is active') },
    { status: 1, stderr: expect.stringMatching(/'clii' does not exist.*cli/) },
    { status: 2, stderr: expect.stringContaining('use --shift -5') },
    { status: 1, stderr: expect.stringContaining("topic 'cli' has no partition 9") },
  ]);
  await queue.close();
  expect(await cli.out(['group', 'reset', 'cli', '--shift', '-1'])).toMatch(/\ncli +0 +1 +0 +-1\ndry run/);
  expect(await lagsOf('cli')).toEqual([3]);
  expect(await cli.out(['group', 'reset', 'cli', '--topic', 'cli:0', '--to', '3', '--execute'])).toMatch(/\nreset 1 offset\n$/);
  expect(await lagsOf('cli')).toEqual([1]);
});

test("when a member's node is killed, every record is processed, and none again after its acknowledgement", async () => {
  await fill('killed', numbers(60), 3);
  const queue = queueOf(await connectTo(3, 2), 'killed');
  const [acknowledged, processed, repeated] = [new Set<unknown>(), new Set<unknown>(), [] as unknown[]];
  const running = queue.run({
    concurrency: 2,
    eachMessage: async (job) => {
      if (acknowledged.has(job.value)) repeated.push(job.value);
      const isNew = !processed.has(job.value);
      if (processed.add(job.value).size === 20 && isNew) await cluster.node(3).kill('SIGKILL');
      await job.acknowledge();
      acknowledged.add(job.value);
    },
  });
  // Records that were on their way through the killed node return only when their locks expire.
  await expect.poll(() => processed.size, patience).toBe(60);
  await Promise.all([queue.close(), running]);
  expect(repeated).toEqual([]);
});

import { type Client, connect, type GroupConsumer, type GroupConsumerOptions, text } from '@millrace/client';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { partitionOfGroup } from '../../../ts/model/groups/partition-of-group.js';
import { commandsAt, linesOf } from '../../support/cli/command.js';
import { runInProcess } from '../../support/cli/in-process.js';
import type { ProcessCluster } from '../../support/cluster-process.mjs';
import { openClient } from '../../support/groups/websocket-member.js';
import { sharedCluster } from '../../support/shared-nodes.js';

// Consumer groups through the SDK and the CLI, on three nodes. The last test kills one of them.

let cluster: ProcessCluster;
/** Each is connected to a different node. */
let clients: readonly [Client, Client, Client];
const patience = { timeout: 30_000, interval: 5 };

beforeAll(async () => {
  cluster = await sharedCluster();
  clients = (await Promise.all(cluster.gateways.map((gateway) => connect(gateway)))) as [Client, Client, Client];
}, 60_000);

afterAll(() => Promise.all(clients?.map((client) => client.destroy()) ?? []));

/** Creates a topic, and returns a function that appends numbers to its partitions in turn, and returns all numbers so far. */
async function numbersTopic(topic: string, partitions: number, client = clients[0]) {
  await client.admin.createTopic(topic, { partitions });
  const producer = client.producer();
  const numbers: number[] = [];
  return async (count: number) => {
    const added = Array.from({ length: count }, () => numbers.push(numbers.length) - 1);
    await Promise.all(added.map((number) => producer.send({ topic, partition: number % partitions, value: String(number) })));
    return [...numbers];
  };
}

/** Joins the group that is named like the topic, and adds the numbers that it processes to `seen`. */
function join(client: Client, name: string, seen: number[], options: Partial<GroupConsumerOptions<unknown, string | null>> = {}) {
  const events: string[] = [];
  const note = (what: string) => (partitions: readonly unknown[]) => events.push(`${what} ${partitions.length}`);
  const consumer = client.consumer({
    group: name,
    topics: [name],
    from: 'beginning',
    valueDeserializer: text.deserialize,
    onPartitionsAssigned: note('assigned'),
    onPartitionsRevoked: note('revoked'),
    onPartitionsLost: note('lost'),
    ...options,
  });
  const running = consumer.run({ eachMessage: ({ value }) => seen.push(Number(value)) });
  const owns = (count: number) => expect.poll(() => consumer.assignment().length, patience).toBe(count);
  return { consumer, events, running, owns };
}

const sorted = (numbers: readonly number[]) => numbers.toSorted((a, b) => a - b);
const expectAll = (seen: readonly number[], numbers: readonly number[]) =>
  expect.poll(() => sorted(seen), patience).toEqual(numbers);

test('members on different nodes share a topic, only moving partitions are revoked, and clean handovers repeat nothing', async () => {
  const append = await numbersTopic('shared', 6);
  const seen: number[] = [];
  const first = join(clients[0], 'shared', seen);
  await expectAll(seen, await append(60));
  const second = join(clients[1], 'shared', seen);
  await Promise.all([append(60), second.owns(3)]);
  expect(first.events).toEqual(['assigned 6', 'revoked 3']);
  await Promise.all([append(60), first.consumer.close(), second.owns(6)]);
  await expectAll(seen, await append(60));
  expect((await second.consumer.lag()).map(({ lag }) => lag)).toEqual([0, 0, 0, 0, 0, 0]);
  await second.consumer.close();
  const { members, partitions } = await clients[2].admin.describeGroup('shared');
  expect([members, partitions.map(({ offset }) => offset)]).toEqual([[], [40, 40, 40, 40, 40, 40]]);
});

test('the partitions of a member whose connection closes move at once, and a static member gets its own back', async () => {
  await numbersTopic('moving', 4);
  const staying = join(clients[0], 'moving', []);
  const [dynamic, original] = await Promise.all([connect(cluster.gateways[1]), connect(cluster.gateways[1])]);
  await join(dynamic, 'moving', []).owns(2);
  await dynamic.destroy();
  // The test would time out before the session does.
  await staying.owns(4);
  const before = join(original, 'moving', [], { groupInstanceId: 'i' });
  await before.owns(2);
  const [assignment, events] = [before.consumer.assignment(), [...staying.events]];
  await original.destroy();
  const after = join(clients[2], 'moving', [], { groupInstanceId: 'i' });
  await after.owns(2);
  expect([after.consumer.assignment(), staying.events]).toEqual([assignment, events]);

  // A static member outlasts its consumer, and would keep the next file from using this cluster.
  const { memberId } = after.consumer;
  await Promise.all([staying.consumer.close(), after.consumer.close()]);
  const socket = await openClient(cluster.addressesOf(1).gateway);
  await socket.request({ leaveGroup: { groupId: 'moving', memberId } });
  socket.close();
});

test('another member takes over from a stuck one, which joins again when its loop continues', async () => {
  const numbers = await (await numbersTopic('stuck', 2))(10);
  const errors: unknown[] = [];
  const options = { group: 'stuck', topics: ['stuck'], from: 'beginning', maxPollIntervalMs: 200 } as const;
  const stuck = clients[0].consumer({ ...options, onError: (error) => errors.push(error) });
  const records = stuck[Symbol.asyncIterator]();
  const { value: record } = await records.next();
  const seen: number[] = [];
  const other = join(clients[1], 'stuck', seen);
  await expectAll(seen, numbers);
  expect(errors).toMatchObject([{ code: 'max-poll-interval-exceeded', partition: record.partition, offset: 0 }]);
  await expect(stuck.commit()).rejects.toMatchObject({ code: 'commit-failed' });
  void records.next();
  await other.owns(1);
  await Promise.all([stuck.close(), other.consumer.close()]);
});

test('a regular expression follows topics that are created, grown, deleted and recreated, but no internal ones', async () => {
  const seen: number[] = [];
  const member = join(clients[1], 'pattern', seen, { topics: [/^LOGS\./i, /^__/] });
  await member.consumer.ready();
  await numbersTopic('catalogs.a', 1);
  await expectAll(seen, await (await numbersTopic('logs.a', 1))(5));
  await clients[0].admin.createPartitions('logs.a', 2);
  await member.owns(2);
  await member.consumer.commit();
  await clients[0].admin.deleteTopic('logs.a');
  seen.length = 0;
  // Anomaly 24: the offset in the deleted topic must not make the group skip records of the new one.
  await expectAll(seen, await (await numbersTopic('logs.a', 1))(8));
  await member.owns(1);
  await member.consumer.close();
  await member.running;
});

test.each([
  ['invalid-regular-expression', { topics: [/a(?=b)/] }],
  ['unsupported-assignor', { assignor: 'sticky' as 'range' }],
])('a join that fails with %s rejects run, and creates no group', async (code, options) => {
  await expect(join(clients[1], 'invalid', [], options).running).rejects.toMatchObject({ code, name: 'InvalidArgumentError' });
  await expect(clients[1].admin.describeGroup('invalid')).rejects.toMatchObject({ code: 'group-id-not-found' });
});

test('the coordinator rejects the transaction of a former owner, so each record is copied once', async () => {
  const append = await numbersTopic('input', 1);
  await numbersTopic('output', 1);
  await append(3);
  const options = { group: 'copiers', topics: ['input'], from: 'beginning', autoCommit: false } as const;
  const copyOneBatch = async (
    client: Client,
    transactionalId: string,
    beforeCommit?: (consumer: GroupConsumer) => Promise<void>,
  ) => {
    const consumer = client.consumer(options);
    for await (const { records } of consumer.batches()) {
      await client.producer({ transactionalId }).transaction(async (tx) => {
        for (const { value } of records) await tx.send({ topic: 'output', value });
        tx.sendOffsets({ consumer });
        await beforeCommit?.(consumer);
      });
      break;
    }
    await consumer.close();
  };
  const slow = await connect(cluster.gateways[1], { closeTimeoutMs: 0 });
  const zombie = copyOneBatch(slow, 'zombie', async (consumer) => {
    await consumer.close();
    await copyOneBatch(clients[2], 'successor');
  });
  await expect(zombie).rejects.toMatchObject({ name: 'TransactionAbortedError', cause: { code: 'unknown-member-id' } });
  await slow.close();
  const copies: number[] = [];
  join(clients[0], 'output', copies);
  await expectAll(copies, [0, 1, 2]);
  expect((await clients[0].admin.fetchOffsets('copiers')).get('input')?.get(0)?.offset).toBe(3);
});

test('consume --group continues exactly after the last record that the previous run printed', async () => {
  const numbers = await (await numbersTopic('printed', 2))(10);
  const consume = async (...args: readonly string[]) =>
    linesOf(
      await commandsAt(cluster.gateways[1] ?? '', [], runInProcess).out([
        'consume',
        'printed',
        '--group',
        'cli',
        '--from',
        'beginning',
        ...args,
      ]),
    );
  const first = await consume('--max', '7');
  const rest = await consume('--idle-exit', '0.05');
  expect([first.length, sorted([...first, ...rest].map(Number))]).toEqual([7, numbers]);
  expect((await clients[0].admin.describeGroup('cli')).partitions.map(({ lag }) => lag)).toEqual([0, 0]);
});

test("when the coordinator's node is killed, its member rejoins elsewhere, and the other member keeps its partitions", async () => {
  const [offsets] = await clients[0].admin.listTopics(['__consumer_offsets']);
  const victim = offsets?.partitions[partitionOfGroup('failover', 3)]?.leaderId ?? 0;
  const survivor = clients[victim % 3] as Client;
  const append = await numbersTopic('failover', 2, survivor);
  const moving = await connect([cluster.addressesOf(victim).gateway, ...cluster.gateways]);
  const seen: number[] = [];
  const staying = join(survivor, 'failover', seen);
  await staying.owns(2);
  const { memberId } = staying.consumer;
  const rejoining = join(moving, 'failover', seen);
  await rejoining.owns(1);
  await expectAll(seen, await append(10));
  await Promise.all([staying.consumer.commit(), rejoining.consumer.commit()]);
  await cluster.node(victim).kill('SIGKILL');
  await expect.poll(() => rejoining.events, patience).toEqual(['assigned 1', 'lost 1', 'assigned 1']);
  await expectAll(seen, await append(10));
  expect([staying.consumer.memberId, staying.events.filter((event) => event.startsWith('lost'))]).toEqual([memberId, []]);
  await moving.close();
});

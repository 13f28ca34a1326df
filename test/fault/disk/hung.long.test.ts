// Kafka's own clients while disks hang or stall. Each test notes how long its clients waited.

import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { readdirSync, readFileSync } from 'node:fs';
import { createConnection } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { connect } from '@millrace/client';
import { expect, onTestFinished, test } from 'vitest';
import { confluentKafka, java } from '../../conformance/client-libraries.js';
import { SdkLoad } from '../../e2e/cluster/sdk-load.js';
import { removeDirectoriesAfterwards } from '../../support/directory.js';
import type { Driver } from '../../support/driver.mjs';
import { installTransactor } from '../../support/transactions/transactors.mjs';
import { patience, startOnFaultyDisks } from './hung-cluster.js';

removeDirectoriesAfterwards();

/** With three partitions of __consumer_offsets, each node coordinates one of these groups. */
const groups = ['a', 'b', 'c'];
const groupOptions = ['--offsets-topic-num-partitions', '3', '--group-initial-rebalance-delay-ms', '0'];

/**
 * Stops a process's data threads with ptrace, as a system call that does not return would. Returns a function that resumes them.
 *
 * Each is stopped in its event loop's epoll_pwait. Elsewhere it may hold one of Node's own locks, such as that of a message port,
 * and the cluster thread would then stop too. A thread that waits for a disk holds none of those.
 */
function blockDataThreads(pid: number, count: number): () => void {
  const tasks = `/proc/${pid}/task`;
  const read = (id: string, file: string) => readFileSync(`${tasks}/${id}/${file}`, 'utf8');
  const cpuTime = (id: string) => Number.parseInt(read(id, 'schedstat'), 10);
  // Node gives all its workers the same name, and the data threads are the busiest of them.
  const threads = readdirSync(tasks)
    .filter((id) => read(id, 'comm') === 'WorkerThread\n')
    .sort((a, b) => cpuTime(b) - cpuTime(a));
  expect(threads.length).toBeGreaterThanOrEqual(count);
  const [ptrace, epoll] = process.arch === 'x64' ? [101, 281] : [117, 22];
  const [seize, interrupt, detach, anyThread] = [0x4206, 0x4207, 17, 0x40000000];
  // The threads resume when the tracer exits.
  const script = `
    sub trace { syscall(${ptrace}, $_[0], $id + 0, 0, 0) == 0 or die $! }
    for $id (@ARGV) {
      trace(${seize}); trace(${interrupt}); waitpid($id, ${anyThread});
      open(my $call, '<', "${tasks}/$id/syscall") or die $!;
      next if <$call> =~ /^${epoll} /;
      trace(${detach}); select(undef, undef, undef, 0.001); redo;
    }
    <STDIN>`;
  const tracer = spawn('perl', ['-e', script, ...threads.slice(0, count)], { stdio: ['pipe', 'inherit', 'inherit'] });
  onTestFinished(() => void tracer.stdin.end());
  return () => tracer.stdin.end();
}

/** Resolves once more records are acknowledged than can have been on their way. */
async function producerProgress(client: Driver): Promise<void> {
  const before = await client.call<number>('acked');
  await expect.poll(() => client.call<number>('acked'), patience).toBeGreaterThan(before + 200);
}

/** Opens connections and ends them. The node must close each one, whichever thread it was meant for. */
async function expectNoHeldConnection(address: string): Promise<void> {
  const [host, port] = address.split(':');
  const sockets = Array.from({ length: 20 }, () => createConnection(Number(port), host).on('error', () => undefined));
  for (const socket of sockets) socket.resume().end();
  await expect.poll(() => sockets.filter(({ closed }) => !closed).length, patience).toBe(0);
}

async function timed(work: Promise<unknown>): Promise<string> {
  const startMs = performance.now();
  await work;
  return `${((performance.now() - startMs) / 1000).toFixed(1)} s`;
}

test.for([
  { name: 'the leader', leader: 1, options: [] },
  { name: 'a follower', leader: 2, options: [] },
  { name: 'the leader, with one shard and no io_uring', leader: 1, options: ['--shards', '1', '--io', 'fallback'] },
  { name: 'the leader of a buffered topic', leader: 1, options: [], configs: { durability: 'buffered' } },
  { name: 'the leader, with one data thread blocked', leader: 1, options: [], blockedCount: 1 },
  { name: 'the leader, with all data threads blocked', leader: 1, options: [], blockedCount: 2 },
])('clients that were bootstrapped through a hung node go on: $name', async (variant, { annotate }) => {
  const { cluster, disks, observer, topicLedBy, awaitFullIsr } = await startOnFaultyDisks(1, [
    ...groupOptions,
    ...variant.options,
  ]);
  const hung = cluster.node(1);
  const topic = await topicLedBy(variant.leader, variant.configs);
  const clients = await Promise.all([java, confluentKafka].map(({ open }) => open(hung.kafka)));
  onTestFinished(async () => void (await Promise.all(clients.map((client) => client.kill()))));
  for (const [index, client] of clients.entries()) {
    await client.call('begin', { topic });
    for (const name of groups) await client.call('join', { member: name, group: `${index}${name}`, topic, sessionMs: 45_000 });
  }
  let end = 0;
  const commitProgress = async (index: number) => {
    for (const name of groups) {
      const committed = async () => (await observer.admin.fetchOffsets(`${index}${name}`)).get(topic)?.get(0)?.offset ?? 0;
      await expect.poll(committed, patience).toBeGreaterThan(end + 1000);
    }
  };
  await Promise.all(clients.flatMap((client, index) => [producerProgress(client), commitProgress(index)]));

  end = (await observer.admin.listOffsets(topic, 'end'))[0]?.offset ?? 0;
  await disks[0]?.hang();
  const resume = variant.blockedCount === undefined ? undefined : blockDataThreads(hung.pid, variant.blockedCount);
  const waits = await Promise.all(
    [...clients.map(producerProgress), ...clients.map((_, index) => commitProgress(index))].map(timed),
  );
  await annotate(
    `Java and librdkafka produced after ${waits.slice(0, 2).join(' and ')}, and committed after ${waits.slice(2).join(' and ')}`,
  );
  await Promise.all(clients.map(producerProgress));
  await Promise.all([hung.kafka, hung.gateway].map(expectNoHeldConnection));
  if (variant.blockedCount !== 2) {
    // By now the filesystem's own journal waits for the device, so a data thread that wrote to a file would block.
    await sleep(8000);
    const listing = async () => (await promisify(execFile)('kcat', ['-L', '-b', hung.kafka, '-t', topic, '-m', '20'])).stdout;
    await expect.poll(listing, patience).toMatch(/leader [23],/);
  }

  resume?.();
  await disks[0]?.release();
  await awaitFullIsr(topic);
  const acks = await Promise.all(clients.map((client) => client.call<readonly (readonly [number, number])[]>('end')));
  const log =
    (await clients[0]?.call<readonly { value: string }[]>('read', { topic, partition: 0, from: 'beginning', at: 0 })) ?? [];
  expect(log.length).toBe(acks.flat().length);
  expect(acks.flat().filter(([number, offset]) => log[offset]?.value !== String(number))).toEqual([]);
});

test('an idle partition whose leader has hung unnoticed by clients takes a write', async ({ annotate }) => {
  const { cluster, disks, topicLedBy } = await startOnFaultyDisks(1);
  const topic = await topicLedBy(1);
  await disks[0]?.hang();
  const kcat = spawn('kcat', ['-P', '-b', cluster.node(1).kafka, '-t', topic], {
    stdio: ['pipe', 'ignore', 'ignore'],
    ...patience,
  });
  kcat.stdin.end('only\n');
  await annotate(`the write took ${await timed(once(kcat, 'exit'))}`);
  expect(kcat.exitCode).toBe(0);
});

test.for([
  { stallMs: 4000, disksCount: 3 },
  { stallMs: 4000, disksCount: 1 },
  { stallMs: 8000, disksCount: 3 },
])('stalls of $stallMs ms on $disksCount disks change no controller and no leader', async ({ stallMs, disksCount }) => {
  const { disks, observer } = await startOnFaultyDisks(disksCount);
  await observer.admin.createTopic('t', { partitions: 3 });
  const load = new SdkLoad(observer, 't', 3);
  onTestFinished(() => load.stop());
  await load.progress();
  const leadership = async () => {
    const { controllerId, quorum } = await observer.admin.describeCluster();
    const { partitions } = await observer.admin.describeTopic('t');
    // A stall that is longer than replica.lag.time.max.ms may shrink the ISR for a moment.
    const leaders = partitions.map(({ leaderId, leaderEpoch }) => ({ leaderId, leaderEpoch }));
    return { controllerId, quorumEpoch: quorum?.epoch, partitions: stallMs < 5000 ? partitions : leaders };
  };
  const before = await leadership();
  expect(before.quorumEpoch).toBeDefined();
  for (let round = 0; round * stallMs < 16_000; round++) {
    await Promise.all(disks.map((disk) => disk.hang()));
    // The metadata log must have something to write.
    const created = observer.admin.createTopic(`t${round}`, { partitions: 1 });
    await sleep(stallMs);
    await Promise.all(disks.map((disk) => disk.release()));
    await created;
    expect(await leadership()).toEqual(before);
    // A single disk that stalls for 70 % of the time counts as hung.
    if (disksCount === 1) await sleep(stallMs);
  }
  await load.finish();
});

test.for([{ stallMs: 2500 }, { stallMs: 7000 }])(
  'every node stays ready while all disks stall for $stallMs ms at a time and writes go on',
  async ({ stallMs }) => {
    const { cluster, disks, observer, topicLedBy } = await startOnFaultyDisks(3);
    const [topic, producer] = [await topicLedBy(1), observer.producer()];
    await producer.send({ topic, value: 'before' });
    for (const disk of disks) disk.stallRepeatedly(stallMs, 200);
    let isWriting = true;
    const write = async () => {
      // A node judges its disk by the last 15 s.
      for (const endMs = performance.now() + 20_000; performance.now() < endMs;) await producer.send({ topic, value: 'slow' });
      isWriting = false;
    };
    const refusals = new Set<string>();
    const probe = async (nodeId: number) => {
      while (isWriting) {
        const response = await fetch(`${cluster.node(nodeId).url}/readyz`);
        const body = await response.text();
        if (!response.ok) refusals.add(`node ${nodeId}: ${response.status} ${body}`);
        await sleep(200);
      }
    };
    await Promise.all([write(), ...cluster.nodeIds.map(probe)]);
    expect([...refusals]).toEqual([]);
  },
);

test('a hung leader whose memory is full of requests still directs clients to its successor', async ({ annotate }) => {
  const { cluster, disks, observer, topicLedBy } = await startOnFaultyDisks(1, ['--shards', '1', '--memory', '64MiB']);
  const { kafka, gateway } = cluster.node(1);
  const topic = await topicLedBy(1);
  await disks[0]?.hang();
  const [producersCount, recordsCount] = [8, 150];
  const producers = Array.from({ length: producersCount }, async () => {
    const options = ['-P', '-b', kafka, '-t', topic, '-X', 'enable.idempotence=true'];
    const kcat = spawn('kcat', [...options, '-E'], {
      stdio: ['pipe', 'ignore', 'ignore'],
      timeout: 60_000,
      killSignal: 'SIGKILL',
    });
    kcat.stdin.end(`${'x'.repeat(100_000)}\n`.repeat(recordsCount));
    return (await once(kcat, 'exit'))[0];
  });
  await annotate(`the writes took ${await timed(Promise.all(producers))}`);
  expect(await Promise.all(producers)).toEqual(Array(producersCount).fill(0));
  expect((await observer.admin.listOffsets(topic, 'end'))[0]?.offset).toBe(producersCount * recordsCount);
  expect((await promisify(execFile)('kcat', ['-L', '-b', kafka, '-t', topic])).stdout).toMatch(/leader [23],/);
  const client = await connect(gateway);
  onTestFinished(() => client.destroy());
  await client.producer().send({ topic, value: 'last' });
});

test('transactions commit although their coordinator and their partition are on the hung node', async ({ annotate }) => {
  const { cluster, disks, observer, topicLedBy } = await startOnFaultyDisks(1, ['--transaction-state-log-num-partitions', '3']);
  const topic = await topicLedBy(1);
  const starters = await Promise.all((['java', 'librdkafka'] as const).map((library) => installTransactor(library)));
  const clients = starters.map((start) => start(cluster.node(1).kafka));
  onTestFinished(async () => void (await Promise.all(clients.map((client) => client.kill()))));
  await clients[0]?.call('init', { id: 'first', timeoutMs: 60_000 });
  const { partitions } = await observer.admin.describeTopic('__transaction_state');
  // A one-letter ID belongs to the partition of its character code, and that of "c" is a multiple of 3.
  const letter = 'c'.charCodeAt(0) + partitions.findIndex(({ leaderId }) => leaderId === 1);
  const send = (client: Driver) => client.call('send', { writes: [{ topic, partition: 0, key: null, value: 'v' }] });
  for (const [index, client] of clients.entries()) {
    await client.call('init', { id: String.fromCharCode(letter + 3 * index), timeoutMs: 60_000 });
    await client.call('begin');
    await send(client);
  }
  await disks[0]?.hang();
  const waits = await Promise.all(clients.map((client) => timed(client.call('commit'))));
  await annotate(`Java and librdkafka committed after ${waits.join(' and ')}`);
  for (const client of clients) {
    await client.call('begin');
    await send(client);
    await client.call('commit');
  }
});

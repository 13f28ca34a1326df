import { execFile, execFileSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import type { Client } from '@millrace/client';
import { systemClock } from '@millrace/common/clock';
import { deleteRecords } from '@millrace/protocol/kafka/schema/topics';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { type KafkaBroker, startKafkaFromJars } from '../../bench/peers/kafka.js';
import { isAvailable } from '../../bench/peers/outcome.js';
import { SourceCluster } from '../../ts/kafka-client/cluster.js';
import type { ConnectionSettings } from '../../ts/kafka-client/connection.js';
import { writeRecord } from '../../ts/load/driver.js';
import { KafkaDriver } from '../../ts/load/kafka-driver.js';
import { noFindings } from '../../ts/load/records.js';
import type { LoadResult } from '../../ts/load/result.js';
import { installedJars } from '../conformance/java.js';
import { newDirectory, removeDirectoriesAfterwards } from '../support/directory.js';
import { freeze } from '../support/freeze.js';
import { killAll, type RunningNode } from '../support/node-process.mjs';
import { initSecureCluster } from '../support/security/init.js';
import { releaseFile } from './release.js';

// `millrace load` from the unpacked tarball, with no compiler or Node.js on its PATH. Every fault is planted from outside.

removeDirectoriesAfterwards();
let directory: string;
beforeAll(async () => {
  directory = await newDirectory();
  execFileSync('tar', ['-xzf', releaseFile(/linux-.*\.tar\.gz$/), '-C', directory, '--strip-components=1']);
  execFileSync('sh', ['-c', 'mkdir path && ln -s $(which readlink dirname) path'], { cwd: directory });
});

/** A cluster, as the command and the test reach it. */
interface Subject {
  readonly options: readonly string[];
  readonly environment: Readonly<Record<string, string>>;
  readonly kafka: ConnectionSettings;
  readonly pids: readonly number[];
  /** Kills the leader of some partitions with SIGKILL, and starts it again. */
  crash(): Promise<void>;
}

function startLoad({ options, environment }: Subject, more: string) {
  const args = ['load', ...options, ...`--json --rate 200 --record-size 100 --warmup 0 --partitions 3 ${more}`.split(' ')];
  const { promise: finished, resolve } = Promise.withResolvers<{ status: number | null; stdout: string; stderr: string }>();
  const env = { PATH: join(directory, 'path'), ...environment };
  const child = execFile(join(directory, 'bin/millrace'), args, { env }, (_, stdout, stderr) =>
    resolve({ status: child.exitCode, stdout, stderr }),
  );
  onTestFinished(() => void child.kill('SIGKILL'));
  const result = async (status: number): Promise<LoadResult> => {
    const { status: actual, stderr } = await finished;
    expect(actual, stderr).toBe(status);
    return JSON.parse((await finished).stdout);
  };
  return { pid: child.pid ?? 0, finished, result };
}

/** Waits until the load has written to its topic, and returns that topic with the first value of partition 0. */
async function firstRecord({ kafka }: Subject) {
  const cluster = new SourceCluster(kafka, systemClock);
  const driver = new KafkaDriver(kafka, { onFailure: () => undefined, onNote: () => undefined });
  onTestFinished(() => driver.close().then(() => cluster.close()));
  const topics = async () => [...(await cluster.metadata()).topics.keys()].filter((name) => name.startsWith('millrace-load-'));
  await expect.poll(topics, { timeout: 120_000 }).toContainEqual(expect.stringMatching(/-0-0$/));
  const topic = (await topics()).find((name) => name.endsWith('-0-0')) ?? '';
  const { promise, resolve } = Promise.withResolvers<Uint8Array>();
  await driver.openReader({ topic, partitions: [0] }, (bytes, from, end) => resolve(Uint8Array.from(bytes.subarray(from, end))));
  return { cluster, driver, topic, topics, value: await promise };
}

function findsPlantedFaults(subjectOf: () => Subject, expected: Partial<LoadResult['cluster']>): void {
  test('a freeze of one second shows in the percentiles, and causes no findings', async () => {
    const subject = subjectOf();
    const load = startLoad(subject, '--duration 10');
    const { topics } = await firstRecord(subject);
    await Promise.all(subject.pids.map(freeze));
    await setTimeout(1000);
    for (const pid of subject.pids) process.kill(pid, 'SIGCONT');
    const { cluster, latency, findings, records } = await load.result(0);
    expect({ cluster, findings, records }).toMatchObject({
      cluster: expected,
      findings: noFindings(),
      records: { delivered: 2000 },
    });
    // A tenth of the records were due during the freeze. A generator that waited for the cluster would delay only one of them.
    for (const measured of [latency.acknowledgement, latency.endToEnd]) expect(measured?.p99Ms).toBeGreaterThan(850);
    await expect.poll(topics, { timeout: 60_000 }).toEqual([]);
  });

  test('a deleted record and a copied record are reported', async () => {
    const subject = subjectOf();
    const load = startLoad(subject, '--duration 10 --subscriptions 0');
    const { cluster, driver, topic, topics, value } = await firstRecord(subject);
    // The command reads its records after writing them, and cannot get there while it is stopped.
    await freeze(load.pid);
    await writeRecord(await driver.openWriter(topic, 3), value);
    const leader = (await cluster.metadata([topic])).topics.get(topic)?.leaders.get(1)?.broker ?? '';
    const request = { topics: [{ name: topic, partitions: [{ partitionIndex: 1, offset: 1 }] }], timeoutMs: 30_000 };
    const deleteFirst = async () =>
      (await cluster.connection(leader).request(deleteRecords, [0, 2], () => request)).topics[0]?.partitions;
    await expect.poll(deleteFirst, { timeout: 30_000 }).toMatchObject([{ errorCode: 0, lowWatermark: 1 }]);
    process.kill(load.pid, 'SIGCONT');
    const { findings, examples } = await load.result(7);
    expect(findings).toEqual({ ...noFindings(), lost: 1, duplicated: 1 });
    expect(examples).toContain('lost: record 0 of producer 0 in partition 1');
    await expect.poll(topics, { timeout: 60_000 }).toEqual([]);
  });

  test('a broker that is killed and restarted causes retries, but no findings', async () => {
    const subject = subjectOf();
    const load = startLoad(subject, '--duration 15 --producers 2');
    const { topics } = await firstRecord(subject);
    await subject.crash();
    const { findings, records, notes } = await load.result(0);
    expect({ findings, records }).toMatchObject({ findings: noFindings(), records: { acknowledged: 3000, delivered: 3000 } });
    expect(notes.join()).toMatch(/retried|lost its connection|Metrics of node/);
    await expect.poll(topics, { timeout: 60_000 }).toEqual([]);
  });
}

describe('three secured nodes', () => {
  const nodeIds = [1, 2, 3];
  const password = 'password-of-the-load-test';
  let cluster: Awaited<ReturnType<typeof initSecureCluster>>;
  let nodes: RunningNode[];
  let admin: Client;
  const allow = (user: string, operations: readonly ('create' | 'write' | 'read' | 'delete' | 'describe-configs')[]) =>
    admin.admin.createAcls(
      operations.map((operation) => ({
        principal: `User:${user}`,
        operation,
        resourceType: 'topic',
        resourceName: 'millrace-load-',
        patternType: 'prefixed',
      })),
    );

  beforeAll(async () => {
    cluster = await initSecureCluster();
    nodes = await Promise.all(nodeIds.map((nodeId) => cluster.start(nodeId)));
    admin = await cluster.connect(nodeIds);
    writeFileSync(join(directory, 'ca.pem'), cluster.ca);
    for (const user of ['tester', 'unauthorized', 'writer']) await admin.admin.createUser(user, password);
    await allow('tester', ['create', 'write', 'read', 'delete', 'describe-configs']);
    await allow('writer', ['create', 'write', 'delete']);
    const describeCluster = { operation: 'describe', resourceType: 'cluster', resourceName: 'kafka-cluster' } as const;
    await admin.admin.createAcls([{ principal: 'User:*', ...describeCluster }]);
  });
  afterAll(() => admin.close().finally(killAll));

  describe.each(['websocket', 'kafka'] as const)('over %s', (protocol) => {
    const subjectOf = (username = 'tester'): Subject => {
      const bootstrap = nodes.map(({ kafka }) => kafka.replace(/^\w+:\/\//, ''));
      return {
        options: protocol === 'kafka' ? ['--kafka', bootstrap.join()] : ['--bootstrap', nodeIds.map(cluster.gatewayOf).join()],
        environment: { MILLRACE_SSL_CA: join(directory, 'ca.pem'), MILLRACE_USER: username, MILLRACE_PASSWORD: password },
        kafka: { bootstrap, ssl: { ca: cluster.ca }, sasl: { mechanism: 'SCRAM-SHA-256', username: 'tester', password } },
        pids: nodes.map(({ pid }) => pid),
        async crash() {
          await nodes[0]?.kill('SIGKILL');
          nodes[0] = await cluster.start(1);
        },
      };
    };

    findsPlantedFaults(subjectOf, { system: 'Millrace', protocol, nodesCount: 3, isSynced: true });

    test.each([
      ['unauthorized', /cannot create the topic millrace-load-/],
      ['writer', /cannot (start a consumer|read a record)/],
    ])('the missing permission of the user %s is reported before any load', async (username, message) => {
      const { status, stdout, stderr } = await startLoad(subjectOf(username), '--duration 10').finished;
      expect({ status, stdout, stderr }).toEqual({ status: 1, stdout: '', stderr: expect.stringMatching(message) });
      expect(stderr).not.toMatch(/by hand|connecting the clients/);
    });
  });
});

describe('Apache Kafka', () => {
  let broker: KafkaBroker;
  beforeAll(async () => {
    const started = await startKafkaFromJars(await installedJars('kafka-server'), await newDirectory());
    if (!isAvailable(started)) throw new Error(started.unavailable);
    broker = started.value;
  });
  afterAll(() => broker.end('SIGKILL'));

  const subjectOf = (): Subject => ({
    options: ['--kafka', broker.address],
    environment: {},
    kafka: { bootstrap: [broker.address] },
    pids: [broker.pid],
    async crash() {
      await broker.end('SIGKILL');
      broker = await broker.restart();
    },
  });
  findsPlantedFaults(subjectOf, { system: 'Apache Kafka or compatible', isSynced: false });
});

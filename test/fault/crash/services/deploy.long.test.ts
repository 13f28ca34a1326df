// Request servers and queue workers on a secured cluster, under steady load, with default settings and handlers of 1 ms to 40 s
// or more.

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { type Client, connect, text } from '@millrace/client';
import { appendTo } from '@millrace/common/collections';
import { afterAll, test } from 'vitest';
import { ProcessCluster } from '../../../support/cluster-process.mjs';
import { newDirectory, removeDirectoriesAfterwards } from '../../../support/directory.js';
import { killAll } from '../../../support/node-process.mjs';
import { password, securityOptions } from '../../../support/security/secured-node.js';

removeDirectoriesAfterwards();
afterAll(killAll);

const patience = { timeout: 90_000 };
const partitions = 6;
const perSecond = 40;
const durationsMs = [1, 1, 1, 5, 20, 1, 100, 1, 1, 1500, 1];

/** One call of a handler. The number of values sent so far serves as the clock. */
interface HandlerCall {
  readonly pid: number | undefined;
  readonly partition: number;
  finishedAt?: number;
}

class Load {
  readonly runs = new Map<number, HandlerCall[]>();
  readonly unfinished = new Set<number>();
  readonly failures: string[] = [];
  readonly reportedErrors: string[] = [];
  readonly kills: (() => void)[] = [];
  sentCount = 0;
  readonly #kind: string;
  readonly #send: (record: { topic: string; partition: number; value: string }, durationMs: number) => Promise<unknown>;
  readonly #sends: Promise<unknown>[] = [];

  constructor(kind: string, client: Client) {
    const producer = client.producer();
    this.#kind = kind;
    this.#send = async (record, durationMs) => {
      if (kind === 'jobs') return producer.send(record);
      const options = { valueDeserializer: text.deserialize, ...(durationMs > 20_000 && { timeoutMs: 300_000 }) };
      const { value } = await client.request(record, options);
      return value === record.value || this.failures.push(`${record.value} got ${value}`);
    };
  }

  send(durationMs = durationsMs[this.sentCount % durationsMs.length] as number): void {
    const id = this.sentCount++;
    this.unfinished.add(id);
    const sent = this.#send({ topic: this.#kind, partition: id % partitions, value: `${id} ${durationMs}` }, durationMs);
    this.#sends.push(sent.catch((error) => this.failures.push(`${id} failed with ${error}`)));
  }

  /** Sends a slow value to each partition, and lets the load run for a second. */
  async sendSlow(durationMs: number): Promise<void> {
    for (let count = 0; count < partitions; count++) this.send(durationMs);
    await sleep(1_000);
  }

  /** Waits for everything that has been sent so far. */
  async settle(): Promise<void> {
    const end = this.sentCount;
    await Promise.all(this.#sends.splice(0));
    while (this.failures.length === 0 && [...this.unfinished].some((id) => id < end)) await sleep(100);
  }

  /** Removes and returns the handler calls whose request or job ran again later. */
  takeRepeated(): readonly HandlerCall[] {
    return [...this.runs.values()].flatMap((runs) => runs.splice(0, runs.length - 1));
  }

  async start(gateways: readonly string[]) {
    const program = fileURLToPath(new URL('service.mjs', import.meta.url));
    const child = spawn(process.execPath, [program, this.#kind, gateways.join(), password], {
      stdio: ['pipe', 'pipe', 'inherit'],
    });
    const [{ pid }, ready] = [child, Promise.withResolvers<number>()];
    this.kills.push(() => child.kill('SIGKILL'));
    createInterface(child.stdout).on('line', (line) => {
      const [event, id] = [line.split(' ')[0], Number(line.split(' ')[1])];
      if (event === 'ready') ready.resolve(id);
      else if (event === 'start') appendTo(this.runs, id, { pid, partition: id % partitions });
      else if (event === 'finish') {
        for (const run of this.runs.get(id) ?? []) if (run.pid === pid) run.finishedAt ??= this.sentCount;
        this.unfinished.delete(id);
      } else this.reportedErrors.push(line);
    });
    return { child, exited: once(child, 'exit'), nodeId: await ready.promise };
  }
}

test.concurrent.for(['requests', 'jobs'])(
  '%s: deploys repeat and fail nothing, and a freeze or a crash repeats only what was running or had just finished',
  { timeout: 300_000 },
  async (kind, { expect, onTestFinished }) => {
    const options = [...(await securityOptions()), '--shards', '2'];
    const cluster = await ProcessCluster.start(await newDirectory(), { size: 3, options });
    const client = await connect(cluster.gateways, { auth: { username: 'admin', password } });
    for (const topic of [kind, `${kind}.replies`]) await client.admin.createTopic(topic, { partitions, replicationFactor: 3 });
    const load = new Load(kind, client);
    const startAt = (index: number) => load.start([...cluster.gateways.slice(index), ...cluster.gateways.slice(0, index)]);
    const describe = () => client.admin.describeGroup(kind);
    const untilMembers = (count: number) =>
      expect
        .poll(async () => (await describe()).members.map(({ assignment }) => assignment.length), patience)
        .toEqual(Array(count).fill(1));
    const services = await Promise.all([0, 1, 2].map(startAt));
    const timer = setInterval(() => load.send(), 1_000 / perSecond);
    onTestFinished(async () => {
      clearInterval(timer);
      for (const kill of load.kills) kill();
      await client.destroy();
    });
    await untilMembers(3);

    const slowestId = load.sentCount;
    await load.sendSlow(40_000);
    const stopped = [...services];
    for (const [index, { child }] of stopped.entries()) {
      child.kill('SIGTERM');
      services[index] = await startAt(index);
      await untilMembers(3);
      await load.sendSlow(8_000);
    }
    const added = await startAt(0);
    await untilMembers(4);
    await load.sendSlow(8_000);
    added.child.kill('SIGTERM');
    await untilMembers(3);
    expect(load.unfinished, 'no step has waited for the slowest handlers').toContain(slowestId);
    for (const { child } of [...stopped, ...services, added]) child.stdin.destroy();
    await load.settle();
    for (const { exited } of [...stopped, added]) expect(await exited).toEqual([0, null]);
    expect([load.takeRepeated(), load.failures, load.reportedErrors]).toEqual([[], [], []]);

    const expectRepeats = (faultAt: number, isAffected: (run: HandlerCall) => boolean) => {
      const repeated = load.takeRepeated();
      expect(repeated.filter((run) => !isAffected(run) || (run.finishedAt ?? faultAt) < faultAt - 1.5 * perSecond)).toEqual([]);
      expect([repeated.length > 0, load.failures]).toEqual([true, []]);
    };
    const frozen = services[0]?.child;
    await load.sendSlow(6_000);
    await sleep(2_000);
    const frozenAt = load.sentCount;
    frozen?.kill('SIGSTOP');
    await untilMembers(2);
    await load.settle();
    frozen?.kill('SIGCONT');
    await untilMembers(3);
    await load.settle();
    expectRepeats(frozenAt, ({ pid }) => pid === frozen?.pid);

    // The worst node to lose is the group's coordinator. A queue's locks also end with the leader of their partition.
    const { coordinatorId } = await describe();
    const killed = services.find(({ nodeId }) => nodeId === coordinatorId)?.child;
    const leaders = (await client.admin.describeTopic(kind)).partitions.map(({ leaderId }) => leaderId);
    await load.sendSlow(6_000);
    await sleep(2_000);
    const killedAt = load.sentCount;
    killed?.kill('SIGSTOP');
    await cluster.node(coordinatorId).kill('SIGKILL');
    killed?.kill('SIGKILL');
    await untilMembers(2);
    await load.settle();
    expectRepeats(
      killedAt,
      ({ pid, partition }) => pid === killed?.pid || (kind === 'jobs' && leaders[partition] === coordinatorId),
    );
    clearInterval(timer);
    await expect
      .poll(async () => (await describe()).partitions.map(({ lag }) => lag), patience)
      .toEqual(Array(partitions).fill(0));
  },
);

import { describeConfigs } from '@millrace/protocol/kafka/schema/configs';
import { consumerGroupDescribe } from '@millrace/protocol/kafka/schema/consumer-groups';
import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest';
import { removeDirectoriesAfterwards } from '../support/directory.js';
import { type Driver, killDrivers } from '../support/driver.mjs';
import { eventually, KafkaCluster } from '../support/kafka/cluster.js';
import { killAll } from '../support/node-process.mjs';
import { confluentKafka, franzGo, java } from './client-libraries.js';
import type { ClientUnderTest } from './client-suite.js';
import { createTopic, kcat } from './kafka-clients.js';
import { KafkaTools, killKafkaTools } from './kafka-tools.js';
import { bootstrapOf, crashNode } from './transaction-cluster.js';

// Consumer groups of KIP-848 on three nodes, with each member in its own process.

const sessionMs = 6_000;
const partitions = [0, 1, 2, 3, 4, 5];
const testMs = 180_000;

let cluster: KafkaCluster;

removeDirectoriesAfterwards();
afterAll(killAll);
afterAll(killKafkaTools);
afterEach(killDrivers);

beforeAll(async () => {
  cluster = await KafkaCluster.start([
    ...['--offsets-topic-num-partitions', '3', '--group-consumer-heartbeat-interval-ms', '300'],
    ...['--group-consumer-session-timeout-ms', String(sessionMs)],
  ]);
});

interface MemberState {
  readonly assigned: readonly number[];
  readonly values: readonly string[];
}

const stateOf = (member: Driver) => member.call<MemberState>('member', { member: 'only' });
const leave = (member: Driver) => member.call('leave', { member: 'only' });

/** A group and a topic with the same name. */
class Group {
  readonly #name: string;
  readonly #members: Driver[] = [];
  #roundsCount = 0;

  constructor(name: string) {
    this.#name = name;
  }

  static async create(name: string): Promise<Group> {
    await createTopic(cluster.processes.node(1).gateway, name, {}, partitions.length);
    await cluster.untilMetadataApplied();
    return new Group(name);
  }

  async join(library: ClientUnderTest, options: object = { protocol: 'consumer' }): Promise<Driver> {
    return this.add(await library.open(bootstrapOf(cluster)), options);
  }

  async add(member: Driver, options: object): Promise<Driver> {
    await member.call('join', { member: 'only', group: this.#name, topic: this.#name, sessionMs, ...options });
    this.#members.push(member);
    return member;
  }

  async described() {
    const nodeId = (await cluster.coordinatorOf(this.#name)) ?? 0;
    const request = { groupIds: [this.#name], includeAuthorizedOperations: false };
    return (await cluster.request(nodeId, consumerGroupDescribe, request)).groups[0];
  }

  /** Waits for an even assignment, and checks that a new record in each partition reaches its owner. Returns the assignment. */
  async expectShared(...members: readonly Driver[]): Promise<readonly (readonly number[])[]> {
    let assignments: readonly (readonly number[])[] = [];
    await eventually(async () => {
      assignments = (await Promise.all(members.map(stateOf))).map(({ assigned }) => assigned.toSorted());
      expect(assignments.flat().sort()).toEqual(partitions);
      for (const each of assignments) expect(each).toHaveLength(partitions.length / members.length);
    });
    const round = `round ${this.#roundsCount++}:`;
    for (const partition of partitions)
      await kcat(bootstrapOf(cluster), ['-P', '-t', this.#name, '-p', `${partition}`], `${round}${partition}\n`);
    await eventually(async () => {
      const read = (await Promise.all(members.map(stateOf))).map(({ values }) => values.filter((each) => each.startsWith(round)));
      expect(read.map((values) => values.sort())).toEqual(assignments.map((own) => own.map((partition) => round + partition)));
    });
    return assignments;
  }

  /** Checks that no record was read twice by the members that are still running, so that each resumed at the committed offset. */
  async expectNoRepeats(): Promise<void> {
    const states = await Promise.all(this.#members.filter(({ hasExited }) => !hasExited).map(stateOf));
    const values = states.flatMap((state) => state.values);
    expect(values).toEqual([...new Set(values)]);
  }
}

describe.each([
  ['java', java],
  ['librdkafka', confluentKafka],
  ['franz-go', franzGo],
])('%s', (name, library) => {
  test('members join, leave and are killed, and the coordinator is killed', { timeout: testMs }, async () => {
    const group = await Group.create(name);
    const first = await group.join(library);
    await group.expectShared(first);
    const second = await group.join(library);
    const [ofTwo] = await group.expectShared(first, second);
    const third = await group.join(library);
    const [ofThree = []] = await group.expectShared(first, second, third);
    expect(ofTwo).toEqual(expect.arrayContaining([...ofThree]));
    // A library that fell back to the classic protocol would have no consumer group.
    expect(await group.described()).toMatchObject({ errorCode: 0, members: Array(3).fill({ memberType: 1 }) });

    await leave(second);
    const before = await group.expectShared(first, third);
    await crashNode(cluster, (await cluster.coordinatorOf(name)) ?? 0, async () => {
      expect(await group.expectShared(first, third)).toEqual(before);
    });
    await group.expectNoRepeats();
    await first.kill();
    await group.expectShared(third);
  });

  test('a regular expression subscribes to the matching topics, also to a new one', { timeout: testMs }, async () => {
    const regex = `^(early|late)-${name}$`;
    const group = await Group.create(`early-${name}`);
    const member = await group.join(library, { protocol: 'consumer', regex });
    await group.expectShared(member);
    for (const topic of [`never-${name}`, `late-${name}`]) {
      await Group.create(topic);
      await kcat(bootstrapOf(cluster), ['-P', '-t', topic], `${topic}\n`);
    }
    await eventually(async () => expect((await stateOf(member)).values).toContain(`late-${name}`));
    const [described] = (await group.described())?.members ?? [];
    expect(described).toMatchObject({ subscribedTopicNames: [], subscribedTopicRegex: expect.stringContaining(regex) });
    expect(described?.assignment.topicPartitions.map(({ topicName }) => topicName).sort()).toEqual([
      `early-${name}`,
      `late-${name}`,
    ]);
  });

  test('static members get ranges in the order of their instance IDs, and keep them across a restart', {
    timeout: testMs,
  }, async () => {
    const group = await Group.create(`static-${name}`);
    const as = (instance: string) => ({ protocol: 'consumer', remoteAssignor: 'range', instance });
    const ranges = [partitions.slice(0, 3), partitions.slice(3)];
    const b = await group.join(library, as('b'));
    await group.expectShared(b);
    const a = await group.join(library, as('a'));
    expect(await group.expectShared(a, b)).toEqual(ranges);
    // franz-go leaves without its instance ID. That is rejected, as in Kafka, so its successor waits for the session timeout.
    if (library === franzGo) return;
    const { groupEpoch } = (await group.described()) ?? {};

    const restarted = await library.open(bootstrapOf(cluster));
    await restarted.call('topics');
    await leave(a);
    await group.add(restarted, as('a'));
    expect(await group.expectShared(restarted, b)).toEqual(ranges);
    expect(await group.described()).toMatchObject({ assignorName: 'range', groupEpoch });
    await group.expectNoRepeats();
    await leave(restarted);
    await group.expectShared(b);
  });
});

test('a consumer fails with a clear error for a bad regex, an unknown assignor or an instance ID in use', {
  timeout: testMs,
}, async () => {
  const group = await Group.create('rejecting');
  const member = await group.join(java, { protocol: 'consumer', instance: 'taken' });
  await group.expectShared(member);
  const before = await group.described();
  for (const [options, error] of [
    [{ regex: '(a' }, /InvalidRegularExpression.*missing closing \)/],
    [{ remoteAssignor: 'unknown' }, /UnsupportedAssignorException.*Supported assignors: /],
    [{ instance: 'taken' }, /UnreleasedInstanceIdException.*instance ID taken/],
  ] as const) {
    await member.call('join', { member: 'rejected', group: 'rejecting', topic: 'rejecting', protocol: 'consumer', ...options });
    await eventually(() => expect(member.call('member', { member: 'rejected' })).rejects.toThrow(error));
  }
  expect(await group.described()).toEqual(before);
});

test('a classic group migrates while it runs, and back', { timeout: testMs }, async () => {
  const group = await Group.create('migrating');
  const classic = await group.join(java, {});
  await group.expectShared(classic);
  const newer = await group.join(java);
  await group.expectShared(classic, newer);
  expect((await group.described())?.members.map(({ memberType }) => memberType).sort()).toEqual([0, 1]);
  await leave(newer);
  await group.expectShared(classic);
  expect((await group.described())?.errorCode).toBe(69);
  await group.expectNoRepeats();
});

test('kafka-groups and kafka-consumer-groups show a group, and change it only once it is empty', {
  timeout: testMs,
}, async () => {
  const tools = new KafkaTools(bootstrapOf(cluster));
  const run = (...args: readonly string[]) => tools.run('kafka-consumer-groups', ['--group', 'shown', ...args]);
  const output = async (...args: readonly string[]) => Object.values(await run(...args)).join('\n');
  const reset = ['--reset-offsets', '--topic', 'shown', '--to-earliest', '--execute'];
  const group = await Group.create('shown');
  const member = await group.join(java);
  await group.expectShared(member);
  expect(await tools.expectSuccess('kafka-groups', ['--list'])).toMatch(/^shown\s+Consumer\s+consumer/m);
  expect(await output('--describe', '--state')).toMatch(/uniform\s+Stable\s+1/);
  expect(await output('--describe', '--members', '--verbose')).toContain('shown:0,1,2,3,4,5');
  expect(await output(...reset)).toMatch(/inactive, but the current state is Stable/);
  expect(await output('--delete')).toMatch(/GroupNotEmptyException/);
  await leave(member);
  expect(await output('--describe')).toMatch(/^shown\s+shown\s+5\s+1\s+1\s+0\s/m);
  await run(...reset);
  expect(await output('--describe')).toMatch(/^shown\s+shown\s+5\s+0\s+1\s+1\s/m);
  expect(await output('--delete')).toMatch(/was successful/);
});

test('kafka-configs changes the configs of a group on every node, and they survive a restart', { timeout: testMs }, async () => {
  const tools = new KafkaTools(bootstrapOf(cluster));
  const entity = ['--entity-type', 'groups', '--entity-name', 'tuned'];
  const name = 'consumer.session.timeout.ms';
  const expectEverywhere = async (value: string, configSource: number) => {
    const resources = [{ resourceType: 32, resourceName: 'tuned', configurationKeys: [name] }];
    for (const nodeId of cluster.running) {
      const { results } = await cluster.request(nodeId, describeConfigs, { resources, includeDocumentation: false });
      expect(results[0]?.configs).toMatchObject([{ value, configSource }]);
    }
  };
  await tools.expectSuccess('kafka-configs', [...entity, '--alter', '--add-config', `${name}=50000`]);
  expect(await tools.expectFailure('kafka-configs', [...entity, '--alter', '--add-config', `${name}=1`])).toMatch(
    /InvalidConfigurationException.*group\.consumer\.min\.session\.timeout\.ms/,
  );
  await crashNode(cluster, 2, async () => undefined);
  await expectEverywhere('50000', 8);
  expect(await tools.expectSuccess('kafka-configs', [...entity, '--describe'])).toContain(`${name}=50000`);
  await tools.expectSuccess('kafka-configs', [...entity, '--alter', '--delete-config', name]);
  await expectEverywhere(String(sessionMs), 4);
});

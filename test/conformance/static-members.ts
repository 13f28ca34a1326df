import { heartbeat, joinGroup } from '@millrace/protocol/kafka/schema/classic-groups';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { type Driver, killDrivers } from '../support/driver.mjs';
import { killAll, type RunningNode } from '../support/node-process.mjs';
import { createTopic, newNode } from './kafka-clients.js';
import { Wiretap } from './wiretap.js';

// Static members, whose `group.instance.id` outlives their process. In addition to the commands of client-suite.ts, a driver
// must accept join {…, instance} and report the number of `revocations` in `member`. Once a member is fenced, its `member`
// command fails.

const sessionMs = 6000;
const pollOptions = { timeout: 40_000, interval: 50 };
const partitions = [0, 1, 2, 3];
const topic = 'static';
const warmUpTopic = 'warm-up';
const group = 'named';

interface MemberState {
  readonly assigned: readonly number[];
  readonly values: readonly string[];
  readonly revocations: number;
}

export function testStaticMembers(open: (kafka: string) => Promise<Driver> | Driver, fenced: RegExp): void {
  let tap: Wiretap;
  let node: RunningNode;

  beforeAll(async () => {
    tap = await Wiretap.open();
    node = await newNode(['--kafka-advertised', tap.address]);
    tap.target = node.kafka;
    await createTopic(node.gateway, topic, {}, partitions.length);
    await createTopic(node.gateway, warmUpTopic, {}, 1);
  });

  afterAll(async () => {
    await killDrivers();
    tap.close();
    killAll();
  });

  /**
   * Starts a new process each time, so that only the instance id carries over. The predecessor is killed only once the new
   * process has loaded its client, which on a busy machine can take longer than a session.
   */
  async function join(instance: string, predecessor?: Driver): Promise<Driver> {
    const driver = await open(tap.address);
    await driver.call('produce', {
      topic: warmUpTopic,
      partition: 0,
      records: [{ timestamp: 1, key: null, value: '', headers: [] }],
    });
    await predecessor?.kill();
    await driver.call('join', { member: 'only', group, topic, sessionMs, instance });
    return driver;
  }

  const stateOf = (driver: Driver) => driver.call<MemberState>('member', { member: 'only' });
  const assigned = async (driver: Driver) => [...(await stateOf(driver)).assigned].sort();
  const values = async (driver: Driver) => [...(await stateOf(driver)).values].sort();
  const heartbeats = (instance: string) => tap.of(heartbeat).filter(({ groupInstanceId }) => groupInstanceId === instance);
  const joins = (instance: string) => tap.of(joinGroup).filter(({ groupInstanceId }) => groupInstanceId === instance).length;

  async function send(driver: Driver, value: string): Promise<void> {
    for (const partition of partitions) {
      const records = [{ timestamp: 1, key: null, value: `${value} ${partition}`, headers: [] }];
      await driver.call('produce', { topic, partition, records });
    }
  }

  /**
   * Returns the generation in the second heartbeat from now. During a rebalance, the response to the first would have made
   * the member rejoin.
   */
  async function generationOf(instance: string): Promise<number | undefined> {
    const count = heartbeats(instance).length;
    await expect.poll(() => heartbeats(instance).length, pollOptions).toBeGreaterThan(count + 1);
    return heartbeats(instance).at(-1)?.generationId;
  }

  /** Asserts that `change` causes no rebalance for this member. */
  async function expectUndisturbed(instance: string, driver: Driver, change: () => Promise<void>): Promise<void> {
    const generation = await generationOf(instance);
    const [before, joinsBefore] = [await stateOf(driver), joins(instance)];
    await change();
    expect(await generationOf(instance)).toBe(generation);
    expect(joins(instance)).toBe(joinsBefore);
    expect(await stateOf(driver)).toMatchObject({ assigned: before.assigned, revocations: before.revocations });
  }

  test('static members: a restarted member keeps its partitions, a duplicate fences the old one, and an expired one is removed', async () => {
    let leader = await join('leader');
    await expect.poll(() => assigned(leader), pollOptions).toEqual(partitions);
    let follower = await join('follower');
    await expect.poll(async () => (await assigned(leader)).length, pollOptions).toBe(2);
    await expect.poll(async () => (await assigned(follower)).length, pollOptions).toBe(2);
    const [leaderPartitions, followerPartitions] = [await assigned(leader), await assigned(follower)];
    expect([...leaderPartitions, ...followerPartitions].sort()).toEqual(partitions);
    const each = (value: string, some: readonly number[]) => some.map((partition) => `${value} ${partition}`);
    await send(leader, 'early');
    await expect.poll(() => values(leader), pollOptions).toEqual(each('early', leaderPartitions));
    await expect.poll(() => values(follower), pollOptions).toEqual(each('early', followerPartitions));

    await expectUndisturbed('leader', leader, async () => {
      follower = await join('follower', follower);
      await expect.poll(() => assigned(follower), pollOptions).toEqual(followerPartitions);
    });
    // Restart the leader too, since it is the member that would be asked for a new assignment.
    await expectUndisturbed('follower', follower, async () => {
      leader = await join('leader', leader);
      await expect.poll(() => assigned(leader), pollOptions).toEqual(leaderPartitions);
    });
    await send(leader, 'late');
    await expect.poll(() => values(leader), pollOptions).toEqual(each('late', leaderPartitions));
    await expect.poll(() => values(follower), pollOptions).toEqual(each('late', followerPartitions));

    const replaced = follower;
    await expectUndisturbed('leader', leader, async () => {
      follower = await join('follower');
      await expect.poll(() => assigned(follower), pollOptions).toEqual(followerPartitions);
      await expect.poll(() => stateOf(replaced).catch(String), pollOptions).toMatch(fenced);
    });

    await follower.kill();
    const killedAt = performance.now();
    await expect.poll(() => assigned(leader), pollOptions).toEqual(partitions);
    expect(performance.now() - killedAt).toBeGreaterThan(sessionMs / 2);
    await send(leader, 'last');
    const last = async () => (await values(leader)).filter((value) => value.startsWith('last'));
    await expect.poll(last, pollOptions).toEqual(each('last', partitions));
  });
}

// Stores one of each kind of state that a secured cluster keeps, and checks later that it is still there. The tests of upgrades
// and of stored formats use it. Frozen data directories hold what `writeState` wrote in the past, so only add checks that they
// pass.

import { type Client, type ConnectOptions, defineTopic, text } from '@millrace/client';
import { read } from '@millrace/client/low-level';
import type { SchemaRegistry } from '@millrace/client/registry';
import { expect } from 'vitest';
import { countersSchema } from './order-schemas.js';

export type Login = ConnectOptions['auth'];

const password = 'battery staple';
const patience = { timeout: 60_000 };

/** Reads the committed values of a partition. */
export async function valuesOf(client: Client, topic: string, partition: number): Promise<readonly (string | null)[]> {
  const values = [];
  for await (const { value } of read(client, { topic, partition, valueDeserializer: text.deserialize })) values.push(value);
  return values;
}

const aclOf = (name: string, operation: 'read' | 'write') =>
  ({ principal: `User:${name}`, resourceType: 'topic', resourceName: name, operation }) as const;

const rulesOf = (name: string) => ({
  name,
  issuer: `https://${name.toLowerCase()}.example`,
  audiences: ['app'],
  readTopics: [name],
});
const stateTopicOf = (name: string) => defineTopic<number>(`${name}-keys`, { kind: 'state', partitions: 1 });
const jobTimeMs = Date.UTC(2200, 0);

/** `name` is the topic, user, transactional ID and subject, and the start of each group's ID. The client must be a super user. */
export async function writeState(client: Client, registry: SchemaRegistry, name: string): Promise<void> {
  const { admin } = client;
  await admin.createTopic(name, { partitions: 1, configs: { 'retention.ms': '-1' } });
  for (const user of [name, `${name}-deleted`]) await admin.createUser(user, 'first password');
  await admin.setUserPassword(name, password);
  await admin.deleteUser(`${name}-deleted`);
  await admin.createAcls([aclOf(name, 'read'), aclOf(name, 'write')]);
  await admin.deleteAcls(aclOf(name, 'write'));
  await admin.setQuotas({ user: name }, { consumer_byte_rate: 5_000_000 });
  await admin.setVisitorRules(rulesOf(name));
  await registry.register(name, countersSchema('count'));
  await client.update(stateTopicOf(name), 'key', () => 1);
  await client.schedule({ topic: name, value: 'later' }, { id: 'later', at: jobTimeMs });

  await client.producer().send({ topic: name, value: 'plain' });
  const jobs = client.queue({ group: `${name}-queue`, topics: [name], from: 'beginning' });
  await (await jobs[Symbol.asyncIterator]().next()).value.acknowledge();
  await jobs.close();
  await admin.alterGroupConfigs(`${name}-queue`, { 'share.delivery.count.limit': '7' });
  await admin.commitOffsets(`${name}-plain`, [{ topic: name, partition: 0, offset: 1 }]);

  const producer = client.producer({ transactionalId: name });
  const transact = (value: string, offset: number) =>
    producer.transaction(async (tx) => {
      await tx.send({ topic: name, value });
      await tx.sendOffsets({ groupId: `${name}-transactional`, offsets: [{ topic: name, partition: 0, offset }] });
      if (value === 'aborted') throw new Error('abort');
    });
  await transact('committed', 2);
  await expect(transact('aborted', 3)).rejects.toThrow('abort');
  await producer.close();
}

/** Checks what `writeState` stored under each name. Without a login, `connect` must log in as a super user. */
export async function checkState(
  connect: (login?: Login) => Promise<Client>,
  registry: SchemaRegistry,
  names: readonly string[],
): Promise<void> {
  const client = await connect();
  const { admin } = client;
  const [users, quotas] = [(await admin.listUsers()).map((user) => user.name), await admin.listQuotas()];
  for (const name of names) {
    expect(users).not.toContain(`${name}-deleted`);
    expect(await admin.listAcls({ principal: `User:${name}` })).toMatchObject([aclOf(name, 'read')]);
    expect(quotas.find(({ entity }) => entity.user === name)?.values).toEqual({ consumer_byte_rate: 5_000_000 });
    expect((await admin.describeTopic(name)).configs).toContainEqual(
      expect.objectContaining({ name: 'retention.ms', value: '-1' }),
    );
    expect(await admin.listVisitorRules()).toContainEqual(expect.objectContaining({ name, issuer: rulesOf(name).issuer }));
    expect(await client.get(stateTopicOf(name), 'key')).toMatchObject({ value: 1, offset: 0 });
    expect(await admin.describeSchedule({ topic: name })).toMatchObject({ next: [{ id: 'later', atMs: jobTimeMs }] });
    expect(await registry.getVersion(name)).toMatchObject({ version: 1 });
    for (const [group, offset] of [
      ['plain', 1],
      ['transactional', 2],
    ] as const)
      expect((await admin.fetchOffsets(`${name}-${group}`)).get(name)?.get(0)?.offset).toBe(offset);
    expect(await admin.describeGroup(`${name}-queue`)).toMatchObject({ type: 'share', partitions: [{ offset: 1 }] });
    expect(await admin.describeGroupConfigs(`${name}-queue`)).toContainEqual(
      expect.objectContaining({ name: 'share.delivery.count.limit', value: '7' }),
    );

    const user = await connect({ username: name, password });
    await expect.poll(() => valuesOf(user, name, 0), patience).toEqual(['plain', 'committed']);
    await expect(user.producer().send({ topic: name, value: 'forbidden' })).rejects.toThrow(/not authorized/);
    await user.destroy();
  }
  await client.close();
}

// Repeating jobs on a secured cluster, as an administrator watches them.

import { type AuthOptions, type Client, connect } from '@millrace/client';
import { expect, onTestFinished, vi } from 'vitest';
import { aclOf } from './kafka-acls.js';
import { password } from './secured-node.js';
import { userAuth } from './web-clients.js';

export const patience = { timeout: 30_000, interval: 50 };

export const writeAcl = (topic: string, user: string, fields: Parameters<typeof aclOf>[3] = {}) =>
  aclOf('topic', topic, 'write', { principal: `User:${user}`, ...fields });

export async function open(gateways: string | string[], auth?: AuthOptions, clientId = 'test'): Promise<Client> {
  const client = await vi.waitFor(() => connect(gateways, { ...(auth && { auth }), clientId }), patience);
  onTestFinished(() => client.destroy());
  return client;
}

/** Creates a topic, and a user of the same name that may write to it. Resolves with that user's client. */
export async function newAuthor({ admin }: Client, gateways: string | string[], name: string): Promise<Client> {
  await admin.createTopic(name, { partitions: 1 });
  await admin.createAcls([writeAcl(name, name)]);
  await admin.createUser(name, password);
  return open(gateways, userAuth(name));
}

export const tick = (client: Client, topic: string, id = 'tick', value = 'tick') =>
  client.schedule({ topic, value }, { id, everyMs: 20 });

export function watchJobs({ admin }: Client, topic: string) {
  const end = async () => (await admin.listOffsets(topic, 'end'))[0]?.offset ?? 0;
  const describe = () => admin.describeSchedule({ topic });
  return {
    end,
    describe,
    async untilRunning(): Promise<void> {
      await expect.poll(end, patience).toBeGreaterThan((await vi.waitFor(end, patience)) + 3);
      await expect.poll(async () => (await describe()).pausedCount, patience).toBeUndefined();
    },
    async untilPaused(reason: string, pausedCount = 1): Promise<void> {
      await expect.poll(describe, patience).toMatchObject({ pausedCount, problem: expect.stringContaining(reason) });
    },
  };
}

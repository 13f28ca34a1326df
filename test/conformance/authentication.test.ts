import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest';
import { newDirectory, removeDirectoriesAfterwards } from '../support/directory.js';
import { killDrivers } from '../support/driver.mjs';
import { SecuredListener } from '../support/kafka/listener.js';
import { openJava } from './java.js';
import { openNodeClient } from './node-clients.js';

// Third-party clients against a listener that requires SASL authentication.

removeDirectoriesAfterwards();

const clients = {
  kafkajs: {
    open: (kafka: string, ...login: readonly string[]) => openNodeClient('kafkajs', kafka, ...login),
    rejected: /KafkaJSSASLAuthenticationError: .*Invalid username or password/,
    unauthenticated: /Closed connection/,
  },
  java: {
    open: (kafka: string, ...login: readonly string[]) => openJava('KafkaClient', kafka, ...login),
    rejected: /SaslAuthenticationException: .*Invalid username or password/,
    unauthenticated: /not present in metadata/,
  },
};

let listener: SecuredListener;
beforeAll(async () => {
  listener = await SecuredListener.open(join(await newDirectory(), 'data'), { alice: 'secret' });
});
// The clients would otherwise keep retrying.
afterEach(killDrivers);
afterAll(() => listener.close());

describe.each(Object.entries(clients))('%s', (name, { open, rejected, unauthenticated }) => {
  const record = { timestamp: 1000, key: null, value: 'x', headers: [] };
  const produced = { topic: name, partition: 0, records: [record, record] };

  test('is served with the correct password', async () => {
    const client = await open(listener.address, 'alice', 'secret');
    await client.call('createTopic', { topic: name, partitions: 1 });
    expect(await client.call('produce', produced)).toEqual([0, 1]);
    expect(await client.call('offsets', { topic: name, partition: 0, time: 0 })).toMatchObject({ beginning: 0, end: 2 });
  });

  test('gets an authentication error with a wrong password', async () => {
    listener.reasons.length = 0;
    const client = await open(listener.address, 'alice', 'wrong');
    await expect(client.call('topics')).rejects.toThrow(rejected);
    expect(listener.reasons).toContain('Authentication failed: Invalid username or password');
  });

  test('is disconnected when it sends a request without authenticating', async () => {
    listener.reasons.length = 0;
    const client = await open(listener.address);
    await expect(client.call('produce', produced)).rejects.toThrow(unauthenticated);
    expect(listener.reasons).toContainEqual(expect.stringMatching(/before authentication$/));
  });
});

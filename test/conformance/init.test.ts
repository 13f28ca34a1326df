import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { reserveHost } from '../support/cluster-process.mjs';
import { newDirectory, removeDirectoriesAfterwards } from '../support/directory.js';
import { killAll } from '../support/node-process.mjs';
import { initSecure, startInitialized } from '../support/security/init.js';
import { kcat } from './kafka-clients.js';
import { KafkaTools, killKafkaTools } from './kafka-tools.js';

// The client settings that `millrace init --secure` writes, with the clients that they are for.

removeDirectoriesAfterwards();
afterAll(killKafkaTools);
afterAll(killAll);

let directory: string;
let address: string;

beforeAll(async () => {
  const host = await reserveHost();
  [directory, address] = [join(await newDirectory(), 'node 1'), `${host}:19101`];
  await initSecure(directory, '--host', host, '--kafka-port', '19101', '--gateway-port', '19201');
  await startInitialized(directory);
});

test('the Java tools connect with admin.properties', async () => {
  const create = ['--command-config', join(directory, 'admin.properties'), '--create', '--topic', 'java'];
  expect(await new KafkaTools(address).expectSuccess('kafka-topics', create)).toContain('Created topic java');
});

test('kcat connects with admin.kcat.conf', async () => {
  const config = ['-F', join(directory, 'admin.kcat.conf')];
  await kcat(address, [...config, '-P', '-t', 'kcat'], 'hello\n');
  expect(await kcat(address, [...config, '-C', '-t', 'kcat', '-e', '-q'])).toBe('hello\n');
});

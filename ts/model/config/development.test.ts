import { expect, test } from 'vitest';
import { settingsConflict } from './broker-config-conflicts.js';
import { readBrokerConfig } from './broker-config-reader.js';
import { isLocalOrigin } from './development.js';

function configOf(options: Record<string, string>) {
  const config = readBrokerConfig({ environment: { MILLRACE_DEV: 'true' }, options });
  return config.ok ? config.value : expect.unreachable(config.error);
}

test.each([
  ['gateway', '0.0.0.0:9080'],
  ['kafka', '127.0.0.1:9092,[::]:9093'],
  ['admin-gateway', '10.0.0.1:9081'],
  ['gateway-advertised', 'broker.example:9080'],
  ['kafka-advertised', '127.0.0.1.example:9092'],
  ['peer', '10.0.0.1:9192'],
  ['peer-advertised', '10.0.0.1:9192'],
  ['join', '10.0.0.1:9192'],
  ['quorum', '1@10.0.0.1:9192'],
  ['origins', 'https://app.example'],
])('--dev refuses --%s %s, even with --insecure', (name, value) => {
  expect(settingsConflict(configOf({ [name]: value, insecure: 'true' }))).toMatch(/^--dev allows only loopback/);
});

test('--dev has a data directory of its own, unless one is given', () => {
  expect([configOf({}).data, configOf({ data: './data' }).data]).toEqual(['./dev-data', './data']);
});

test('only pages on loopback have a local origin', () => {
  const local = ['http://localhost:5173', 'https://127.0.0.1', 'http://[::1]:3000'];
  const others = [
    'null',
    'http://localhost.example',
    'http://127.0.0.1.example',
    'http://localhost:1@example.com',
    'http://10.0.0.1',
  ];
  expect([...local, ...others].filter(isLocalOrigin)).toEqual(local);
});

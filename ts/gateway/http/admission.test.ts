import { expect, test } from 'vitest';
import { Admission, consolesFor } from './admission.js';

const local = new Admission({
  listeners: [{ host: '127.0.0.1' }],
  advertised: ['node-1.example:9080', '[fd00::7]:9080'],
  origins: ['https://ui.example/'],
});

test.each([
  ['127.0.0.1:9080', ''],
  ['localhost', ''],
  ['LOCALHOST:1', ''],
  ['[::1]:9080', ''],
  ['[fd00::7]', ''],
  ['node-1.example:443', ''],
  ['node-1.example.', ''],
  ['localhost:9080', 'http://localhost:9080'],
  ['node-1.example', 'https://node-1.example'],
  ['127.0.0.1:9080', 'https://UI.example'],
])('accepts host %j with origin %j', (host, origin) => {
  expect(local.check(host, origin)).toEqual({ isAdmitted: true });
});

test.each([
  ['', ''],
  ['evil.example', ''],
  ['evil.example:9080', 'http://evil.example:9080'],
  ['127.0.0.1.evil.example', ''],
  ['10.0.0.1', ''],
  ['localhost@evil.example', ''],
  ['localhost/evil', ''],
  ['localhost:9080', 'http://localhost:9081'],
  ['localhost:9080', 'http://evil.example'],
  ['localhost:9080', 'null'],
  ['localhost:9080', 'http://localhost:9080.evil.example'],
])('rejects host %j with origin %j and gives a reason', (host, origin) => {
  expect(local.check(host, origin)).toMatchObject({ isAdmitted: false, reason: expect.stringContaining('node') });
});

test.each([
  ['http://localhost:5173', true],
  ['https://localhost:5173', false],
  ['http://localhost:5173.evil.example', false],
  ['http://localhost.evil.example:5173', false],
])('with any port of localhost allowed, admitting the origin %s is %s', (origin, isAdmitted) => {
  const admission = new Admission({ listeners: [], advertised: [], origins: ['http://localhost:*'] });
  expect(admission.check('127.0.0.1:9080', origin).isAdmitted).toBe(isAdmitted);
});

test('accepts any IP address but no unknown host name when bound to all addresses', () => {
  const open = new Admission({ listeners: [{ host: '0.0.0.0' }], advertised: [], origins: [] });
  expect(open.check('10.0.0.1:9080', '')).toEqual({ isAdmitted: true });
  expect(open.check('[fe80::1]', '')).toEqual({ isAdmitted: true });
  expect(open.check('evil.example', '')).toMatchObject({ isAdmitted: false });
});

test('on a TLS connection, only the https page of the same host is its own', () => {
  expect(local.check('node-1.example', 'https://node-1.example', { isTls: true })).toEqual({ isAdmitted: true });
  expect(local.check('node-1.example', 'http://node-1.example', { isTls: true })).toMatchObject({
    isAdmitted: false,
    by: 'origin',
  });
});

test('the reason for a rejection, which is logged, quotes only a part of a long header', () => {
  for (const result of [local.check(`${':'.repeat(3900)}x`, ''), local.check('localhost', 'x'.repeat(3900))])
    expect(!result.isAdmitted && result.reason.length).toBeLessThan(800);
});

const nodes = [
  { nodeId: 1, gateway: '127.0.0.1:9080,https://a.example:443,admin+https://a.example:9443' },
  { nodeId: 2, gateway: '127.0.0.1:9081,https://b.example:443,admin+https://b.example:9443' },
  { nodeId: 3, gateway: '0.0.0.0:9082,https://[fd00::7]:443' },
];

test.each([
  ['http://127.0.0.1:9081', { isTls: false }, true],
  ['http://localhost:9081', { isTls: false }, true],
  ['http://127.0.0.1:9083', { isTls: false }, false],
  ['http://0.0.0.0:9082', { isTls: false }, false],
  ['https://b.example', { isTls: true }, true],
  ['http://127.0.0.1:9081', { isTls: true }, false],
  ['https://b.example:9443', { isTls: true, isAdmin: true }, true],
  ['https://b.example', { isTls: true, isAdmin: true }, false],
] as const)(
  'admits the origin %s on the listener %j only if another node has its console there',
  (origin, listener, isAdmitted) => {
    const admission = new Admission({ listeners: [], advertised: [], origins: [] }, () => nodes);
    expect(admission.check('127.0.0.1:9080', origin, listener).isAdmitted).toBe(isAdmitted);
  },
);

test('a console may move only if it was loaded from an advertised address', () => {
  const originsFor = (host: string) => consolesFor(nodes, { isTls: true }, host).map(({ origin }) => origin);
  expect([originsFor('b.example'), originsFor('balancer.example')]).toEqual([['https://b.example', 'https://a.example'], []]);
});

import { expect, test } from 'vitest';
import { describeSettings } from './broker-config.js';
import { settingsConflict } from './broker-config-conflicts.js';
import { readBrokerConfig } from './broker-config-reader.js';

const read = (sources: Parameters<typeof readBrokerConfig>[0]) => readBrokerConfig(sources);
const certificate = { 'ssl.certificate.location': 'node.pem' };
const secured = { ...certificate, 'security.enable': 'true' };
const peerTls = { 'peer.ssl.certificate.location': 'peer.pem', 'peer.ssl.ca.location': 'ca.pem' };
const openToAll = { 'allow.everyone.if.no.acl.found': 'true' };

test('defaults to a durable node on loopback', () => {
  const config = read({});
  expect(config).toMatchObject({
    ok: true,
    value: { 'node-id': 1, data: './data', kafka: [{ host: '127.0.0.1', port: 9092 }], journal: 2 ** 29, shards: undefined },
  });
  if (config.ok) expect(settingsConflict(config.value)).toBeUndefined();
});

test('options override the environment, which overrides the file', () => {
  const file = { name: 'f.json', content: { shards: 1, memory: '128MiB', 'num.partitions': 3, quarantineCorrupt: true } };
  const environment = { MILLRACE_SHARDS: '2', MILLRACE_MEMORY: '256MiB', MILLRACE_NO_SKIP: '1', PATH: '/bin' };
  expect(read({ file, environment, options: { shards: '3' } })).toMatchObject({
    ok: true,
    value: { shards: 3, memory: 2 ** 28, 'num.partitions': 3, 'quarantine-corrupt': true },
  });
});

test.each([
  { options: { data: '/a, /b' } },
  { options: { 'log-dirs': '/a,/b' } },
  { environment: { MILLRACE_LOG_DIRS: '/a,/b' }, file: { name: 'f.json', content: { data: '/c' } } },
  { file: { name: 'f.json', content: { 'log.dirs': ['/a', '/b'] } } },
])('reads a list of data directories from %j', (sources) => {
  expect(read(sources)).toMatchObject({ ok: true, value: { data: '/a,/b' } });
});

test('ignores Kubernetes service variables and variables used by builds and tests', () => {
  const serviceVariables = (service: string) => ({
    [`${service}_SERVICE_HOST`]: '10.0.0.11',
    [`${service}_SERVICE_PORT`]: '9092',
    [`${service}_SERVICE_PORT_KAFKA`]: '9092',
    [`${service}_PORT`]: 'tcp://10.0.0.11:9092',
    [`${service}_PORT_9092_TCP`]: 'tcp://10.0.0.11:9092',
    [`${service}_PORT_9092_TCP_PROTO`]: 'tcp',
    [`${service}_PORT_9092_TCP_PORT`]: '9092',
    [`${service}_PORT_9092_TCP_ADDR`]: '10.0.0.11',
  });
  const others = { MILLRACE_CHROMIUM: '/usr/bin/chromium', MILLRACE_WRITE_GOLDEN: '1' };
  const environment = { ...serviceVariables('MILLRACE'), ...serviceVariables('MILLRACE_KAFKA'), ...others };
  expect(read({ environment })).toEqual(read({}));
});

test('a hardware profile overrides defaults, and every other source overrides the profile', () => {
  const profile = { name: 'p.json', settings: { shards: 5, memory: '512MiB', 'journal-writes-max': 2, cores: '2-3' } };
  const file = { name: 'f.json', content: { memory: '128MiB', shards: 4 } };
  const sources = { profile, file, environment: { MILLRACE_SHARDS: '3' } };
  expect(read(sources)).toMatchObject({
    ok: true,
    value: { shards: 3, memory: 2 ** 27, 'journal-writes-max': 2, cores: [2, 3] },
  });
  expect(read({ ...sources, options: { shards: '2' } })).toMatchObject({ ok: true, value: { shards: 2 } });
});

test.each([
  [{ options: { shard: '1' } }, '--shard is not a known setting; did you mean --shards?'],
  [{ options: { 'num-partition': '1' } }, '--num-partition is not a known setting; did you mean --num-partitions?'],
  [{ environment: { MILLRACE_MEMROY: '1' } }, 'MILLRACE_MEMROY is not a known setting; did you mean MILLRACE_MEMORY?'],
  [{ file: { name: 'f.json', content: { nodeid: 1 } } }, '"nodeid" in f.json is not a known setting; did you mean "node-id"?'],
  [{ file: { name: 'f.json', content: [] } }, 'f.json must contain a single JSON object of settings'],
  [{ file: { name: 'f.json', content: { data: null } } }, '"data" in f.json must be a string, a number or a boolean'],
  [{ options: { data: 'a,,b' } }, '--data has an empty element in "a,,b"; separate the directories with single commas'],
  [{ options: { 'log-dirs': '/a,/b,/a/' } }, '--log-dirs lists the directory /a/ twice'],
  [{ options: { data: 'a', 'log-dirs': 'b' } }, '--data and --log-dirs are the same setting; remove one of them'],
  [
    { options: { data: Array.from({ length: 65 }, (_, n) => n).join() } },
    '--data lists 65 directories, but a node can have at most 64; join drives with RAID or LVM',
  ],
  [{ file: { name: 'f.json', content: { data: ['a,b'] } } }, '"data" in f.json must list paths that contain no comma, not "a,b"'],
  [{ options: { xyzzy: '1' } }, '--xyzzy is not a known setting'],
  [{ options: { shards: '0' } }, '--shards must be between 1 and 64, not 0'],
  [{ options: { memory: '64MB' } }, '--memory must be a size such as 64MiB, not "64MB"'],
  [{ options: { io: 'urin' } }, '--io must be one of auto, uring, fallback, not "urin"; did you mean uring?'],
  [{ options: { cores: '3-1' } }, '--cores must be a list of cores such as 0-3,8, not "3-1"'],
  [{ options: { gateway: '9080' } }, '--gateway must be HOST:PORT,HOST:PORT, not "9080"'],
  [{ options: { peer: '9080' } }, '--peer must be HOST:PORT, not "9080"'],
  [
    { options: { gateway: 'SSL://a:1' } },
    '--gateway must be HOST:PORT,HOST:PORT, each with no prefix or one of http://, https://, not "SSL://a:1"',
  ],
  [
    { options: { origins: 'http://a:1, b:2' } },
    '--origins must be a list of origins such as https://dashboard.example,http://localhost:8000, not "http://a:1, b:2"',
  ],
  [
    { options: { origins: 'https://*.a.example:*' } },
    '--origins must be a list of origins such as https://dashboard.example,http://localhost:8000, not "https://*.a.example:*"',
  ],
  [{ options: { kafka: 'a:1,b' } }, '--kafka must be HOST:PORT,HOST:PORT, not "a:1,b"'],
  [
    { options: { quorum: '1@a:1,1@b:1' } },
    '--quorum must be a list of voters such as 1@HOST:PORT,2@HOST:PORT, not "1@a:1,1@b:1"',
  ],
  [{ environment: { MILLRACE_KAFKA_PORT: '9092' } }, 'MILLRACE_KAFKA_PORT is not a known setting'],
  [{ environment: { MILLRACE_INSECURE: 'yes' } }, 'MILLRACE_INSECURE must be true or false, not "yes"'],
])('rejects %j', (sources, error) => {
  expect(read(sources)).toEqual({ ok: false, error });
});

test.each([
  [{ gateway: '0.0.0.0:9080' }, /is not a loopback address/],
  [{ gateway: '[::]:9080' }, /is not a loopback address/],
  [{ kafka: '127.0.0.1:1,10.0.0.1:2' }, /10.0.0.1:2 is not a loopback address/],
  [{ kafka: '127.0.0.1:1,127.0.0.1:2', 'kafka-advertised': 'a:1' }, /2 addresses but kafka-advertised has 1/],
  [{ kafka: '0.0.0.0:9092', insecure: 'true' }, /wildcard address .*: set kafka-advertised/],
  [{ kafka: '[::]:9092', insecure: 'true' }, /wildcard address .*: set kafka-advertised/],
  [{ 'kafka-advertised': '0.0.0.0:9092' }, /which clients cannot connect to/],
  [
    { 'gateway-advertised': 'a:1,[::]:9080' },
    /gateway-advertised contains the wildcard address \[::\]:9080, which clients cannot connect to/,
  ],
  [{ kafka: 'SASL_SSL://127.0.0.1:1' }, /^SASL_SSL:..127.0.0.1:1 uses TLS: set ssl.certificate.location/],
  [{ gateway: 'https://127.0.0.1:1' }, /^https:..127.0.0.1:1 uses TLS: set ssl.certificate.location/],
  [{ gateway: '127.0.0.1:1,http://127.0.0.1:2' }, /at most one http address and one https address/],
  [{ 'kafka-advertised': 'SSL://a:1' }, /SSL:..a:1, but the listener at that position is PLAINTEXT/],
  [{ 'gateway-advertised': 'https://a:1' }, /https:..a:1, but gateway has no https listener/],
  [{ ...certificate, kafka: 'SASL_SSL://127.0.0.1:1', 'ssl.client.auth': 'required' }, /applies only to SSL:.. listeners/],
  [{ ...certificate, kafka: 'SSL://127.0.0.1:1', 'ssl.client.auth': 'requested' }, /requires ssl.ca.location/],
  [{ 'super-users': 'User:CN=a,O=b; admin' }, /super.users contains admin;/],
  [{ ...certificate, kafka: 'SASL_SSL://10.0.0.1:1' }, /without security.enable its clients may do everything/],
  [{ ...secured, kafka: 'SASL_SSL://10.0.0.1:1,SASL_PLAINTEXT://10.0.0.1:2' }, /10.0.0.1:2 is not a loopback .* not use TLS/],
  [{ ...secured, gateway: '10.0.0.1:1' }, /does not use TLS/],
  [{ ...secured, gateway: 'https://10.0.0.1:1', 'super.users': 'User:ANONYMOUS' }, /anonymous clients are super users/],
  [{ ...secured, ...openToAll, kafka: 'SSL://10.0.0.1:1' }, /applies to its anonymous clients/],
  [{ ...secured, peer: '10.0.0.1:1' }, /any host can act as a node/],
  [{ 'peer.ssl.certificate.location': 'peer.pem' }, /requires peer.ssl.ca.location/],
  [{ 'peer.ssl.ca.location': 'ca.pem' }, /requires peer.ssl.certificate.location/],
  [{ 'controller.quorum.election.timeout.ms': '4000' }, /must not exceed broker.session.timeout.ms \(3000\)/],
  [{ ...peerTls, 'peer.ssl.name': '.example' }, /must be a DNS name/],
  [{ quorum: '2@a:1' }, /must include this node \(1\)/],
  [{ quorum: '1@a:1,2@b:1' }, /requires the peer setting/],
  [{ 'group-min-session-timeout-ms': '7', 'group-max-session-timeout-ms': '6' }, /must not exceed group.max.session.timeout.ms/],
])('reports a conflict for %j', (options, conflict) => {
  const config = read({ options });
  expect(config.ok && settingsConflict(config.value)).toMatch(conflict);
});

test.each([
  { gateway: '0.0.0.0:0', insecure: 'true' },
  { kafka: '0.0.0.0:9092', 'kafka-advertised': 'broker.example:9092', insecure: 'true' },
  { kafka: '127.0.0.1:0, [::1]:0' },
  { ...secured, ...peerTls, kafka: 'SASL_SSL://10.0.0.1:1,127.0.0.1:2', gateway: 'https://0.0.0.0:3', peer: '10.0.0.1:4' },
  { ...secured, ...openToAll, kafka: 'SASL_SSL://10.0.0.1:1' },
  { ...certificate, kafka: '127.0.0.1:1,ssl://127.0.0.1:2', 'kafka-advertised': 'a:1,SSL://a:2', gateway: 'https://[::1]:3' },
])('reports no conflict for %j', (options) => {
  const config = read({ options });
  expect(config.ok && settingsConflict(config.value)).toBeUndefined();
});

test('every setting has a unique, well-formed option and environment variable', () => {
  const described = describeSettings();
  expect(new Set(described.map(({ variable }) => variable)).size).toBe(described.length);
  for (const { name, option, variable } of described) {
    expect([option, variable]).toEqual([expect.stringMatching(/^--[a-z0-9-]+$/), expect.stringMatching(/^MILLRACE_[A-Z0-9_]+$/)]);
    expect(name).not.toBe('config');
  }
});

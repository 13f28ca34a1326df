import { mkdirSync, mkdtempSync, realpathSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { isIP } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, expect, test } from 'vitest';
import { AccessPolicy, checkLimits } from '../security/access.js';
import { Secrets, shownValue } from './secrets.js';
import { adviceFor } from './unsupported-settings.js';

const root = realpathSync(mkdtempSync(join(tmpdir(), 'millrace-access-')));
afterAll(() => rmSync(root, { recursive: true }));

const allowed = join(root, 'logs');
mkdirSync(allowed);
writeFileSync(`${allowed}/token`, 'to"ken/1\n');
writeFileSync(`${allowed}/db.properties`, 'user=app\npassword = hunter2\n');
writeFileSync(`${allowed}/own`, '');
symlinkSync(root, `${allowed}/up`);
symlinkSync(`${root}/missing`, `${allowed}/dangling`);
const access = new AccessPolicy({ paths: [allowed], hosts: ['*.example.com'], privateFiles: [`${allowed}/own`] });

test.each(['/../x', '-other/x', '/up/x', '/dangling', '/own'])('the path logs%s is not allowed', async (rest) => {
  await expect(access.path(allowed + rest)).rejects.toThrow();
});

test('a new file in an allowed directory and a listed host are allowed', async () => {
  expect(await access.path(`${allowed}/up/logs/new/file`)).toBe(`${allowed}/new/file`);
  access.host('API.example.com');
  expect(() => access.host('a.example.com.evil.net')).toThrow('--allow-host');
});

test('a secured cluster allows only the grants of the connector, of its owner and of everyone', async () => {
  const limits = { hosts: ['all.example', 'shop-*=shop.example', 'User:CN=ann=ann.example'], secretPaths: [allowed] };
  const reachedBy = (connector: string, owner: string) =>
    ['all', 'shop', 'ann'].filter((name) => {
      try {
        return new AccessPolicy(limits, { connector, owner }).host(`${name}.example`, 443);
      } catch {
        return false;
      }
    });
  expect([reachedBy('shop-1', 'User:bob'), reachedBy('other', 'User:CN=ann')]).toEqual([
    ['all', 'shop'],
    ['all', 'ann'],
  ]);
  const secured = new AccessPolicy(limits, { connector: 'c', owner: 'User:bob' });
  expect(() => secured.variable('PATH')).toThrow("--allow-env 'User:bob=PATH'");
  expect(await secured.secretPath(`${allowed}/token`)).toBe(`${allowed}/token`);
  for (const name of ['token', 'dangling']) await expect(secured.path(`${allowed}/${name}`)).rejects.toThrow('--allow-path');
});

test.each([
  ['10.0.0.0/8:5432', '10.1.2.3', 5432, true],
  ['10.0.0.0/8:5432', '10.1.2.3', 22, false],
  ['[::1]:80', '[0:0:0:0:0:0:0:1]', 80, true],
  ['localhost', 'localhost', 80, true],
  ['*', '192.0.2.1', 80, true],
  ...['localhost', '127.1', '10.0.0.1', '::ffff:a00:1', '64:ff9b::a00:1', '::', 'fd00::1'].map(
    (host) => ['*', host, 80, false] as const,
  ),
] as const)('the grant %s lets a connector reach %s on port %i: %s', async (grant, host, port, isReached) => {
  const reach = async () => {
    const lookup = new AccessPolicy({ hosts: [grant] }).host(host, port);
    if (isIP(host.replace(/[[\]]/g, '')) === 0) await promisify(lookup)(host, {});
  };
  expect(await reach().then(() => 'reached', String)).toContain(isReached ? 'reached' : '--allow-host');
});

test.each(['a b', '10.0.0.0/33', 'db:0', 'http://db', 'x='])('the grant of the host "%s" is malformed', (grant) => {
  expect(() => checkLimits({ hosts: [grant] })).toThrow('--allow-host must be');
});

test("the worker's own environment is private even without limits", async () => {
  expect(() => new AccessPolicy().variable('MILLRACE_PASSWORD')).toThrow('private');
  await expect(new AccessPolicy().path('/proc/self/environ')).rejects.toThrow('private');
});

test('referenced values are resolved, and are redacted in escaped forms too', async () => {
  const secrets = new Secrets(access);
  expect(await secrets.resolve(`\${file:${allowed}/token} \${file:${allowed}/db.properties:password}`, false)).toBe(
    'to"ken/1 hunter2',
  );
  await secrets.resolve('Bearer 0123456789', true);
  expect(secrets.redact('hunter2 to\\"ken/1 to%22ken%2F1 0123456789 app')).toBe('[hidden] [hidden] [hidden] [hidden] app');
  await expect(secrets.resolve(`\${file:/etc/passwd}`, false)).rejects.toThrow('--allow-secrets');
});

test('responses show references, but neither literal secrets nor passwords in URLs', () => {
  expect(shownValue(`\${env:A}`, true)).toBe(`\${env:A}`);
  expect(shownValue(`x\${env:A}`, true)).toBe('[hidden]');
  expect(shownValue('https://me:p@ss@host:1/a?token=t&b=c', false)).toBe('https://me:[hidden]@host:1/a?token=[hidden]&b=c');
});

test("the error for one of Debezium's old settings names its replacement, if the connector has it", () => {
  const replacement = 'transforms.unwrap.delete.tombstone.handling.mode';
  expect(adviceFor('transforms.unwrap.drop.tombstones', [replacement])).toBe(`; use ${replacement}`);
  expect(adviceFor('database.server.name', ['topic.prefix'])).toBe('; use topic.prefix');
  expect(adviceFor('database.server.name', ['file'])).toBe('');
});

import { mkdirSync, mkdtempSync, realpathSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import { AccessPolicy } from './access.js';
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
  await expect(secrets.resolve(`\${file:/etc/passwd}`, false)).rejects.toThrow('--allow-path');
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

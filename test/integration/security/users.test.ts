import { expect, test } from 'vitest';
import { settingsConflict } from '../../../ts/model/config/broker-config-conflicts.js';
import { readBrokerConfig } from '../../../ts/model/config/broker-config-reader.js';
import { type UserChange, usersMax } from '../../../ts/model/security/users.js';
import { formatInitialUsers, parseInitialUsers } from '../../../ts/security/initial-users.js';
import { deriveCredentials } from '../../../ts/security/scram-keys.js';
import { admin, client, errorIn, LoginFixture, valueIn } from './login-fixture.js';

test('creates, lists and deletes users, stores no password, and audits each change', async () => {
  const fixture = new LoginFixture();
  const { users } = fixture;
  const results = [
    await users.create(admin, 'bob', 'hunter2'),
    await users.create(admin, '__proto__', 'hunter2'),
    await users.create(admin, 'bob', 'hunter2'),
    await users.setPassword(admin, 'carol', 'hunter2'),
    await users.delete(admin, 'carol'),
  ];
  expect(results.map(errorIn)).toEqual([undefined, undefined, 'user-exists', 'unknown-user', 'unknown-user']);
  const credentials = ['SCRAM-SHA-256', 'SCRAM-SHA-512'].map((mechanism) => ({ mechanism, iterations: 4096 }));
  expect(users.list()).toEqual(['__proto__', 'bob'].map((name) => ({ name, credentials })));
  expect(JSON.stringify([[...fixture.image.security.users], fixture.audited])).not.toContain('hunter2');
  valueIn(await users.delete(admin, 'bob'));
  expect(users.describe('bob')).toBeUndefined();
  expect(fixture.audited).toHaveLength(6);
  expect(fixture.audited.at(-1)).toEqual({ type: 'change', requester: admin, change: 'delete-user', details: { name: 'bob' } });
});

test.each([
  ['an empty name', '', 'a'],
  ['the name *', '*', 'a'],
  ['the name ANONYMOUS', 'ANONYMOUS', 'a'],
  ['a line break in the name', 'a\nb', 'a'],
  ['a name that UTF-8 cannot store', '\ud800', 'a'],
  ['a long name', 'x'.repeat(256), 'a'],
  ['an empty password', 'bob', ''],
  ['NUL in the password', 'bob', 'a\0'],
  ['a long password', 'bob', 'x'.repeat(1025)],
])('does not create a user with %s', async (_, name, password) => {
  const { users } = new LoginFixture();
  expect(errorIn(await users.create(admin, name, password))).toBe('unacceptable-credential');
  expect(users.list()).toEqual([]);
});

test('does not store a user beyond the limit, or before every node can read it', async () => {
  const fixture = new LoginFixture();
  const credentials = await deriveCredentials('a');
  const create = (name: string): UserChange => ({ kind: 'create', name, credentials });
  valueIn(await fixture.commands.alterUsers([create('0')]));
  const stored = fixture.image.security.users.get('0') ?? '';
  const users = new Map(Array.from({ length: usersMax - 1 }, (_, index) => [String(index), stored]));
  fixture.image = { ...fixture.image, security: { ...fixture.image.security, users } };
  const results = await fixture.users.alter(admin, [create('a'), create('b'), { kind: 'delete', name: '0' }, create('c')]);
  expect(results.map(errorIn)).toEqual([undefined, 'policy-violation', undefined, undefined]);
});

async function initialUsers(passwords: Readonly<Record<string, string>>) {
  const text = await formatInitialUsers(passwords);
  const users = text.ok ? parseInitialUsers(text.value) : text;
  return users.ok ? users.value : expect.fail(users.error);
}

test('an initial user is stored once, and never replaces an existing user', async () => {
  const { commands, users, authenticator } = await LoginFixture.withAlice();
  const initial = await initialUsers({ alice: 'first', root: 'first', spare: 'first' });
  const works = async (name: string, password: string) => (await authenticator.password(client, name, password)).ok;
  valueIn(await commands.storeInitialUsers(initial));
  expect([await works('alice', 'secret'), await works('root', 'first'), await works('spare', 'first')]).toEqual([
    true,
    true,
    true,
  ]);
  valueIn(await users.setPassword(admin, 'root', 'second'));
  valueIn(await users.delete(admin, 'spare'));
  valueIn(await commands.storeInitialUsers(initial));
  expect([await works('root', 'second'), await works('spare', 'first')]).toEqual([true, false]);
  valueIn(await commands.storeInitialUsers(await initialUsers({ spare: 'third' })));
  expect(await works('spare', 'third')).toBe(true);
});

test.each([
  ['{"admin": "hunter2', 'JSON object'],
  ['[]', 'JSON object'],
  ['{"admin": "hunter2"}', 'needs an id'],
  ['{"admin": null}', 'needs an id'],
  ['{"admin": {"id": "12345678"}}', 'needs a credential'],
  ['{"admin": {"id": "12345678", "credentials": {"SCRAM-SHA-256": null}}}', 'Too few iterations'],
  [
    '{"admin": {"id": "12345678", "credentials": {"SCRAM-SHA-256": {"iterations": 4096, "salt": "AA==", "storedKey": "hunter2="}}}}',
    '32 bytes',
  ],
])('rejects the initial users %s', (text, message) => {
  const users = parseInitialUsers(text);
  expect(users).toEqual({ ok: false, error: expect.stringContaining(message) });
  expect(JSON.stringify(users)).not.toContain('hunter2');
});

function configOf(options: Readonly<Record<string, string>>) {
  const config = readBrokerConfig({ options });
  return config.ok ? config.value : expect.fail(config.error);
}

const provider = (url: string, audience = 'millrace') => ({
  'sasl.oauthbearer.jwks.endpoint.url': url,
  'sasl.oauthbearer.expected.issuer': 'issuer',
  'sasl.oauthbearer.expected.audience': audience,
});

test.each([
  [{ 'sasl.enabled.mechanisms': 'PLAIN,GSSAPI' }, 'must list some of'],
  [{ 'ssl.principal.mapping.rules': 'RULE:a' }, 'expected DEFAULT or RULE'],
  [{ 'ssl.principal.mapping.rules': 'RULE:a)|(b/c/' }, 'not a valid regular expression'],
  [{ 'sasl.oauthbearer.jwks.endpoint.url': 'https://idp.example/keys' }, 'requires sasl.oauthbearer.expected.issuer'],
  [provider('https://idp.example/keys', ','), 'requires sasl.oauthbearer.expected.issuer'],
  [provider('http://idp.example/keys'), 'must be an https: URL'],
  [provider('http://127.0.0.1.example/keys'), 'must be an https: URL'],
  [provider('https://name:word@idp.example/keys'), 'without a user name or password'],
  [provider('https://idp.example/keys'), undefined],
  [provider('http://[::1]:8080/keys'), undefined],
  [provider('file:///etc/keys.json'), undefined],
])('the settings %j give the error %s', (options, message) => {
  expect(settingsConflict(configOf(options))).toEqual(message && expect.stringContaining(message));
});

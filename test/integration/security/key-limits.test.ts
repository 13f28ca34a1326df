import { decodeProtectedHeader } from 'jose';
import { expect, test } from 'vitest';
import { Access } from '../../../ts/gateway/authorization/access.js';
import { AclAuthorizer } from '../../../ts/gateway/authorization/acl-authorizer.js';
import { type KeyList, matchAll, parseFilter } from '../../../ts/model/record-filter.js';
import { actions } from '../../../ts/model/security/actions.js';
import { noAuditLog } from '../../../ts/model/security/audit.js';
import { parseTokenLimits } from '../../../ts/model/security/token-limits.js';
import { client, errorIn, LoginFixture, origin, valueIn } from './login-fixture.js';

async function issue(fixture: LoginFixture, fields: Record<string, unknown>) {
  const limits = parseTokenLimits(fields);
  const login = valueIn(await fixture.authenticator.password(client, 'alice', 'secret'));
  return fixture.authenticator.issueToken(login, origin, limits.ok ? limits.value : expect.fail(limits.error));
}

/** The access of a token that the super user alice issued. */
async function accessWith(fields: Record<string, unknown>): Promise<Access> {
  const fixture = await LoginFixture.withAlice();
  const { token } = valueIn(await issue(fixture, fields));
  const { principal } = valueIn(await fixture.authenticator.token({ ...client, protocol: 'websocket' }, token));
  const settings = { superUsers: ['User:alice'], allowsEveryoneWithoutAcl: false };
  const authorizer = new AclAuthorizer(settings, { security: fixture.view.security, onDenied: () => undefined });
  return new Access({ authorizer, audit: noAuditLog }, { ...origin, principal });
}

const filterOf = (keys: Partial<KeyList>) => valueIn(parseFilter({ keys: { keys: [], prefixes: [], ...keys }, headers: [] }));

test('a filter is narrowed to the keys of the token, and a wider one is denied', async () => {
  const readTopics = ['prices', { topic: 'orders', keyPrefixes: ['ann/'] }, { topic: 'orders', keys: ['é'] }];
  const access = await accessWith({ subject: 'ann', readTopics });
  expect(valueIn(access.checkFiltered('prices', matchAll))).toBe(matchAll);
  expect(valueIn(access.checkFiltered('orders', matchAll))).toEqual(filterOf({ keys: ['é'], prefixes: ['ann/'] }));
  const narrower = filterOf({ keys: ['ann/1', 'é'], prefixes: ['ann/2'] });
  expect(valueIn(access.checkFiltered('orders', narrower))).toBe(narrower);
  for (const wider of [{ keys: ['ann/1', 'bob/1'] }, { prefixes: ['ann'] }, { prefixes: [''] }, { prefixes: ['é'] }])
    expect(errorIn(access.checkFiltered('orders', filterOf(wider)))).toBe('topic-authorization-failed');
  expect(errorIn(access.checkFiltered('other', matchAll))).toBe('topic-authorization-failed');
});

test('a key-limited entry allows describing the topic, and no request that does not check keys', async () => {
  const limited = [{ topic: 'orders', keys: ['ann'] }];
  const access = await accessWith({ readTopics: limited, writeTopics: limited });
  expect(access.check(actions.describeTopic('orders'))).toBeUndefined();
  expect(access.check(actions.allocateProducer)).toBeUndefined();
  for (const action of [actions.consume, actions.produce, actions.describeProducers, actions.registerSchema])
    expect(access.check(action('orders'))?.message).toContain("limited to some keys of the topic 'orders'");
});

test('an entry without keys lifts the limit, but only for its own operation', async () => {
  const limited = { topic: 'orders', keys: ['ann'] };
  const access = await accessWith({ readTopics: [limited, 'orders'], writeTopics: [limited] });
  expect(valueIn(access.checkFiltered('orders', matchAll))).toBe(matchAll);
  expect(access.writableKeys('orders')).toEqual({ keys: ['ann'], prefixes: [] });
});

test.for([{ keys: [] }, { keyPrefixes: [] }, { keys: undefined }, { keyPrefixes: undefined }])(
  '%o allows no key',
  async (keys) => {
    const access = await accessWith({ readTopics: [{ topic: 'orders', ...keys }] });
    expect(valueIn(access.checkFiltered('orders', matchAll))).toEqual(filterOf({}));
    expect(access.allows(actions.consume('orders'))).toBe(false);
  },
);

const entry = { resourceType: 'topic', patternType: 'literal', resourceName: 'orders', operation: 'read' };

test.for([
  { readTopics: [{ topic: 'orders' }] },
  { readTopics: [{ topic: 'orders', keyPrefix: ['ann/'] }] },
  { readTopics: [{ topic: 'orders', keyPrefixes: [''] }] },
  { readTopics: [{ topic: 'orders', keyPrefixes: 'ann/' }] },
  { readTopics: [{ topic: 'orders', keys: [undefined] }] },
  { readTopics: [{ topic: 'orders', keys: null }] },
  { readTopics: [{ topic: 'orders', keys: ['\ud800'] }] },
  { readTopics: null },
  { writeTopics: [{ topic: '*', keys: ['ann'] }] },
  { scope: [{ ...entry, prefixes: ['ann/'] }] },
  { scope: [{ ...entry, operation: 'all', keys: ['ann'] }] },
  { subject: 'ann' },
  { subject: '', readTopics: [] },
  { subject: undefined, readTopics: [] },
])('%j is rejected, and does not give a wider token', (fields) => {
  expect(parseTokenLimits(fields).ok).toBe(false);
});

test('a token that is too large to log in with is not issued', async () => {
  const fixture = await LoginFixture.withAlice();
  const withKeys = (length: number, size: number) => ({
    readTopics: [{ topic: 'orders', keys: Array.from({ length }, (_, index) => String(index).padEnd(size)) }],
  });
  expect(await issue(fixture, withKeys(1001, 1))).toMatchObject({ error: { message: expect.stringContaining('limit of 1000') } });
  expect(await issue(fixture, withKeys(200, 100))).toMatchObject({
    error: { message: expect.stringContaining('at most 16384') },
  });
});

test('tokens with a subject or keys have a type that older nodes reject, and wait for the upgrade to finish', async () => {
  const fixture = await LoginFixture.withAlice();
  const typeOf = async (fields: Record<string, unknown>) =>
    decodeProtectedHeader(valueIn(await issue(fixture, fields)).token).typ;
  const newer = [{ subject: 'ann', readTopics: [] }, { readTopics: [{ topic: 'orders', keys: [] }] }];
  for (const fields of newer) expect(await typeOf(fields)).toBe('millrace2+jwt');
  fixture.view.metadataVersion = 5;
  for (const fields of newer) expect(errorIn(await issue(fixture, fields))).toBe('unsupported-version');
  expect(await typeOf({ readTopics: ['orders'] })).toBe('millrace+jwt');
});

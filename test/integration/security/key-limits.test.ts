import { setImmediate } from 'node:timers/promises';
import { filterLimits, type KeyList, matchAll, parseFilter } from '@millrace/protocol/record-filter';
import { BatchWriter, stampBatch } from '@millrace/protocol/records/batch-writer';
import { crc32c } from '@millrace/protocol/records/crc32c';
import { actions } from '@millrace/protocol/security/actions';
import { parseTokenLimits } from '@millrace/protocol/security/token-limits';
import { expect, test, vi } from 'vitest';
import { auditRecord } from '../../../ts/gateway/audit/audit-record.js';
import { Access } from '../../../ts/gateway/authorization/access.js';
import { AclAuthorizer } from '../../../ts/gateway/authorization/acl-authorizer.js';
import { visitorCheckOf } from '../../../ts/gateway/authorization/visitor-writes.js';
import { noGrants } from '../../../ts/gateway/sockets/fast-path-grants.js';
import { noAuditLog } from '../../../ts/model/security/audit.js';
import { recordWork } from '../../../ts/native/codec.js';
import { admin, client, errorIn, LoginFixture, origin, valueIn } from './login-fixture.js';

const browser = { ...client, protocol: 'websocket' } as const;

async function issue(fixture: LoginFixture, fields: Record<string, unknown>) {
  const limits = parseTokenLimits(fields);
  const login = valueIn(await fixture.authenticator.password(client, 'alice', 'secret'));
  return fixture.authenticator.issueToken(login, origin, limits.ok ? limits.value : expect.fail(limits.error));
}

/** The access of a token that the super user alice issued. */
async function accessWith(fields: Record<string, unknown>): Promise<Access> {
  const fixture = await LoginFixture.withAlice();
  const { token } = valueIn(await issue(fixture, fields));
  const { principal } = valueIn(await fixture.authenticator.token(browser, token));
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
    expect(access.check(action('orders'))?.message).toContain('limited to some keys of the topic');
});

test('a denial says if the scope was the reason, and names the resource if the client did', async () => {
  const access = await accessWith({ readTopics: [{ topic: 'orders', keys: ['ann'] }] });
  const message = expect.stringMatching(/scope .* lacks the read permission on the topic 'other'/);
  expect(access.checkFiltered('other', matchAll)).toMatchObject({ error: { message } });
  expect(access.check(actions.joinGroup('shipping'))?.message).toContain("the group 'shipping'");
  expect(access.check(actions.consume('orders'))?.message).not.toContain('orders');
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

test.for([{ readTopics: [{ topic: 'orders', keyPrefix: ['ann/'] }] }, { scope: [{ ...entry, keyPrefix: ['ann/'] }] }])(
  'the error for %j names the misspelled field',
  (fields) => {
    expect(parseTokenLimits(fields)).toMatchObject({ error: expect.stringContaining('unknown field "keyPrefix"') });
  },
);

test('a token that is too large to log in with is not issued', async () => {
  const fixture = await LoginFixture.withAlice();
  const withKeys = (length: number, size: number) => ({
    readTopics: [{ topic: 'orders', keys: Array.from({ length }, (_, index) => String(index).padEnd(size)) }],
  });
  expect(await issue(fixture, withKeys(1001, 1))).toMatchObject({ error: { message: expect.stringContaining('limit of 1000') } });
  expect(await issue(fixture, withKeys(50, 100))).toMatchObject({
    error: { message: expect.stringContaining('at most 6144') },
  });
});

test('a revocation ends the earlier tokens of its subject and none of the later ones, whatever the clocks say', async () => {
  const fixture = await LoginFixture.withAlice();
  const newToken = async () => valueIn(await issue(fixture, { subject: 'ann', readTopics: [] })).token;
  const use = (token: string) => fixture.authenticator.token(browser, token);
  // The first revocation is in the same millisecond as the token, and the second is on a node whose clock is behind.
  for (const behindMs of [0, 60_000]) {
    const earlier = await newToken();
    valueIn(await use(earlier));
    fixture.clock.behindMs = behindMs;
    valueIn(await fixture.users.revokeSubject(admin, 'User:alice', 'ann'));
    expect(await use(earlier)).toMatchObject({ error: { message: expect.stringContaining('revoked') } });
    valueIn(await use(await newToken()));
  }
  const records = fixture.audited.map((event) => JSON.parse(auditRecord({ time: '', node: 1, id: '' }, event)));
  const login = { type: 'login', principal: 'User:alice', subject: 'ann' };
  expect(records).toContainEqual(expect.objectContaining({ ...login, error: 'the token was revoked' }));
  expect(records.filter(({ type, subject, error }) => type === 'login' && subject === 'ann' && !error)).toEqual([]);
  expect(records).toContainEqual(expect.objectContaining({ details: { principal: 'User:alice', subject: 'ann' } }));
});

test('a token that would outlive its revocation is rejected, as after token.max.lifetime.ms was lowered', async () => {
  const fixture = await LoginFixture.withAlice();
  const { token } = valueIn(await issue(fixture, { subject: 'ann', readTopics: [] }));
  const { authenticator } = fixture.newThread({ tokenLifetimeMsMax: 60_000 });
  expect(errorIn(await authenticator.token(browser, token))).toBe('authentication-failed');
});

test('a session ends even if the change that deferred its end fails with an exception', async () => {
  const fixture = await LoginFixture.withAlice();
  const login = valueIn(await fixture.authenticator.password(client, 'alice', 'secret'));
  const onEnd = vi.fn();
  fixture.authenticator.watch(login, onEnd);
  const { alterUsers } = fixture.commands;
  fixture.commands.alterUsers = (changes) => alterUsers(changes).then(() => Promise.reject(new Error('lost')));
  await expect(fixture.users.delete({ ...origin, principal: login.principal }, 'alice')).rejects.toThrow('lost');
  await setImmediate();
  fixture.clock.advance(1000);
  expect(onEnd).toHaveBeenCalledOnce();
});

test("a key-limited token cannot write a record that is too large for the backend's tables", async () => {
  const access = await accessWith({ writeTopics: [{ topic: 'carts', keys: ['ann'] }], limits: { maxBatchSize: 16 << 20 } });
  const check = (size: number) => {
    const writer = new BatchWriter();
    writer.append(0, Buffer.from('ann'), Buffer.alloc(size));
    const batch = writer.finish();
    stampBatch(batch, crc32c);
    const ports = {
      produce: { recordWork, clock: { rawWallMs: Date.now } },
      quotaEnforcer: {
        recordsBucketOf: () => ({ capacity: 1, debtMs: 0, charge: () => 0, tokensOf: () => 0, tryTake: () => false }),
      },
    };
    const result = visitorCheckOf(ports as never, access, noGrants)?.(batch, { name: 'carts', partitions: [{}] } as never, 0);
    return result?.ok ? undefined : result?.error.error;
  };
  // The headers that name the author count too.
  const sizes = [filterLimits.recordSizeMax - 120, filterLimits.recordSizeMax - 20];
  expect(sizes.map(check)).toEqual([undefined, 'batch-too-large']);
});

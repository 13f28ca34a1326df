import { createHmac, generateKeyPairSync, type KeyObject } from 'node:crypto';
import { once } from 'node:events';
import { writeFile } from 'node:fs/promises';
import { createServer, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import type { Failure } from '@millrace/protocol/errors';
import type { ScopeEntry } from '@millrace/protocol/security/principal';
import { SignJWT } from 'jose';
import { afterAll, beforeAll, beforeEach, describe, expect, test } from 'vitest';
import type { Login, TokenRequest } from '../../../ts/model/security/login.js';
import { deriveCredentials } from '../../../ts/security/scram-keys.js';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { ManualClock } from '../../support/gateway/memory-cluster.js';
import { admin, client, errorIn, LoginFixture, origin, valueIn } from './login-fixture.js';

removeDirectoriesAfterwards();

const now = new ManualClock().wallMs() / 1000;
const encode = (value: object) => Buffer.from(JSON.stringify(value)).toString('base64url');

function signWithSecret(header: object, claims: object, secret: string | Uint8Array): string {
  const signed = `${encode({ alg: 'HS256', ...header })}.${encode(claims)}`;
  return `${signed}.${createHmac('sha256', secret).update(signed).digest('base64url')}`;
}

function endsOf({ authenticator }: Pick<LoginFixture, 'authenticator'>, login: Login): readonly Failure[] {
  const ends: Failure[] = [];
  authenticator.watch(login, (failure) => ends.push(failure));
  return ends;
}

describe('tokens that the cluster issues', () => {
  const scope: readonly ScopeEntry[] = [
    { resourceType: 'topic', patternType: 'prefixed', resourceName: 'prices.', operation: 'read' },
  ];
  const browser = { protocol: 'websocket', host: '10.9.9.9' } as const;

  async function issued(request: TokenRequest = {}) {
    const fixture = await LoginFixture.withAlice();
    const issuer = valueIn(await fixture.authenticator.password(client, 'alice', 'secret'));
    const { token, expiresAtMs } = valueIn(await fixture.authenticator.issueToken(issuer, origin, request));
    const use = (text = token) => fixture.newThread().authenticator.token(browser, text);
    return { fixture, issuer, token, expiresAtMs, use, login: valueIn(await use()) };
  }

  test('carry the name and the scope to another node, with the address of their holder, and are not audited themselves', async () => {
    const { fixture, login, token } = await issued({ scope, lifetimeMs: 60_000 });
    const expiresAtMs = (now + 60) * 1000;
    expect(login.principal).toEqual({
      name: 'User:alice',
      host: browser.host,
      expiresAtMs,
      scope,
      visitor: {},
      tokenId: expect.any(String),
    });
    expect(fixture.audited).toContainEqual(expect.objectContaining({ change: 'issue-token', details: { expiresAtMs, scope } }));
    expect(JSON.stringify(fixture.audited)).not.toContain(token.split('.')[2]);
  });

  test('with an empty scope stay limited', async () => {
    expect((await issued({ scope: [] })).login.principal.scope).toEqual([]);
  });

  test('end their sessions at the moment of expiry, and are rejected from then on', async () => {
    const { fixture, login, use } = await issued({ lifetimeMs: 200_000 });
    const ends = endsOf(fixture, login);
    fixture.clock.advance(199_999);
    expect(ends).toEqual([]);
    fixture.clock.advance(1);
    expect(ends).toEqual([{ error: 'session-ended', message: 'the session has expired' }]);
    expect(await use()).toMatchObject({ error: { message: expect.stringContaining('expired') } });
    expect(fixture.clock.timers).toBe(0);
  });

  test.each([
    ['a new password', ({ users }: LoginFixture) => users.setPassword(admin, 'alice', 'newer')],
    ['the same password again', ({ users }: LoginFixture) => users.setPassword(admin, 'alice', 'secret')],
    [
      'the loss of one mechanism',
      ({ users }: LoginFixture) => users.alter(admin, [{ kind: 'delete', name: 'alice', mechanism: 'SCRAM-SHA-512' }]),
    ],
    [
      "a credential from Kafka's tools",
      async ({ users }: LoginFixture) =>
        users.alter(admin, [{ kind: 'merge', name: 'alice', credentials: await deriveCredentials('newer') }]),
    ],
  ])('end with their sessions and those of the password after %s', async (_, change) => {
    const { fixture, issuer, login, use } = await issued({ scope, allowKafka: true });
    const ends = [endsOf(fixture, issuer), endsOf(fixture, login)];
    await change(fixture);
    expect(ends.flat().map(({ message }) => message)).toEqual(Array(2).fill("the user's password was changed"));
    expect(errorIn(await use())).toBe('authentication-failed');
    expect(errorIn(await fixture.authenticator.issueToken(issuer, origin, {}))).toBe('session-ended');
  });

  test('end at once when their user changes its own password, but that session ends after the response', async () => {
    const { fixture, issuer, login } = await issued();
    const ends = [endsOf(fixture, issuer), endsOf(fixture, login)];
    valueIn(await fixture.users.setPassword({ ...origin, principal: issuer.principal }, 'alice', 'newer'));
    expect(ends.map(({ length }) => length)).toEqual([0, 1]);
    fixture.clock.advance(250);
    expect(ends.map(({ length }) => length)).toEqual([1, 1]);
  });

  test('die with their user, and stay dead when the name is reused', async () => {
    const { fixture, issuer, login, use } = await issued();
    const ends = [endsOf(fixture, issuer), endsOf(fixture, login)];
    const credentials = JSON.parse(fixture.image.security.users.get('alice') ?? '').credentials;
    // One change, as a node sees it that catches up from a snapshot.
    await fixture.users.alter(admin, [
      { kind: 'delete', name: 'alice' },
      { kind: 'create', name: 'alice', credentials },
    ]);
    expect(ends.flat().map(({ message }) => message)).toEqual(Array(2).fill("the user's password was changed"));
    expect(errorIn(await use())).toBe('authentication-failed');
    expect(errorIn(await fixture.authenticator.issueToken(issuer, origin, {}))).toBe('session-ended');
  });

  test('can all be revoked, which leaves password sessions alone', async () => {
    const { fixture, issuer, login, use } = await issued();
    const ends = [endsOf(fixture, issuer), endsOf(fixture, login)];
    valueIn(await fixture.users.revokeTokens(admin));
    expect(ends).toEqual([[], [{ error: 'session-ended', message: 'the token was revoked' }]]);
    expect(errorIn(await use())).toBe('authentication-failed');
  });

  test('end a session whose user was deleted just before it was watched, but none that is no longer watched', async () => {
    const { fixture, login } = await issued();
    fixture.authenticator.watch(login, () => expect.fail())();
    expect(fixture.clock.timers).toBe(0);
    valueIn(await fixture.users.delete(admin, 'alice'));
    const ends = endsOf(fixture, login);
    expect(ends).toEqual([]);
    await Promise.resolve();
    expect(ends).toHaveLength(1);
  });

  test('outlive neither the limit nor the login that issues them, and cannot issue others if they have a scope', async () => {
    const { fixture, login, expiresAtMs } = await issued({ lifetimeMs: Number.MAX_VALUE });
    expect(expiresAtMs).toBe((now + 86_400) * 1000);
    fixture.clock.advance(86_000_000);
    const next = valueIn(await fixture.authenticator.issueToken(login, origin, { scope }));
    expect(next.expiresAtMs).toBe(expiresAtMs);
    const scoped = valueIn(await fixture.authenticator.token(browser, next.token));
    expect(errorIn(await fixture.authenticator.issueToken(scoped, origin, { scope }))).toBe('cluster-authorization-failed');
  });

  test('are rejected if the clock of the node that issued them was far ahead', async () => {
    const { fixture, use } = await issued();
    fixture.clock.behindMs = 60_000;
    expect((await use()).ok).toBe(true);
    fixture.clock.behindMs = 30 * 86_400_000;
    expect(errorIn(await use())).toBe('authentication-failed');
  });

  test.each<[string, unknown]>([
    ['no lifetime', { lifetimeMs: 0 }],
    ['a lifetime that is not a number', { lifetimeMs: Number.NaN }],
    ['a null scope', { scope: null }],
    ['an unknown operation', { scope: [{ ...scope[0], operation: 'rule' }] }],
    ['a huge name', { scope: [{ ...scope[0], resourceName: 'x'.repeat(20_000) }] }],
  ])('are not issued with %s', async (_, request) => {
    const { fixture, issuer } = await issued();
    expect(errorIn(await fixture.authenticator.issueToken(issuer, origin, request as TokenRequest))).toBe('invalid-request');
  });

  test('are rejected if altered, unsigned, from another cluster, or with limits that this release cannot read', async () => {
    const { fixture, token, use } = await issued({ scope });
    const [header = '', body = '', signature] = token.split('.');
    const { limits, ...claims } = JSON.parse(Buffer.from(body, 'base64url').toString());
    const key = Buffer.from(fixture.image.security.secrets.get('token-key') ?? '', 'base64');
    const typ = 'millrace+jwt';
    valueIn(await use(signWithSecret({ typ }, claims, key)));
    const forged = [
      `${header}.${encode(claims)}.${signature}`,
      `${encode({ typ, alg: 'none' })}.${encode(claims)}.`,
      `${header}.${body}.`,
      (await issued()).token,
      signWithSecret({ typ }, claims, ''),
      signWithSecret({}, claims, key),
      signWithSecret({ typ }, { ...claims, iss: 'millrace:other' }, key),
      signWithSecret({ typ }, { ...claims, exp: undefined }, key),
      signWithSecret({ typ }, { ...claims, limits: [{ ...limits[0], patternType: 'regex' }] }, key),
    ];
    for (const text of forged) expect(errorIn(await use(text)), text).toBe('authentication-failed');
  });

  test('can be issued to a certificate in a cluster that has no users yet', async () => {
    const { authenticator } = new LoginFixture();
    const login = valueIn(authenticator.certificate(client, { subject: 'CN=backend', expiresAtMs: (now + 10) * 1000 }));
    const { token } = valueIn(await authenticator.issueToken(login, origin, {}));
    expect(valueIn(await authenticator.token(browser, token)).principal).toMatchObject({
      name: 'User:CN=backend',
      expiresAtMs: (now + 10) * 1000,
    });
  });
});

describe('tokens of an identity provider', () => {
  const pairs = {
    RS256: generateKeyPairSync('rsa', { modulusLength: 2048 }),
    ES256: generateKeyPairSync('ec', { namedCurve: 'P-256' }),
    EdDSA: generateKeyPairSync('ed25519'),
  };
  const unknownKey = generateKeyPairSync('ec', { namedCurve: 'P-256' });
  const jwk = (kid: string, key: KeyObject) => ({ ...key.export({ format: 'jwk' }), kid });
  const published = Object.entries(pairs).map(([kid, { publicKey }]) => jwk(kid, publicKey));
  const claims = { iss: 'https://idp.example', aud: 'millrace', sub: 'erin', exp: now + 7200 };
  const sign = (changes: object = {}, header: object = {}, key = pairs.ES256.privateKey) =>
    new SignJWT({ ...claims, ...changes }).setProtectedHeader({ alg: 'ES256', kid: 'ES256', ...header }).sign(key);

  let respond: (response: ServerResponse) => void;
  let loadsCount = 0;
  const publish = (keys: readonly object[]) => (response: ServerResponse) => void response.end(JSON.stringify({ keys }));
  const server = createServer((request, response) => {
    loadsCount += 1;
    (request.url === '/moved' ? publish(published) : respond)(response);
  });
  beforeAll(() => once(server.listen(0, '127.0.0.1'), 'listening').then(() => undefined));
  afterAll(() => void server.close().closeAllConnections());
  beforeEach(() => {
    respond = publish(published);
    loadsCount = 0;
  });

  function trusting(changes: object = {}) {
    const keySetUrl = `http://127.0.0.1:${(server.address() as AddressInfo).port}/keys`;
    const provider = { keySetUrl, refreshMs: 3_600_000, issuer: claims.iss, audiences: ['other', 'millrace'], nameClaim: 'sub' };
    const fixture = new LoginFixture({ provider: { ...provider, clockSkewSeconds: 30, ...changes } });
    const use = async (token: string | Promise<string>, protocol = client.protocol) =>
      fixture.authenticator.token({ ...client, protocol }, await token);
    return { ...fixture, use };
  }

  test('are accepted with RSA, ECDSA and EdDSA keys, which concurrent logins load once', async () => {
    const { use } = trusting();
    const logins = await Promise.all(
      Object.entries(pairs).map(([alg, { privateKey }]) => use(sign({}, { alg, kid: alg }, privateKey))),
    );
    for (const login of logins)
      expect(valueIn(login).principal).toEqual({ name: 'User:erin', host: client.host, expiresAtMs: claims.exp * 1000 });
    expect(loadsCount).toBe(1);
  });

  test('take the name from the configured claim, with keys from a file, and may be early by the clock skew', async () => {
    const file = join(await newDirectory(), 'keys.json');
    await writeFile(file, JSON.stringify({ keys: published }));
    const { use } = trusting({ keySetUrl: pathToFileURL(file).href, nameClaim: 'client_id' });
    expect(valueIn(await use(sign({ client_id: 'billing', nbf: now + 30 }))).principal.name).toBe('User:billing');
  });

  describe('for a rule set', () => {
    async function withRules() {
      const jwksUrl = `http://127.0.0.1:${(server.address() as AddressInfo).port}/keys`;
      const fixture = trusting();
      const set = { name: 'shop', issuer: claims.iss, audiences: [claims.aud], jwksUrl, readTopics: ['prices'] };
      fixture.storeRuleSet('shop', set);
      return { ...fixture, set, use: (changes: object = {}) => fixture.use(sign({ iat: now, ...changes }), 'websocket') };
    }

    test('are visitors, although the provider for services would accept them, and end with the lifetime of a revocation', async () => {
      const { use } = await withRules();
      const { principal } = valueIn(await use({ exp: now + 90_000 }));
      expect(principal).toMatchObject({ name: 'Visitor:shop', subject: 'erin', visitor: {}, expiresAtMs: (now + 86_400) * 1000 });
    });

    test.each<[string, object]>([
      ['no iat', { iat: undefined }],
      ['an iat in the future', { iat: now + 31 }],
      ['an iat before the oldest revocation', { iat: now - 86_400 }],
      ['an expiry that has just passed', { exp: now }],
      ['no subject', { sub: undefined }],
      ['an empty subject', { sub: '' }],
      ['a list of subjects', { sub: ['ann', 'bob'] }],
    ])('are rejected with %s', async (_, changes) => {
      expect(errorIn(await (await withRules()).use(changes))).toBe('authentication-failed');
    });

    test('end when their subject is revoked, and one from the next second is accepted', async () => {
      const fixture = await withRules();
      const ends = [await fixture.use(), await fixture.use({ iat: now + 20 })].map((login) => endsOf(fixture, valueIn(login)));
      fixture.clock.advance(500);
      valueIn(await fixture.users.revokeSubject(admin, 'Visitor:shop', 'erin'));
      expect(ends.map(({ length }) => length)).toEqual([1, 1]);
      fixture.clock.advance(500);
      expect(errorIn(await fixture.use())).toBe('authentication-failed');
      valueIn(await fixture.use({ iat: now + 1 }));
    });

    test('that are newer than a revocation are accepted, even if a clock that was eight hours ahead has stamped it', async () => {
      const fixture = await withRules();
      fixture.clock.advance(500);
      fixture.clock.behindMs = -8 * 3_600_000;
      valueIn(await fixture.users.revokeSubject(admin, 'Visitor:shop', 'erin'));
      fixture.clock.behindMs = 0;
      fixture.clock.advance(500);
      expect(errorIn(await fixture.use())).toBe('authentication-failed');
      valueIn(await fixture.use({ iat: now + 1 }));
    });

    test('end when the set changes, which loads no keys again, but not when it is stored unchanged', async () => {
      const fixture = await withRules();
      const ends = endsOf(fixture, valueIn(await fixture.use()));
      fixture.storeRuleSet('shop', { ...fixture.set });
      fixture.storeRuleSet('other', { name: 'other' });
      expect(ends).toEqual([]);
      fixture.storeRuleSet('shop', { ...fixture.set, readTopics: [] });
      expect(ends).toMatchObject([{ error: 'session-ended' }]);
      expect([valueIn(await fixture.use()).principal.scope, loadsCount]).toEqual([[], 1]);
    });

    test('are judged by the new set if it changes while their signature is being checked', async () => {
      const fixture = await withRules();
      const token = await sign({ iat: now });
      const logInDuring = (set: typeof fixture.set) => {
        const login = fixture.authenticator.token({ ...client, protocol: 'websocket' }, token);
        fixture.storeRuleSet('shop', set);
        return login;
      };
      const changed = valueIn(await logInDuring({ ...fixture.set, readTopics: [] }));
      expect([changed.principal.scope, endsOf(fixture, changed)]).toEqual([[], []]);
      const withoutKeys = { ...fixture.set, jwksUrl: 'http://127.0.0.1:1/keys' };
      expect(errorIn(await logInDuring(withoutKeys))).toBe('overloaded');
    });
  });

  const publicPem = pairs.RS256.publicKey.export({ type: 'spki', format: 'pem' });
  test.each<[string, () => string | Promise<string>, string]>([
    ['an expiry within the clock skew', () => sign({ exp: now - 1 }), 'expired'],
    ['no expiry', () => sign({ exp: undefined }), 'exp claim'],
    ['a start in the future', () => sign({ nbf: now + 31 }), 'nbf claim'],
    ['another audience', () => sign({ aud: 'shop' }), 'aud claim'],
    ['no audience', () => sign({ aud: undefined }), 'aud claim'],
    ['another issuer', () => sign({ iss: 'https://other.example' }), 'iss claim'],
    ['no subject', () => sign({ sub: undefined }), 'sub claim'],
    ['the subject ANONYMOUS', () => sign({ sub: 'ANONYMOUS' }), 'sub claim'],
    ['no signature', () => `${encode({ alg: 'none' })}.${encode(claims)}.`, 'algorithm'],
    ['the public key as an HMAC secret', () => signWithSecret({ kid: 'RS256' }, claims, publicPem), 'algorithm'],
    ['the algorithm of another key', () => sign({}, { kid: 'RS256' }), 'no key'],
    ["an unknown key's signature", () => sign({}, {}, unknownKey.privateKey), 'signature'],
    [
      'an unknown key in the header',
      () => sign({}, { jwk: jwk('ES256', unknownKey.publicKey) }, unknownKey.privateKey),
      'signature',
    ],
    ["the type of this cluster's tokens", () => sign({}, { typ: 'millrace+jwt' }), 'signature'],
    ['no structure', () => 'token', 'not a signed JWT'],
  ])('are rejected with %s', async (_, token, message) => {
    expect(await trusting().use(token())).toEqual({
      ok: false,
      error: { error: 'authentication-failed', message: expect.stringContaining(message) },
    });
  });

  test('are rejected if no provider is configured', async () => {
    expect(errorIn(await new LoginFixture().authenticator.token(client, await sign()))).toBe('authentication-failed');
  });

  test('with unknown key IDs cause one load in five seconds, which finds a new key', async () => {
    const { use, clock } = trusting();
    const rotated = await sign({}, { kid: 'new' }, unknownKey.privateKey);
    for (let count = 0; count < 5; count++) expect(errorIn(await use(rotated))).toBe('authentication-failed');
    respond = publish([jwk('new', unknownKey.publicKey)]);
    clock.advance(5_000);
    valueIn(await use(rotated));
    expect(loadsCount).toBe(2);
  });

  test('are rejected after the refresh interval if their key was withdrawn', async () => {
    const { use, clock } = trusting();
    valueIn(await use(sign()));
    respond = publish([]);
    clock.advance(3_600_000);
    expect(errorIn(await use(sign()))).toBe('authentication-failed');
  });

  test('are checked against the last keys while the provider is down', async () => {
    const { use, clock, counted } = trusting();
    valueIn(await use(sign()));
    respond = (response) => void response.writeHead(503).end();
    clock.advance(3_600_000);
    valueIn(await use(sign()));
    expect(errorIn(await use(sign({}, { kid: 'new' })))).toBe('overloaded');
    expect(counted).toContain('key set failed');
  });

  test.each<[string, typeof respond]>([
    ['redirects', (response) => void response.writeHead(302, { location: '/moved' }).end()],
    ['sends no JSON', (response) => void response.end('<html>')],
    ['sends no key set', (response) => void response.end('null')],
    ['sends too much', (response) => void response.end(JSON.stringify({ keys: published, padding: 'x'.repeat(2 << 20) }))],
  ])('get a retriable error while the provider %s, and work once it recovers', async (_, broken) => {
    const { use, clock } = trusting();
    respond = broken;
    expect(errorIn(await use(sign()))).toBe('overloaded');
    respond = publish(published);
    clock.advance(5_000);
    valueIn(await use(sign()));
  });
});

describe('certificates', () => {
  const expiresAtMs = (now + 100) * 1000;
  const nameOf = (principalMappingRules: string, subject: string) => {
    const login = new LoginFixture({ principalMappingRules }).authenticator.certificate(client, { subject, expiresAtMs });
    return login.ok ? login.value.principal.name : undefined;
  };

  test.each([
    ['DEFAULT', 'CN=alice,O=Shop', 'User:CN=alice,O=Shop'],
    ['RULE:^CN=(.*?),OU=ServiceUsers.*$/$1/, DEFAULT', 'CN=Duke,OU=ServiceUsers,O=Org', 'User:Duke'],
    ['RULE:^CN=(.*?),OU=ServiceUsers.*$/$1/, DEFAULT', 'CN=Duke,O=Org', 'User:CN=Duke,O=Org'],
    ['RULE:^CN=(.*?),OU=(.*?),O=.*$/$1@$2/L,RULE:.*/other/', 'CN=Duke,OU=SME,O=Org', 'User:duke@sme'],
    ['RULE:CN=(.*)\\/(.*)/$2\\/$1$3/U', 'CN=a/b', 'User:B/A$3'],
    ['RULE:CN=admin|CN=root/admin/', 'CN=admin,O=Elsewhere', undefined],
    ['RULE:CN=(.*)/$1/', 'CN=*', undefined],
    ['DEFAULT', '', undefined],
  ])('the rules %s map "%s" to %s', (rules, subject, name) => expect(nameOf(rules, subject)).toBe(name));

  test('end their session when they expire, and are then rejected', () => {
    const fixture = new LoginFixture();
    const use = () => fixture.authenticator.certificate(client, { subject: 'CN=alice', expiresAtMs });
    const ends = endsOf(fixture, valueIn(use()));
    fixture.clock.advance(100_000);
    expect([ends.length, errorIn(use())]).toEqual([1, 'authentication-failed']);
  });
});

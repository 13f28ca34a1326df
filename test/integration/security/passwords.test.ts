import { pbkdf2Sync } from 'node:crypto';
import { type ScramMechanism, scramMechanisms } from '@millrace/protocol/security/credentials';
import { describe, expect, test } from 'vitest';
import { createFailureMemory } from '../../../ts/security/failure-limiter.js';
import { credentialOf, deriveCredentials, matchesProof, serverSignature } from '../../../ts/security/scram-keys.js';
import { ScramClient } from '../../support/scram-client.js';
import { admin, client, errorIn, LoginFixture, valueIn } from './login-fixture.js';

async function begin(
  { authenticator }: Pick<LoginFixture, 'authenticator'>,
  mechanism: ScramMechanism,
  name: string,
  password: string,
  nonce?: string,
) {
  const scram = new ScramClient(mechanism, name, password, nonce);
  const challenge = valueIn(await authenticator.scram(client, mechanism, scram.first));
  return {
    scram,
    challenge,
    finish: (edit?: (text: string) => string) => challenge.finish(scram.final(challenge.message, edit)),
  };
}

test('the proof and the signature match the example of RFC 7677', () => {
  const [salt, nonce] = ['W22ZaJ0SNY7soEsUEjb6gQ==', 'rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0'];
  const credential = credentialOf(
    'SCRAM-SHA-256',
    pbkdf2Sync('pencil', Buffer.from(salt, 'base64'), 4096, 32, 'sha256'),
    salt,
    4096,
  );
  const transcript = `n=user,r=rOprNGfwEbeRWgbNEkqO,r=${nonce},s=${salt},i=4096,c=biws,r=${nonce}`;
  const proof = Buffer.from('dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=', 'base64');
  expect(matchesProof('SCRAM-SHA-256', credential, transcript, proof)).toBe(true);
  expect(matchesProof('SCRAM-SHA-256', credential, transcript, Buffer.concat([proof, Buffer.of(0)]))).toBe(false);
  expect(serverSignature('SCRAM-SHA-256', credential, transcript)).toBe('6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=');
});

describe.each(scramMechanisms)('%s', (mechanism) => {
  test('logs in a user whose name needs escaping, and proves that the server knows the keys', async () => {
    const fixture = new LoginFixture();
    valueIn(await fixture.users.create(admin, 'a=2C,ü', 'pässword'));
    const { scram, finish } = await begin(fixture, mechanism, 'a=2C,ü', 'pässword');
    expect(valueIn(await finish())).toMatchObject({
      login: { principal: { name: 'User:a=2C,ü', host: client.host } },
      message: scram.expected,
    });
  });

  test('a replayed final message fails, in its own exchange and in a new one with the same first message', async () => {
    const fixture = await LoginFixture.withAlice();
    const { scram, challenge } = await begin(fixture, mechanism, 'alice', 'secret', 'nonce');
    const final = scram.final(challenge.message);
    valueIn(await challenge.finish(final));
    expect(errorIn(await challenge.finish(final))).toBe('authentication-failed');
    const again = await begin(fixture, mechanism, 'alice', 'secret', 'nonce');
    expect(errorIn(await again.challenge.finish(final))).toBe('authentication-failed');
  });

  test('an unknown user gets a stable challenge of the same form, and the same error as a wrong password', async () => {
    const fixture = await LoginFixture.withAlice();
    const exchanges = [
      await begin(fixture, mechanism, 'alice', 'wrong'),
      await begin(fixture, mechanism, 'bob', 'wrong'),
      await begin(fixture.newThread(), mechanism, 'bob', 'wrong'),
      await begin(fixture, mechanism, 'carol', 'wrong'),
      await begin(await LoginFixture.withAlice(), mechanism, 'bob', 'wrong'),
    ];
    const salts = exchanges.map(({ challenge }) => atob(/^r=\w{60},s=(.*),i=4096$/.exec(challenge.message)?.[1] ?? ''));
    for (const salt of salts) expect(salt).toMatch(/^[0-9a-z]{20,26}$/);
    expect(salts.map((salt) => salts.indexOf(salt))).toEqual([0, 1, 1, 3, 4]);
    const [known, unknown] = await Promise.all(exchanges.map(({ finish }) => finish()));
    expect(known).toMatchObject({ ok: false });
    expect(unknown).toEqual(known);
  });
});

test.each([
  ['the repeated nonce of old librdkafka versions', (text: string) => text.replace('r=', 'r=nonce'), undefined],
  ['an extension', (text: string) => `${text},x=y`, undefined],
  ['another nonce', (text: string) => `${text}0`, 'authentication-failed'],
  ['another channel binding', (text: string) => text.replace('biws', 'eSws'), 'authentication-failed'],
])('a correctly signed final message with %s', async (_, edit, error) => {
  const { finish } = await begin(await LoginFixture.withAlice(), 'SCRAM-SHA-256', 'alice', 'secret', 'nonce');
  expect(errorIn(await finish(edit))).toBe(error);
});

test.each([
  '',
  'n,,r=x',
  'p=tls-unique,,n=alice,r=x',
  'n,a=bob,n=alice,r=x',
  'n,,m=x,n=alice,r=x',
  'n,,n=a=b,r=x',
  'n,,n=alice,r=',
])('rejects the first message "%s"', async (first) =>
  expect(errorIn(await new LoginFixture().authenticator.scram(client, 'SCRAM-SHA-256', first))).toBe('authentication-failed'),
);

test('a login in progress fails if the password changes or the user is deleted meanwhile', async () => {
  const fixture = await LoginFixture.withAlice();
  const credentials = await deriveCredentials('newer');
  const { finish } = await begin(fixture, 'SCRAM-SHA-256', 'alice', 'secret');
  const plain = fixture.authenticator.password(client, 'alice', 'secret');
  await fixture.commands.alterUsers([{ kind: 'replace', name: 'alice', credentials }]);
  expect([errorIn(await finish()), errorIn(await plain)]).toEqual(['authentication-failed', 'authentication-failed']);
  const second = await begin(fixture, 'SCRAM-SHA-256', 'alice', 'newer');
  valueIn(await fixture.users.delete(admin, 'alice'));
  expect(errorIn(await second.finish())).toBe('authentication-failed');
});

test('a first SCRAM message is not kept if it is longer than any real one', async () => {
  const { authenticator } = new LoginFixture();
  const longest = '=2C'.repeat(255);
  const first = `n,a=${longest},n=${longest},r=${'x'.repeat(500)}`;
  valueIn(await authenticator.scram(client, 'SCRAM-SHA-256', first));
  expect(errorIn(await authenticator.scram(client, 'SCRAM-SHA-256', `${first},x=${'y'.repeat(20)}`))).toBe(
    'authentication-failed',
  );
});

test('a flood of passwords from one address is cut off, and another address goes ahead of it', async () => {
  const { authenticator } = await LoginFixture.withAlice({ failuresPerMinuteMax: 1 });
  const order: unknown[] = [];
  const flood = Array.from({ length: 600 }, async (_, index) =>
    order.push(errorIn(await authenticator.password(client, `user-${index}`, 'x'))),
  );
  order.push(errorIn(await authenticator.password({ ...client, host: '10.0.0.2' }, 'alice', 'secret')));
  await Promise.all(flood);
  expect(order.filter((error) => error === 'overloaded')).toHaveLength(600 - 512);
  expect(order.filter((error) => error !== 'overloaded').indexOf(undefined)).toBe(2);
});

test('a burst of guesses cannot be tried against a remembered password before the first failure is counted', async () => {
  const { authenticator } = await LoginFixture.withAlice({ failuresPerMinuteMax: 5 });
  valueIn(await authenticator.password({ ...client, host: '10.0.0.2' }, 'alice', 'secret'));
  const guesses = [...Array.from({ length: 100 }, (_, index) => `guess-${index}`), 'secret'];
  const results = await Promise.all(guesses.map((guess) => authenticator.password(client, 'alice', guess)));
  expect(results.map(errorIn).at(-1)).toBe('too-many-logins');
});

test('a guess at a remembered password counts as a failure even if the full queue drops it', async () => {
  const { authenticator } = await LoginFixture.withAlice({ failuresPerMinuteMax: 1 });
  valueIn(await authenticator.password({ ...client, host: '10.0.0.2' }, 'alice', 'secret'));
  const flood = Array.from({ length: 600 }, (_, index) => authenticator.password(client, `user-${index}`, 'x'));
  expect(errorIn(await authenticator.password(client, 'alice', 'guess'))).toBe('overloaded');
  expect(errorIn(await authenticator.password(client, 'alice', 'secret'))).toBe('too-many-logins');
  await Promise.all(flood);
});

test('a verified password is remembered only for its user, and only until it changes', async () => {
  const { authenticator, users } = await LoginFixture.withAlice();
  valueIn(await users.create(admin, 'bob', 'other'));
  const attempt = async (name: string, password: string) => (await authenticator.password(client, name, password)).ok;
  expect([await attempt('alice', 'secret'), await attempt('alice', 'secret')]).toEqual([true, true]);
  expect([await attempt('bob', 'secret'), await attempt('alice', 'other'), await attempt('alice', 'secret\0')]).toEqual([
    false,
    false,
    false,
  ]);
  valueIn(await users.setPassword(admin, 'alice', 'newer'));
  expect([await attempt('alice', 'secret'), await attempt('alice', 'newer')]).toEqual([false, true]);
});

test('a user with only a SCRAM-SHA-512 credential can use that and a password, but not SCRAM-SHA-256', async () => {
  const fixture = await LoginFixture.withAlice();
  await fixture.users.alter(admin, [{ kind: 'delete', name: 'alice', mechanism: 'SCRAM-SHA-256' }]);
  valueIn(await fixture.authenticator.password(client, 'alice', 'secret'));
  valueIn(await (await begin(fixture, 'SCRAM-SHA-512', 'alice', 'secret')).finish());
  expect(errorIn(await (await begin(fixture, 'SCRAM-SHA-256', 'alice', 'secret')).finish())).toBe('authentication-failed');
});

test('a wrong password and an unknown user fail alike, and neither the log nor the audit gets what the client typed', async () => {
  const { authenticator, audited, logged, counted } = await LoginFixture.withAlice();
  expect(await authenticator.password(client, 'hunter2', 'alice')).toEqual(
    await authenticator.password(client, 'alice', 'hunter2'),
  );
  valueIn(await authenticator.password(client, 'alice', 'secret'));
  expect(audited.slice(1)).toEqual([
    { type: 'login', ...client, mechanism: 'password', failure: 'unknown user' },
    { type: 'login', ...client, mechanism: 'password', failure: 'wrong password', principal: 'User:alice' },
    { type: 'login', ...client, mechanism: 'password', principal: 'User:alice' },
  ]);
  expect(counted).toEqual(['password failed', 'password failed', 'password succeeded']);
  expect(logged).toHaveLength(2);
  expect(JSON.stringify([audited, logged])).not.toMatch(/hunter2|secret|storedKey/);
});

test('a client that logs in with every request is audited once for each address, credential and ten minutes', async () => {
  const { authenticator, users, audited, counted, clock } = await LoginFixture.withAlice();
  const auditedAfterPolling = async (host: string, password: string) => {
    for (let count = 0; count < 3; count++)
      valueIn(await authenticator.password({ protocol: 'http', host, isPerRequest: true }, 'alice', password));
    return audited.splice(0).filter(({ type }) => type === 'login');
  };
  const login = { type: 'login', protocol: 'http', mechanism: 'password', host: '10.0.0.1', principal: 'User:alice' };
  expect(await auditedAfterPolling('10.0.0.1', 'secret')).toEqual([login]);
  expect(await auditedAfterPolling('10.0.0.2', 'secret')).toEqual([{ ...login, host: '10.0.0.2' }]);
  valueIn(await users.setPassword(admin, 'alice', 'newer'));
  expect(await auditedAfterPolling('10.0.0.1', 'newer')).toEqual([login]);
  clock.advance(599_999);
  expect(await auditedAfterPolling('10.0.0.1', 'newer')).toEqual([]);
  clock.advance(1);
  expect(await auditedAfterPolling('10.0.0.1', 'newer')).toEqual([login]);
  expect(counted).toEqual([]);
});

test('a new password needs the minimum length, and a shorter one that is stored still works', async () => {
  const { users, authenticator } = (await LoginFixture.withAlice()).newThread({ passwordLengthMin: 8 });
  for (const password of ['a', 'seven-7', '🔑🔑🔑🔑']) {
    expect(errorIn(await users.create(admin, 'bob', password))).toBe('unacceptable-credential');
    expect(errorIn(await users.setPassword(admin, 'alice', password))).toBe('unacceptable-credential');
  }
  valueIn(await users.create(admin, 'bob', 'secret-1'));
  valueIn(await authenticator.password(client, 'alice', 'secret'));
});

test('a failure is reported only after the delay, and a success at once', async () => {
  const { authenticator, clock } = await LoginFixture.withAlice({ failureDelayMs: 100 });
  const errors: unknown[] = [];
  const attempt = authenticator.password(client, 'alice', 'wrong').then((result) => errors.push(errorIn(result)));
  valueIn(await authenticator.password(client, 'alice', 'secret'));
  clock.advance(99);
  await new Promise(setImmediate);
  expect(errors).toEqual([]);
  clock.advance(1);
  await attempt;
  expect(errors).toEqual(['authentication-failed']);
});

describe('the limit on failures', () => {
  const from = (host: string) => ({ ...client, host });

  test('blocks even the right password on every thread, for that name and address only, until time has passed', async () => {
    const settings = { failuresPerMinuteMax: 3, failureMemory: createFailureMemory() };
    const fixture = await LoginFixture.withAlice(settings);
    const { authenticator, users, clock } = fixture;
    valueIn(await users.create(admin, 'bob', 'other'));
    const attempts = await Promise.all(Array.from({ length: 40 }, () => authenticator.password(client, 'alice', 'wrong')));
    expect(attempts.map(errorIn)).toEqual([...Array(3).fill('authentication-failed'), ...Array(37).fill('too-many-logins')]);
    expect(errorIn(await fixture.newThread(settings).authenticator.password(client, 'alice', 'secret'))).toBe('too-many-logins');
    expect(errorIn(await authenticator.scram(client, 'SCRAM-SHA-256', 'n,,n=alice,r=x'))).toBe('too-many-logins');
    valueIn(await authenticator.password(client, 'bob', 'other'));
    valueIn(await authenticator.password(from('10.0.0.2'), 'alice', 'secret'));
    clock.advance(19_000);
    expect(errorIn(await authenticator.password(client, 'alice', 'secret'))).toBe('too-many-logins');
    clock.advance(1_000);
    valueIn(await authenticator.password(client, 'alice', 'secret'));
  });

  test('applies to SCRAM exchanges that all began before the first failed', async () => {
    const fixture = await LoginFixture.withAlice({ failuresPerMinuteMax: 1 });
    const [wrong, right] = [
      await begin(fixture, 'SCRAM-SHA-256', 'alice', 'wrong'),
      await begin(fixture, 'SCRAM-SHA-256', 'alice', 'secret'),
    ];
    expect([errorIn(await wrong.finish()), errorIn(await right.finish())]).toEqual(['authentication-failed', 'too-many-logins']);
  });

  test('blocks an IPv6 prefix that tries many names from many addresses', async () => {
    const { authenticator } = await LoginFixture.withAlice({ failuresPerMinuteMax: 1 });
    for (let index = 1; index <= 10; index++) await authenticator.password(from(`2001:db8::${index}`), `user-${index}`, '');
    expect(errorIn(await authenticator.password(from('2001:db8::1:2:3:4'), 'alice', 'secret'))).toBe('too-many-logins');
    valueIn(await authenticator.password(from('2001:db8:0:1::1'), 'alice', 'secret'));
  });

  test('does not begin because the clock is corrected after one failure', async () => {
    const { authenticator, clock } = await LoginFixture.withAlice();
    await authenticator.password(client, 'alice', 'wrong');
    clock.behindMs = 86_400_000;
    valueIn(await authenticator.password(client, 'alice', 'secret'));
  });

  test('ends within a minute after the clock is set back by a day', async () => {
    const { authenticator, clock } = await LoginFixture.withAlice({ failuresPerMinuteMax: 1 });
    await authenticator.password(client, 'alice', 'wrong');
    clock.behindMs = 86_400_000;
    expect(errorIn(await authenticator.password(client, 'alice', 'secret'))).toBe('too-many-logins');
    clock.advance(60_000);
    valueIn(await authenticator.password(client, 'alice', 'secret'));
  });
});

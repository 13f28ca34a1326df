import { expect, test, vi } from 'vitest';
import type { TokenRequest } from '../../../ts/model/security/login.js';
import { type RevocationPath, revocationKey, revocationsMax } from '../../../ts/model/security/revocations.js';
import { SecurityReplica, securityChanges } from '../../../ts/model/security/tables.js';
import { Sessions } from '../../../ts/security/sessions.js';
import { admin, client, LoginFixture, origin, valueIn } from './login-fixture.js';

/** Issues a token and opens a session with it. `state` tells whether the session is open, and whether the token can log in. */
async function visit({ authenticator }: LoginFixture, request: string | TokenRequest, user = 'alice') {
  const issuer = valueIn(await authenticator.password(client, user, 'secret'));
  const { token } = valueIn(
    await authenticator.issueToken(issuer, origin, typeof request === 'string' ? { subject: request, scope: [] } : request),
  );
  const use = () => authenticator.token({ ...client, protocol: 'websocket' }, token);
  const login = valueIn(await use());
  let session = 'open';
  authenticator.watch(login, () => {
    session = 'ended';
  });
  return { login, state: async () => `${session}, ${(await use()).ok ? 'accepted' : 'rejected'}` };
}

const statesOf = (...visits: Awaited<ReturnType<typeof visit>>[]) => Promise.all(visits.map(({ state }) => state()));

/** Fills the table by writing its entries directly. */
function fill(fixture: LoginFixture, pathOf = (index: number): RevocationPath => ['User:alice', `${index}`]): void {
  const { image, clock, view } = fixture;
  const revocations = new Map(image.security.revocations);
  for (let index = 0; revocations.size < revocationsMax; index++)
    revocations.set(
      revocationKey(...pathOf(index)),
      JSON.stringify({
        atMs: clock.wallMs() + index + 1,
        wallMs: clock.wallMs() + index + 1,
        untilMs: clock.wallMs() + 90_000_000,
      }),
    );
  fixture.image = { ...image, security: { ...image.security, revocations } };
  view.security.apply(securityChanges(image.security, fixture.image.security));
  clock.advance(revocationsMax);
}

const revoke = ({ users }: LoginFixture, subject: string | null) => users.revokeSubject(admin, 'User:alice', subject);

test.each<[string, (index: number) => RevocationPath, string, string]>([
  ["one issuer's subjects", (index) => ['User:alice', `${index}`], 'accepted', 'accepted'],
  ["many issuers' subjects", (index) => [`User:${index}`, 'own'], 'rejected', 'accepted'],
  ['whole issuers', (index) => [`User:${index}`], 'rejected', 'rejected'],
])(
  'a table that is full of %s takes more revocations, forgets none and ends no other session',
  async (_, pathOf, ofOther, ofUnlimited) => {
    const fixture = await LoginFixture.withAlice();
    valueIn(await fixture.users.create(admin, 'bob', 'secret'));
    const [first, last, honest] = [await visit(fixture, 'first'), await visit(fixture, 'last'), await visit(fixture, 'honest')];
    const others = [await visit(fixture, 'first', 'bob'), await visit(fixture, {})];
    valueIn(await revoke(fixture, 'first'));
    fill(fixture, pathOf);
    for (let index = 0; index < 110; index++) valueIn(await revoke(fixture, `more-${index}`));
    valueIn(await revoke(fixture, 'last'));
    // Sessions are also reviewed once a minute.
    fixture.clock.advance(61_000);
    expect(fixture.image.security.revocations.size).toBeLessThanOrEqual(revocationsMax);
    expect(await statesOf(first, last, honest)).toEqual(['ended, rejected', 'ended, rejected', 'open, rejected']);
    expect(await statesOf(...others)).toEqual([`open, ${ofOther}`, `open, ${ofUnlimited}`]);
    expect(await statesOf(await visit(fixture, 'honest'), await visit(fixture, 'first'))).toEqual(
      Array(2).fill('open, accepted'),
    );
  },
);

test('a node that gets a cutoff without the revocations that it replaced ends the sessions from before it', async () => {
  const fixture = await LoginFixture.withAlice();
  const { login } = await visit(fixture, 'ann');
  const [lagging, onEnd] = [new SecurityReplica(), vi.fn()];
  const catchUp = () => lagging.apply(securityChanges(lagging.tables, fixture.image.security));
  catchUp();
  new Sessions(lagging, fixture.clock, () => undefined).watch(login, onEnd);
  valueIn(await revoke(fixture, 'ann'));
  fill(fixture);
  valueIn(await revoke(fixture, 'bob'));
  catchUp();
  expect(lagging.tables.revocations.has(revocationKey('User:alice', 'ann'))).toBe(false);
  expect(onEnd).toHaveBeenCalledOnce();
});

test('revoking one subject again displaces nothing, and revocations are deleted once their tokens have expired', async () => {
  const fixture = await LoginFixture.withAlice();
  const honest = await visit(fixture, 'honest');
  fill(fixture);
  for (let count = 0; count < 3; count++) valueIn(await revoke(fixture, '0'));
  expect(await honest.state()).toBe('open, accepted');
  fixture.clock.advance(100_000_000);
  for (const subject of ['ann', 'bob']) valueIn(await revoke(fixture, subject));
  expect(fixture.image.security.revocations.size).toBeLessThan(revocationsMax - 150);
});

test('a revocation by a clock that is two days ahead revives no revoked token', async () => {
  const fixture = await LoginFixture.withAlice();
  const revoked = await visit(fixture, 'ann');
  valueIn(await revoke(fixture, 'ann'));
  const renewed = await visit(fixture, 'ann');
  fixture.clock.behindMs = -2 * 86_400_000;
  for (const subject of ['bob', 'eve']) valueIn(await revoke(fixture, subject));
  fixture.clock.behindMs = 0;
  expect(await statesOf(revoked, renewed)).toEqual(['ended, rejected', 'open, accepted']);
});

test("a new password ends no visitor's token, whereas revoking or recreating the issuer ends all", async () => {
  const fixture = await LoginFixture.withAlice();
  const visitAll = () => Promise.all(['ann', { scope: [] }, {}].map((request) => visit(fixture, request)));
  const { credentials } = JSON.parse(fixture.image.security.users.get('alice') ?? '');
  const recreate = () =>
    fixture.users.alter(admin, [
      { kind: 'delete', name: 'alice' },
      { kind: 'create', name: 'alice', credentials },
    ]);
  for (const endAll of [() => revoke(fixture, null), recreate]) {
    const visits = await visitAll();
    for (const password of ['newer', 'secret']) valueIn(await fixture.users.setPassword(admin, 'alice', password));
    expect(await statesOf(...visits)).toEqual(['open, accepted', 'open, accepted', 'ended, rejected']);
    visits.push(...(await visitAll()));
    await endAll();
    expect(await statesOf(...visits)).toEqual(Array(6).fill('ended, rejected'));
  }
});

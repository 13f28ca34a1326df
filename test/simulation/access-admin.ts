// The administrator of the access workload. It makes one change at a time, and repeats its call until that is acknowledged.

import { createPrivateKey, createPublicKey, sign } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { type Client, MillraceError } from '@millrace/client';
import type { Policy, PolicyHistory, TokenHolder, User } from './access-policy.js';
import { oneOf } from './plan.mjs';
import type { WorkloadContext } from './workload.js';

export const topic = 'guarded';
/** The user with a quota, and the topic that it writes to. */
export const metered = { topic: 'metered', auth: { username: 'metered', password: 'unchanged' } };

export const emptyPolicy: Policy = {
  passwords: { ann: undefined, bob: undefined },
  acls: { 'ann read': false, 'ann write': false, 'bob read': false, 'bob write': false },
  rules: undefined,
  revocationsCounts: { ann: 0, vera: 0, pia: 0 },
  hasWrongCutoff: false,
  producerByteRate: null,
};

/** An Ed25519 key in PKCS #8, whose 32 secret bytes are zero. */
const providerKey = createPrivateKey({
  key: Buffer.concat([Buffer.from('302e020100300506032b657004220420', 'hex'), Buffer.alloc(32)]),
  format: 'der',
  type: 'pkcs8',
});
const publicKeys = [createPublicKey(providerKey).export({ format: 'pem', type: 'spki' }).toString()];

/** A token of the identity provider, whose clock is right. Every visitor is in the team `red`. */
export function providerToken(sub: string, lifetimeMs: number): { readonly token: string; readonly expiresAtMs: number } {
  const iat = Math.floor(Date.now() / 1000);
  const claims = { iss: 'provider', sub, teams: ['red'], iat, exp: iat + lifetimeMs / 1000 };
  const signed = [{ alg: 'Ed25519' }, claims].map((part) => Buffer.from(JSON.stringify(part)).toString('base64url')).join('.');
  return {
    token: `${signed}.${sign(null, Buffer.from(signed), providerKey).toString('base64url')}`,
    expiresAtMs: claims.exp * 1000,
  };
}

/** Repeats a call until it succeeds, or fails with `doneCode`, which says that an earlier attempt has succeeded. */
async function insist(call: () => Promise<unknown>, doneCode?: string): Promise<undefined> {
  for (; ; await sleep(200)) {
    const error = await call().then(
      () => undefined,
      (error: unknown) => (error instanceof MillraceError ? error : Promise.reject(error)),
    );
    if (error === undefined || error.code === doneCode) return undefined;
    if (!error.retriable) throw error;
  }
}

export class Administrator {
  readonly #context: WorkloadContext;
  readonly #admin: Client['admin'];
  readonly #history: PolicyHistory;
  #passwordsCount = 0;

  constructor(context: WorkloadContext, { admin }: Client, history: PolicyHistory) {
    [this.#context, this.#admin, this.#history] = [context, admin, history];
  }

  async setUp(): Promise<void> {
    const [admin, { username, password }] = [this.#admin, metered.auth];
    await admin.createTopic(topic, { partitions: 2, configs: { 'cleanup.policy': 'compact' } });
    await admin.createTopic(metered.topic, { partitions: 1 });
    await admin.createUser(username, password);
    await admin.createAcls([
      { principal: `User:${username}`, operation: 'write', resourceType: 'topic', resourceName: metered.topic },
    ]);
    // The first token creates the cluster's key, which other nodes would not know at once.
    await admin.issueToken({ readTopics: [topic] });
    await this.#setQuota(1000);
    await this.allowAll();
  }

  async allowAll(): Promise<void> {
    for (const user of ['ann', 'bob'] as const) {
      if (this.#history.latest.passwords[user] === undefined) await this.#setPassword(user);
      for (const operation of ['read', 'write'] as const)
        if (!this.#history.latest.acls[`${user} ${operation}`]) await this.#toggleAcl(user, operation);
    }
    await this.#setRules({ mayWrite: true, hasTeams: true });
  }

  changeSomething(): Promise<void> {
    const [{ random }, admin, { passwords, acls, rules }] = [this.#context, this.#admin, this.#history.latest];
    const [user, operation] = [random.pick<User>(['ann', 'bob']), random.pick<'read' | 'write'>(['read', 'write'])];
    const setRules = () => this.#setRules({ mayWrite: random.chance(0.6), hasTeams: random.chance(0.5) });
    // Clients that can do nothing test little, so what is missing soon returns.
    if (rules === undefined) return setRules();
    if (passwords[user] === undefined) return this.#setPassword(user);
    if (!acls[`${user} ${operation}`] || random.chance(0.2)) return this.#toggleAcl(user, operation);
    return oneOf(random, [
      () => (random.chance(0.7) ? this.#setPassword(user) : this.#deleteUser(user)),
      () => (random.chance(0.8) ? setRules() : this.#setRules(undefined)),
      () => this.#setQuota(random.pick([null, 1000, 2000])),
      () => this.#revokeProviderTokens(),
      () =>
        this.#change('the tokens of vera are revoked', this.#ending('vera'), () => admin.revokeSubject('vera', { user: 'ann' })),
      () =>
        random.chance(0.5)
          ? this.#change('the tokens that ann has issued are revoked', this.#ending('ann', 'vera'), () =>
              admin.revokeIssuer('ann'),
            )
          : this.#change("the cluster's tokens are revoked", this.#ending('ann', 'vera'), () => admin.revokeTokens()),
    ])();
  }

  #toggleAcl(user: User, operation: 'read' | 'write'): Promise<void> {
    const { acls } = this.#history.latest;
    const allows = !acls[`${user} ${operation}`];
    const acl = { principal: `User:${user}`, operation, resourceType: 'topic', resourceName: topic } as const;
    return this.#change(
      `${user} may ${allows ? '' : 'not '}${operation}`,
      { acls: { ...acls, [`${user} ${operation}`]: allows } },
      () => (allows ? this.#admin.createAcls([acl]) : this.#admin.deleteAcls(acl)),
    );
  }

  /** Creates the user if it is missing. A visitor's token outlasts a new password. */
  #setPassword(user: User): Promise<void> {
    const [{ passwords }, password] = [this.#history.latest, `password-${++this.#passwordsCount}`];
    const fields = { passwords: { ...passwords, [user]: password }, ...(user === 'ann' && this.#ending('ann')) };
    const call = passwords[user] === undefined ? this.#admin.createUser : this.#admin.setUserPassword;
    return this.#change(`${user} gets ${password}`, fields, () => call(user, password), 'user-exists');
  }

  #deleteUser(user: User): Promise<void> {
    const passwords = { ...this.#history.latest.passwords, [user]: undefined };
    const fields = { passwords, ...(user === 'ann' && this.#ending('ann', 'vera')) };
    return this.#change(`${user} is deleted`, fields, () => this.#admin.deleteUser(user), 'unknown-user');
  }

  #setRules(rules: Policy['rules']): Promise<void> {
    const [name, topics] = ['shop', [{ topic, keyPrefixes: ['users/{sub}/', ...(rules?.hasTeams ? ['teams/{teams}/'] : [])] }]];
    const set = { name, issuer: 'provider', publicKeys, historyTopics: topics, writeTopics: rules?.mayWrite ? topics : [] };
    return this.#change(
      `the rules are ${JSON.stringify(rules)}`,
      { rules },
      () => (rules === undefined ? this.#admin.deleteVisitorRules(name) : this.#admin.setVisitorRules(set)),
      // A repeated deletion finds no rule set.
      rules === undefined ? 'invalid-request' : undefined,
    );
  }

  #setQuota(producerByteRate: number | null): Promise<void> {
    return this.#change(`the quota is ${producerByteRate}`, { producerByteRate }, () =>
      this.#admin.setQuotas({ user: metered.auth.username }, { producer_byte_rate: producerByteRate }),
    );
  }

  /** The node compares its own time with the provider's, so with a wrong clock it ends too few tokens, or too many. */
  #revokeProviderTokens(): Promise<void> {
    const [{ nodes, report }, { revocationsCounts }, startedMs] = [this.#context, this.#history.latest, performance.now()];
    report.note('access', 'the tokens of pia are revoked');
    return this.#history.change(this.#ending('pia'), async () => {
      await insist(() => this.#admin.revokeSubject('pia', { rules: 'shop' }));
      return this.#history.hadWrongClockSince(startedMs, nodes) ? { revocationsCounts, hasWrongCutoff: true } : undefined;
    });
  }

  #ending(...holders: readonly TokenHolder[]): Partial<Policy> {
    const revocationsCounts = { ...this.#history.latest.revocationsCounts };
    for (const holder of holders) revocationsCounts[holder] += 1;
    return { revocationsCounts };
  }

  #change(description: string, fields: Partial<Policy>, call: () => Promise<unknown>, doneCode?: string): Promise<void> {
    this.#context.report.note('access', description);
    return this.#history.change(fields, () => insist(call, doneCode));
  }
}

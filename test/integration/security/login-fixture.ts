import { randomBytes } from 'node:crypto';
import { ok, type Result } from '@millrace/common/result';
import type { RuleSet } from '@millrace/protocol/admin/generated/api';
import type { Failure } from '@millrace/protocol/errors';
import { expect } from 'vitest';
import type { Decision } from '../../../ts/cluster/commands/decision.js';
import { revokeSubject } from '../../../ts/cluster/commands/revocations.js';
import { storeRuleSet } from '../../../ts/cluster/commands/rule-sets.js';
import { alterUsers, createTokenKey, storeInitialUsers } from '../../../ts/cluster/commands/users.js';
import { emptyImage, type Image } from '../../../ts/cluster/metadata/image.js';
import { reduce } from '../../../ts/cluster/metadata/reducer.js';
import type { ClusterCommands } from '../../../ts/cluster/node/admin-commands.js';
import { loginOperations } from '../../../ts/gateway/operations/login.js';
import type { AuditEvent } from '../../../ts/model/security/audit.js';
import type { LoginClient } from '../../../ts/model/security/login.js';
import { SecurityReplica, securityChanges } from '../../../ts/model/security/tables.js';
import type { LoginSettings } from '../../../ts/security/settings.js';
import { ManualClock } from '../../support/gateway/memory-cluster.js';
import { defaultLoginSettings } from '../../support/gateway/settings.js';

export const client: LoginClient = { protocol: 'kafka', host: '10.0.0.1' };
export const origin = { protocol: 'http', request: 'test' } as const;
export const admin = { ...origin, principal: { name: 'User:admin', host: '10.0.0.9' } };

export function valueIn<T>(result: Result<T, Failure>): T {
  return result.ok ? result.value : expect.fail(`${result.error.error}: ${result.error.message}`);
}

export const errorIn = (result: Result<unknown, Failure>) => (result.ok ? undefined : result.error.error);

const random = () => randomBytes(32).toString('base64');
const fresh = () => ({ userId: random(), tokenKey: random(), decoyKey: random(), voucherKey: random() });

/** One thread's login operations over the real commands and reducer, with a manual clock. Failures are not delayed. */
export class LoginFixture {
  readonly clock = new ManualClock();
  readonly view = { clusterId: 'cluster', security: new SecurityReplica() };
  image: Image = emptyImage;
  readonly audited: AuditEvent[] = [];
  readonly logged: object[] = [];
  readonly counted: string[] = [];
  readonly commands: Pick<ClusterCommands, 'alterUsers' | 'storeInitialUsers' | 'createTokenKey' | 'revokeSubject'> = {
    revokeSubject: async (revocation) => this.#commit(revokeSubject(this.image, revocation)),
    // As in a node, the change applies only after the call has returned.
    alterUsers: (changes) => Promise.resolve().then(() => this.#commit(alterUsers(this.image, { changes, fresh: fresh() }))),
    storeInitialUsers: async (users) => this.#commit(storeInitialUsers(this.image, { users, fresh: fresh() })),
    createTokenKey: async (replacesExisting) => this.#commit(createTokenKey(this.image, { replacesExisting, fresh: fresh() })),
  };
  readonly storeRuleSet = (name: string, set?: RuleSet) => valueIn(this.#commit(storeRuleSet(this.image, { name, set })));
  readonly authenticator;
  readonly users;

  constructor(settings: Partial<LoginSettings> = {}) {
    const { authenticator, users } = this.newThread(settings);
    this.authenticator = authenticator;
    this.users = users;
  }

  /** Returns a fixture with the user alice, whose password is "secret". */
  static async withAlice(settings: Partial<LoginSettings> = {}): Promise<LoginFixture> {
    const fixture = new LoginFixture(settings);
    valueIn(await fixture.users.create(admin, 'alice', 'secret'));
    return fixture;
  }

  /** The operations of another thread or node with the same metadata. */
  newThread(settings: Partial<LoginSettings> = {}) {
    return loginOperations(
      { ...defaultLoginSettings, failureDelayMs: 0, passwordLengthMin: 1, ...settings },
      {
        cluster: this,
        commands: this.commands,
        clock: this.clock,
        audit: { record: (event) => void this.audited.push(event) },
        log: { debug: () => undefined, info: (fields, text) => void this.logged.push({ ...fields, text }) },
        count: {
          login: (mechanism, outcome) => void this.counted.push(`${mechanism} ${outcome}`),
          sessionEnded: (reason) => void this.counted.push(reason),
          keySetFailed: () => void this.counted.push('key set failed'),
        },
      },
    );
  }

  #commit<T>(decision: Decision<T>): Result<T, Failure> {
    if (!decision.ok) return decision;
    const delta = reduce(this.image, decision.value.records);
    if (!delta.ok) return expect.fail(delta.error);
    this.image = delta.value.after;
    this.view.security.apply(securityChanges(delta.value.before.security, this.image.security));
    return ok(decision.value.response);
  }
}

import { failed, type Result } from '@millrace/common/result';
import type { ExportedUser } from '@millrace/protocol/admin/backup';
import type { Failure } from '@millrace/protocol/errors';
import { scramMechanisms, type UserDescription } from '@millrace/protocol/security/credentials';
import { networkOf } from '@millrace/protocol/security/host';
import { subjectProblem } from '@millrace/protocol/security/token-limits';
import type { ClusterCommands } from '../../cluster/node/admin-commands.js';
import type { SystemClock } from '../../model/ports.js';
import type { AuditLog, Requester } from '../../model/security/audit.js';
import type { SecurityView } from '../../model/security/tables.js';
import {
  certificateNameLengthMax,
  findUser,
  principalNameError,
  type User,
  type UserChange,
  userChangesMax,
} from '../../model/security/users.js';
import type { FairQueue } from '../../security/fair-queue.js';
import { deriveCredentials, passwordError } from '../../security/scram-keys.js';
import type { Sessions } from '../../security/sessions.js';
import type { LoginSettings } from '../../security/settings.js';

export interface UsersPorts {
  readonly security: SecurityView;
  readonly commands: Pick<ClusterCommands, 'alterUsers' | 'createTokenKey' | 'revokeSubject'>;
  readonly clock: Pick<SystemClock, 'rawWallMs'>;
  /** The thread's queue for PBKDF2. */
  readonly hashing: FairQueue;
  readonly audit: AuditLog;
  readonly sessions: Pick<Sessions, 'deferEnd'>;
}

type UsersSettings = Pick<LoginSettings, 'passwordLengthMin' | 'tokenLifetimeMsMax'>;

/** A revocation outlasts the tokens by this time, because the clocks of nodes and of an identity provider may differ. */
const revocationMarginMs = 3_600_000;

type Done = Result<void, Failure>;

const auditNames = { create: 'create-user', replace: 'alter-user', merge: 'alter-user', delete: 'delete-user' } as const;

/**
 * Manages the cluster's users. Names have no `User:` prefix. Changes are audited here, but the caller authorizes:
 * `actions.describeCluster` to read, and `actions.alterCluster` to change.
 */
export class Users {
  readonly #settings: UsersSettings;
  readonly #ports: UsersPorts;

  constructor(settings: UsersSettings, ports: UsersPorts) {
    this.#settings = settings;
    this.#ports = ports;
  }

  /** In order of their names. */
  list(): readonly UserDescription[] {
    return [...this.#ports.security.tables.users.keys()].sort().flatMap((name) => this.describe(name) ?? []);
  }

  /** For backups. The caller must allow this to super users only, and audit it. */
  exportCredentials(): readonly ExportedUser[] {
    const { tables } = this.#ports.security;
    return Array.from(tables.users.keys(), (name) => {
      const { id, firstId = id, credentials } = findUser(tables, name) as User;
      return { name, firstId, credentials };
    });
  }

  describe(name: string): UserDescription | undefined {
    const user = findUser(this.#ports.security.tables, name);
    if (user === undefined) return undefined;
    const credentials = scramMechanisms.flatMap((mechanism) => {
      const iterations = user.credentials[mechanism]?.iterations;
      return iterations === undefined ? [] : [{ mechanism, iterations }];
    });
    return { name, credentials };
  }

  /** The user can log in with PLAIN and both SCRAM mechanisms. Fails with `user-exists` or `unacceptable-credential`. */
  create(requester: Requester, name: string, password: string): Promise<Done> {
    return this.#storePassword(requester, 'create', name, password);
  }

  /**
   * Ends the user's sessions and tokens on every node, except those of visitors. Fails with `unknown-user` or
   * `unacceptable-credential`.
   */
  setPassword(requester: Requester, name: string, password: string): Promise<Done> {
    return this.#storePassword(requester, 'replace', name, password);
  }

  /** Ends the user's sessions and tokens on every node. Its ACLs stay, as in Kafka. Fails with `unknown-user`. */
  delete(requester: Requester, name: string): Promise<Done> {
    return this.#alterOne(requester, { kind: 'delete', name });
  }

  /** Ends every token that this cluster has issued, and the sessions that use them. */
  async revokeTokens(requester: Requester): Promise<Done> {
    const result = await this.#ports.commands.createTokenKey(true);
    this.#audit(requester, 'revoke-tokens', {}, result);
    return result;
  }

  /** Ends the tokens that the principal `name` has issued so far, and their sessions: those of a subject, or with `null` all. */
  async revokeSubject(requester: Requester, name: string, subject: string | null): Promise<Done> {
    const message =
      (subject === null ? undefined : subjectProblem(subject)) ??
      principalNameError(name.slice(name.indexOf(':') + 1), certificateNameLengthMax);
    if (message !== undefined) return failed({ error: 'invalid-request', message });
    const atMs = Math.ceil(this.#ports.clock.rawWallMs());
    const untilMs = atMs + this.#settings.tokenLifetimeMsMax + revocationMarginMs;
    const result = await this.#ports.commands.revokeSubject({ name, subject: subject ?? '', atMs, untilMs });
    const details = { principal: name, subject: subject ?? undefined };
    this.#audit(requester, subject === null ? 'revoke-issuer' : 'revoke-subject', details, result);
    return result;
  }

  /** Applies changes whose keys the client has derived. Returns a result for each. */
  async alter(requester: Requester, changes: readonly UserChange[]): Promise<readonly Done[]> {
    const results: Done[] = [];
    for (let start = 0; start < changes.length; start += userChangesMax) {
      const some = changes.slice(start, start + userChangesMax);
      const altering = this.#ports.commands.alterUsers(some);
      const { principal } = requester;
      if (some.some(({ name }) => `User:${name}` === principal.name)) this.#ports.sessions.deferEnd(principal, altering);
      const altered = await altering;
      for (const [index, { kind, name }] of some.entries()) {
        const result = altered.ok ? (altered.value[index] ?? failed<Failure>({ error: 'internal' })) : altered;
        this.#audit(requester, auditNames[kind], { name }, result);
        results.push(result);
      }
    }
    return results;
  }

  async #storePassword(requester: Requester, kind: 'create' | 'replace', name: string, password: string): Promise<Done> {
    const message = passwordError(password) ?? this.#lengthError(password);
    if (message !== undefined) return failed({ error: 'unacceptable-credential', message });
    const credentials = await this.#ports.hashing.run(networkOf(requester.principal.host), () => deriveCredentials(password));
    return credentials === undefined ? failed({ error: 'overloaded' }) : this.#alterOne(requester, { kind, name, credentials });
  }

  /** Only new passwords have a minimum, so raising it locks no user out. */
  #lengthError(password: string): string | undefined {
    const { passwordLengthMin } = this.#settings;
    if ([...password].length >= passwordLengthMin) return undefined;
    return `A password must have at least ${passwordLengthMin} characters (password-length-min); choose a longer one`;
  }

  async #alterOne(requester: Requester, change: UserChange): Promise<Done> {
    // Checked here as well as by the controller, so that a huge name is neither sent nor audited.
    const message = principalNameError(change.name);
    if (message !== undefined) return failed({ error: 'unacceptable-credential', message });
    const [result] = await this.alter(requester, [change]);
    return result ?? failed({ error: 'internal' });
  }

  #audit(requester: Requester, change: string, details: object, result: Done): void {
    this.#ports.audit.record({ type: 'change', requester, change, details, error: result.ok ? undefined : result.error.error });
  }
}

// Handles a logged-in client's request for a token: checks the request, limits the lifetime, has tokens.ts sign the JWT, and
// audits the result. A token can have a scope, which limits what its holder may do, and a subject, which names the end user that
// it is for. The holder of such a limited token, typically a web page, is called a visitor.

import { failed, ok, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import { type IssuedToken, parseTokenLimits } from '@millrace/protocol/security/token-limits';
import type { ClusterCommands } from '../cluster/node/admin-commands.js';
import type { SystemClock } from '../model/ports.js';
import type { AuditLog, Requester } from '../model/security/audit.js';
import type { Login, TokenRequest } from '../model/security/login.js';
import { type Sessions, sessionEndMessages } from './sessions.js';
import type { LoginSettings } from './settings.js';
import { definedFieldsOf, hasSubjectOrKeys, type Tokens } from './tokens.js';

const lifetimeMsDefault = 15 * 60_000;
/** A token must fit in a request before the login. One with 100 entries and names of 20 characters does. */
const issuedLengthMax = 16 * 1024;
/** A visitor's token must also work over REST. The head of a request may have 8 KiB, and a browser adds other headers. */
const visitorLengthMax = 6 * 1024;
/** Bytes of a login request that are reserved for the fields other than the token. */
const loginOverhead = 512;

type IssuerSettings = Pick<LoginSettings, 'tokenLifetimeMsMax' | 'requestSizeMax'>;

export interface TokenIssuerPorts {
  readonly tokens: Tokens;
  readonly sessions: Sessions;
  readonly commands: Pick<ClusterCommands, 'createTokenKey'>;
  readonly clock: SystemClock;
  readonly audit: AuditLog;
}

const invalidRequest = (message: string) => failed<Failure>({ error: 'invalid-request', message });

/** Decides which tokens a login may get. A token never outlives the login that issued it, so tokens cannot renew themselves. */
export class TokenIssuer {
  readonly #settings: IssuerSettings;
  readonly #ports: TokenIssuerPorts;

  constructor(settings: IssuerSettings, ports: TokenIssuerPorts) {
    this.#settings = settings;
    this.#ports = ports;
  }

  async issue(login: Login, origin: Omit<Requester, 'principal'>, request: TokenRequest): Promise<Result<IssuedToken, Failure>> {
    const issued = await this.#issue(login, request);
    const { subject, scope, rules, limits, allowKafka } = request;
    const details = issued.ok
      ? { expiresAtMs: issued.value.expiresAtMs, subject, scope, rules, limits, allowKafka: allowKafka || undefined }
      : {};
    const requester = { ...origin, principal: login.principal };
    const error = issued.ok ? undefined : issued.error.error;
    this.#ports.audit.record({ type: 'change', requester, change: 'issue-token', details, error });
    return issued;
  }

  async #issue(
    login: Login,
    { lifetimeMs = lifetimeMsDefault, allowKafka, ...fields }: TokenRequest,
  ): Promise<Result<IssuedToken, Failure>> {
    const { tokens, sessions, commands, clock } = this.#ports;
    const { scope: ownScope, expiresAtMs = Number.POSITIVE_INFINITY } = login.principal;
    if (ownScope !== undefined)
      return failed({ error: 'cluster-authorization-failed', message: 'a token with a scope cannot issue tokens' });
    const ended = sessions.endReason(login);
    if (ended !== undefined) return failed({ error: 'session-ended', message: sessionEndMessages[ended] });
    if (!(lifetimeMs > 0)) return invalidRequest(`a token's lifetime must be positive, not ${lifetimeMs} ms`);
    const limits = parseTokenLimits(definedFieldsOf(fields));
    if (!limits.ok) return invalidRequest(limits.error);
    const filled = tokens.fill(limits.value);
    if (!filled.ok) return invalidRequest(filled.error);
    // JWTs count whole seconds.
    const requestedEnd = Math.ceil((clock.rawWallMs() + Math.min(lifetimeMs, this.#settings.tokenLifetimeMsMax)) / 1000);
    const end = Math.min(requestedEnd, Math.floor(expiresAtMs / 1000));
    let token = await tokens.sign(login, end, { ...limits.value, allowKafka });
    // The cluster creates its signing key when the first token is requested.
    if (token === undefined) {
      const created = await commands.createTokenKey(false);
      if (!created.ok) return created;
      token = await tokens.sign(login, end, { ...limits.value, allowKafka });
    }
    if (token === undefined) return failed({ error: 'timed-out', message: 'the token key has not reached this node yet' });
    const lengthMax = Math.min(
      hasSubjectOrKeys(limits.value) ? visitorLengthMax : issuedLengthMax,
      this.#settings.requestSizeMax - loginOverhead,
    );
    if (token.length > lengthMax)
      return invalidRequest(
        `the token would have ${token.length} characters, and at most ${lengthMax} fit in a login; use a rule set, key prefixes or prefixed patterns`,
      );
    return ok({ token, expiresAtMs: end * 1000 });
  }
}

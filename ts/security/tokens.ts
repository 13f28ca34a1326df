// Verifies and signs JWTs. They come from this cluster, from the issuer of a rule set for visitors, or from the OAuth provider
// for trusted services. A key of one of these sources never verifies a token of another:
//
//   header typ      algorithm    key                        claims
//   millrace+jwt    HS256        the cluster's token key    iss, sub, iat, exp, uid (the user's ID), limits (the scope),
//                                                           holder (the subject), rules, claims, kafka, visitor, rev
//   anything else   public key   the rule set's keys        iss, aud or azp, sub, iat, exp, and those that its rules name
//   anything else   public key   the provider's key set     iss, aud, exp, and the claim with the name
//
// A token that is meant for a rule set is always a visitor's, even if the OAuth provider would accept it too.
//
// A visitor's token also has `fid`, the user's first ID, so that it outlasts a change of the password.
//
// `rev` is the time of the latest revocation when the token was issued. A token is revoked if its subject or issuer has a later
// one. Unlike a comparison with `iat`, that does not depend on the nodes' clocks.
//
// jose is loaded on first use, so a node without tokens does not pay for it at startup.
//
// A visitor is the holder of a limited token, typically a web page. The token's scope lists what it may do, and its subject names
// the end user. A rule set is stored in the cluster, and turns the claims of a token into a scope.

import { createHmac, hash, randomBytes, timingSafeEqual } from 'node:crypto';
import { isObject, tryParseJson } from '@millrace/common/json';
import { failed, ok, type Result } from '@millrace/common/result';
import type { RuleSet } from '@millrace/protocol/admin/generated/api';
import { filterLimits } from '@millrace/protocol/record-filter';
import { siteOf } from '@millrace/protocol/security/host';
import { isKeyLimited, visitorPrefix } from '@millrace/protocol/security/principal';
import { parseTokenLimits, subjectProblem, type TokenLimits } from '@millrace/protocol/security/token-limits';
import type { JWSHeaderParameters, JWTPayload, JWTVerifyOptions } from 'jose';
import type { ClusterView, SystemClock } from '../model/ports.js';
import { keyLimitsProblem } from '../model/security/key-limits.js';
import type { Login, TokenRequest } from '../model/security/login.js';
import { latestRevocationMs, revocationKey } from '../model/security/revocations.js';
import { type Claims, fillRules, findRuleSet, isMeantFor, listRuleSets } from '../model/security/rule-sets.js';
import type { SecurityTables } from '../model/security/tables.js';
import { findUser, principalNameError, secretNames } from '../model/security/users.js';
import { FairQueue } from './fair-queue.js';
import type { KeySet } from './key-set.js';
import { type Attempt, invalid, queueIsFull, unavailable } from './rejection.js';
import type { FoundKeys, RuleSetKeys } from './rule-set-keys.js';
import type { ProviderSettings } from './settings.js';

const own = { typ: 'millrace+jwt', alg: 'HS256' } as const;
const providerAlgorithms = ['RS256', 'RS384', 'RS512', 'PS256', 'PS384', 'PS512', 'ES256', 'ES384', 'ES512', 'EdDSA', 'Ed25519'];
const tokenLengthMax = 64 * 1024;
/** The latest time that a `Date` can hold. */
const timeMsMax = 8.64e15;

const malformed = invalid('the token is not a signed JWT');
const expired = invalid('the token has expired; get a new one');
/**
 * Tokens issued further in the future are rejected. Otherwise a node whose clock is ahead would issue tokens that outlive
 * their intended lifetime.
 */
const issuedAheadMsMax = 300_000;
const issuedAhead = invalid("the token was issued in the future; check the nodes' clocks, and get a new one");

const livesTooLong = invalid('a token with a subject may have a lifetime of at most token.max.lifetime.ms');
/** How far the clock of a rule set's issuer may be ahead. */
const issuerAheadSecondsMax = 30;

/** The key that was used last, with what every login derives from it. */
let lastKey: { readonly text: string; readonly bytes: Uint8Array; readonly id: string } | undefined;

/** Returns `undefined` if the cluster has no token key yet. */
export function tokenKeyOf({ secrets }: SecurityTables): typeof lastKey {
  const text = secrets.get(secretNames.tokenKey);
  if (text === undefined) return undefined;
  if (text !== lastKey?.text)
    lastKey = { text, bytes: Buffer.from(text, 'base64'), id: hash('sha256', text, 'base64').slice(0, 12) };
  return lastKey;
}

export function hasSubjectOrKeys({ subject, scope }: Omit<TokenLimits, 'rules'>): boolean {
  return subject !== undefined || scope?.some(isKeyLimited) === true;
}

/** Leaves out the fields that are undefined, which `parseTokenLimits` would reject. */
export const definedFieldsOf = (fields: object) =>
  Object.fromEntries(Object.entries(fields).filter(([, value]) => value !== undefined));

/**
 * A JSON replacer that turns overlong claims into null. Rule sets put claims into the record keys that a visitor may use. A value
 * that is longer than any key would grant nothing, and could make the token too long to be issued.
 */
const withoutOverlong = (_: string, value: unknown) =>
  typeof value === 'string' && Buffer.byteLength(JSON.stringify(value).slice(1, -1)) > filterLimits.keySizeMax ? null : value;

/** Every token with a scope is a visitor's, except one for Kafka clients that only narrows its issuer's permissions. */
function visitorOf(token: Omit<TokenLimits, 'rules'>, allowKafka: boolean): TokenLimits['limits'] {
  return token.limits ?? (token.scope !== undefined && (!allowKafka || hasSubjectOrKeys(token)) ? {} : undefined);
}

/**
 * Gives a visitor without a subject an ID, the hash of its token, so that quotas can tell it from other visitors. The signature
 * is left out of the hash, because the holder could write it in several ways and so get several IDs.
 */
function withTokenId(login: Login, token: string): Login {
  const { principal } = login;
  if (principal.visitor === undefined || principal.subject !== undefined) return login;
  const tokenId = hash('sha256', token.slice(0, token.lastIndexOf('.')), 'base64');
  return { ...login, principal: { tokenId, ...principal } };
}

export interface TokensPorts {
  readonly cluster: { readonly view: Pick<ClusterView, 'clusterId' | 'security'> };
  readonly clock: Pick<SystemClock, 'rawWallMs'>;
  readonly provider: (ProviderSettings & { readonly keys: KeySet }) | undefined;
  readonly ruleSetKeys: RuleSetKeys;
}

type Filled = Omit<TokenLimits, 'rules'> & Pick<Login, 'rules'>;

export class Tokens {
  readonly #lifetimeMsMax: number;
  readonly #ports: TokensPorts;
  readonly #queue = new FairQueue(2, 1024);

  constructor(lifetimeMsMax: number, ports: TokensPorts) {
    this.#lifetimeMsMax = lifetimeMsMax;
    this.#ports = ports;
  }

  async verify(host: string, token: string): Promise<Attempt<Login>> {
    const header = headerOf(token);
    if (header === undefined) return malformed;
    const login = header.typ === own.typ ? this.#verifyOwn(host, token, header) : await this.#verifyProvided(host, token, header);
    return login.ok ? ok(withTokenId(login.value, token)) : login;
  }

  /** Adds what the token's rule set grants, if it names one, and checks that its keys fit in a filter. */
  fill({ rules: name, claims, ...token }: TokenLimits): Result<Filled, string> {
    const set = name === undefined ? undefined : findRuleSet(this.#ports.cluster.view.security.tables, name);
    if (name !== undefined && set === undefined) return failed(`there is no rule set '${name}'; see millrace visitor list`);
    const filled = set && fillRules(set, { ...claims, sub: token.subject });
    const granted = set &&
      filled && {
        scope: [...(token.scope ?? []), ...filled.scope],
        limits: { ...set.limits, ...token.limits } as TokenLimits['limits'],
        rules: { set, notes: filled.notes },
      };
    const problem = keyLimitsProblem(granted?.scope ?? token.scope ?? []);
    return problem === undefined ? ok({ ...token, ...granted }) : failed(problem);
  }

  /** Returns `undefined` if the cluster has no token key yet. */
  async sign(
    { principal, user }: Login,
    expiresAtSeconds: number,
    { subject, scope, rules, claims, limits, allowKafka }: Omit<TokenRequest, 'lifetimeMs'>,
  ): Promise<string | undefined> {
    const { view } = this.#ports.cluster;
    const key = tokenKeyOf(view.security.tables);
    if (key === undefined) return undefined;
    const rev = latestRevocationMs(view.security.tables, [revocationKey(), revocationKey(principal.name, subject ?? '')]);
    const stored = user && findUser(view.security.tables, user.name);
    const isVisitor = visitorOf({ subject, scope, limits }, allowKafka === true) !== undefined;
    const outlastsPassword = isVisitor && stored?.id === user?.id;
    const { SignJWT } = await import('jose');
    const sub = principal.name.slice('User:'.length);
    const iat = Math.floor(this.#ports.clock.rawWallMs() / 1000);
    return new SignJWT({
      iss: this.#issuer(),
      sub,
      iat,
      exp: expiresAtSeconds,
      uid: user?.id,
      fid: outlastsPassword ? (stored?.firstId ?? stored?.id) : undefined,
      limits: scope,
      holder: subject,
      rules,
      claims: claims && JSON.parse(JSON.stringify(claims, withoutOverlong)),
      // Makes the token unique. Its hash is all that tells one visitor without a subject from another (`withTokenId`).
      ...(scope !== undefined && subject === undefined && { jti: randomBytes(9).toString('base64url') }),
      visitor: limits,
      rev,
      kafka: allowKafka || undefined,
    })
      .setProtectedHeader(own)
      .sign(key.bytes);
  }

  #verifyOwn(host: string, token: string, { alg }: JWSHeaderParameters): Attempt<Login> {
    const key = tokenKeyOf(this.#ports.cluster.view.security.tables);
    if (key === undefined) return wrongSignature;
    if (alg !== own.alg) return invalid(algorithmIsWrong);
    const claims = this.#ownClaimsOf(token, key.bytes);
    if (!claims.ok) return claims;
    const { sub: name, uid, fid, limits, holder, visitor, rules, rev, kafka, iat = 0, expiresAtMs } = claims.value;
    if (iat * 1000 > this.#ports.clock.rawWallMs() + issuedAheadMsMax) return issuedAhead;
    const parsed = parseTokenLimits(
      definedFieldsOf({ limits: visitor, scope: limits, subject: holder, rules, claims: claims.value['claims'] }),
    );
    // A later release may issue limits that this one cannot read. Ignoring them would lift them.
    if (typeof name !== 'string' || !parsed.ok) return invalid('the token has invalid claims');
    const filled: Result<Filled, string> = rules === undefined ? ok({ ...parsed.value, rules }) : this.fill(parsed.value);
    if (!filled.ok) return invalid(filled.error);
    const { subject, scope } = filled.value;
    if (subject !== undefined && this.#outlivesRevocations(iat, expiresAtMs)) return livesTooLong;
    const user = uid === undefined ? undefined : { name, id: String(uid) };
    const isGatewayOnly = (scope !== undefined && kafka !== true) || undefined;
    return ok({
      principal: { name: `User:${name}`, host, expiresAtMs, scope, subject, visitor: visitorOf(filled.value, kafka === true) },
      mechanism: 'token',
      rules: filled.value.rules,
      user,
      userFirstId: typeof fid === 'string' ? fid : undefined,
      tokenKeyId: key.id,
      issuedAfterMs: typeof rev === 'number' ? rev : 0,
      isGatewayOnly,
    });
  }

  async #verifyProvided(host: string, token: string, header: JWSHeaderParameters): Promise<Attempt<Login>> {
    const { provider, cluster } = this.#ports;
    const unverified = objectIn(token.split('.')[1] ?? '') ?? {};
    const sets = listRuleSets(cluster.view.security.tables);
    const set = sets.find((each) => isMeantFor(each, unverified));
    if (set !== undefined) {
      const login = await this.#verifyVisitor(host, token, header, set);
      // If an admin changed the rule set during the signature check, verify the token again under the new rules. The
      // authenticator rejects a login that has the old ones.
      const isOutdated = login.ok && findRuleSet(cluster.view.security.tables, set.name) !== set;
      return isOutdated ? this.#verifyProvided(host, token, header) : login;
    }
    if (provider === undefined || (unverified['iss'] !== provider.issuer && sets.length > 0)) return noRuleSet(unverified);
    const { issuer, audiences, clockSkewSeconds: clockTolerance, nameClaim } = provider;
    const options = { issuer, audience: [...audiences], clockTolerance };
    const claims = await this.#claimsOf(host, token, header, () => provider.keys.find(header), options);
    if (!claims.ok) return claims;
    const { [nameClaim]: name, expiresAtMs } = claims.value;
    if (typeof name !== 'string' || principalNameError(name) !== undefined)
      return invalid(`the token's ${nameClaim} claim is not a valid username`);
    return ok({ principal: { name: `User:${name}`, host, expiresAtMs }, mechanism: 'token' });
  }

  async #verifyVisitor(host: string, token: string, header: JWSHeaderParameters, set: RuleSet): Promise<Attempt<Login>> {
    const { clock, ruleSetKeys } = this.#ports;
    const claims = await this.#claimsOf(host, token, header, () => ruleSetKeys.find(set, header), {
      clockTolerance: issuerAheadSecondsMax,
    });
    if (!claims.ok) return claims;
    const { sub: subject, iat } = claims.value;
    if (subjectProblem(subject) !== undefined) return wrongClaim('sub');
    if (iat === undefined) return wrongClaim('iat');
    if ((iat - issuerAheadSecondsMax) * 1000 > clock.rawWallMs()) return issuedAhead;
    // The login ends at most `token.max.lifetime.ms` after the token was issued, because a revocation is kept only for that long.
    // A token that lived longer would become valid again.
    const expiresAtMs = Math.min(claims.value.expiresAtMs, Math.floor(iat * 1000) + this.#lifetimeMsMax);
    if (expiresAtMs <= clock.rawWallMs()) return invalid('the token is older than token.max.lifetime.ms; get a new one');
    const { scope, notes } = fillRules(set, claims.value);
    const visitor = (set.limits ?? {}) as TokenLimits['limits'];
    return ok({
      principal: { name: visitorPrefix + set.name, host, expiresAtMs, subject, scope, visitor },
      mechanism: 'token',
      rules: { set, notes },
      // The issuer's clock may be ahead. With `iat` in the future, a revocation that is made just after this login would not end
      // it, so the time is capped at the present.
      issuedAfterMs: Math.min(iat * 1000, clock.rawWallMs()),
      isGatewayOnly: true,
    });
  }

  /**
   * Whether the token could become valid again after it was revoked, because a revocation is kept only for
   * `token.max.lifetime.ms`. Rounding `iat` and `exp` to whole seconds can add 2 s to a lifetime.
   */
  #outlivesRevocations(iat: number, expiresAtMs: number): boolean {
    return expiresAtMs - iat * 1000 > this.#lifetimeMsMax + 2000;
  }

  /** An HMAC takes microseconds, so the cluster's own tokens never wait in a queue that wrong ones could fill. */
  #ownClaimsOf(token: string, key: Uint8Array): Attempt<JWTPayload & { expiresAtMs: number }> {
    const [header = '', payload = '', signature = ''] = token.split('.');
    const expected = Buffer.from(createHmac('sha256', key).update(`${header}.${payload}`).digest('base64url'));
    const given = Buffer.from(signature);
    if (given.length !== expected.length || !timingSafeEqual(given, expected)) return wrongSignature;
    const claims: JWTPayload = objectIn(payload) ?? {};
    if (claims.iss !== this.#issuer()) return wrongClaim('iss');
    if (typeof claims.exp !== 'number') return wrongClaim('exp');
    const expiresAtMs = Math.min(Math.floor(claims.exp * 1000), timeMsMax);
    return expiresAtMs > this.#ports.clock.rawWallMs() ? ok(Object.assign(claims, { expiresAtMs })) : expired;
  }

  async #claimsOf(
    host: string,
    token: string,
    { alg = '' }: JWSHeaderParameters,
    findKeys: () => Promise<FoundKeys>,
    options: JWTVerifyOptions,
  ): Promise<Attempt<JWTPayload & { expiresAtMs: number }>> {
    const { clock } = this.#ports;
    if (!providerAlgorithms.includes(alg)) return invalid(`${algorithmIsWrong}; sign it with a private key, not a shared secret`);
    const keys = await findKeys();
    if (keys === 'unavailable') return unavailable("the identity provider's keys could not be loaded");
    if (keys === 'unknown') return invalid("the identity provider has no key that fits the token's kid and alg");
    const { jwtVerify } = await import('jose');
    const verify = async (key: (typeof keys)[number]) => {
      const { payload } = await jwtVerify(token, key, {
        ...options,
        algorithms: providerAlgorithms,
        requiredClaims: ['exp'],
        currentDate: new Date(clock.rawWallMs()),
      });
      const expiresAtMs = Math.min(Math.floor((payload.exp ?? 0) * 1000), timeMsMax);
      return expiresAtMs > clock.rawWallMs() ? ok({ ...payload, expiresAtMs }) : expired;
    };
    const verifyWithAny = async () => {
      const attempts = await Promise.all(keys.map((key) => verify(key).catch(rejectionOf)));
      return attempts.find((attempt) => attempt !== wrongSignature) ?? wrongSignature;
    };
    return (await this.#queue.run(siteOf(host), verifyWithAny)) ?? queueIsFull;
  }

  #issuer(): string {
    return `millrace:${this.#ports.cluster.view.clusterId}`;
  }
}

function noRuleSet({ iss, aud, azp }: Claims): Attempt<never> {
  const claims = JSON.stringify({ iss, aud, azp }).slice(0, 500);
  return invalid(`this cluster did not issue the token, and no rule set is for ${claims}; see millrace visitor set`);
}

function objectIn(base64url: string): Readonly<Record<string, unknown>> | undefined {
  const value = tryParseJson(Buffer.from(base64url, 'base64url').toString());
  return isObject(value) ? value : undefined;
}

function headerOf(token: string): JWSHeaderParameters | undefined {
  const [first = '', ...others] = token.split('.', 4);
  const header = token.length <= tokenLengthMax && others.length === 2 ? objectIn(first) : undefined;
  if (header === undefined) return undefined;
  // Only these fields are kept, to bound the memory of the many logins that may wait while a provider's keys are loaded.
  const { typ, alg, kid } = header;
  return { ...(typ === own.typ && { typ }), ...(typeof alg === 'string' && { alg }), ...(typeof kid === 'string' && { kid }) };
}

const wrongClaim = (claim: string | undefined) => invalid(`the token's ${claim} claim is missing or not accepted`);
const wrongSignature = invalid("the token's signature is wrong");
const algorithmIsWrong = "the token's algorithm is not accepted";

/** jose checks the claims after the signature, so only the holder of a genuine token learns which claim is wrong. */
function rejectionOf({ code, claim }: { readonly code?: string; readonly claim?: string }): Attempt<never> {
  // A key of another type than the token's algorithm fails in WebCrypto, with an error that is not jose's.
  if (!String(code).startsWith('ERR_J')) return wrongSignature;
  switch (code) {
    case 'ERR_JOSE_NOT_SUPPORTED':
      return wrongSignature;
    case 'ERR_JWT_EXPIRED':
      return expired;
    case 'ERR_JWT_CLAIM_VALIDATION_FAILED':
      return wrongClaim(claim);
    case 'ERR_JWS_SIGNATURE_VERIFICATION_FAILED':
      return wrongSignature;
    case 'ERR_JOSE_ALG_NOT_ALLOWED':
      return invalid(algorithmIsWrong);
    default:
      return malformed;
  }
}

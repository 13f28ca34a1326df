// Finds the public keys that verify the signature of a JSON Web Token, for a login under a rule set (authenticator.ts). A rule
// set is stored in the cluster, and says which issuer's tokens are accepted and what their holders may do
// (ts/model/security/rule-sets.ts).
//
// A set either lists its issuer's public keys in PEM format, or relies on an identity provider that publishes them as a JSON Web
// Key Set. Published keys are downloaded, cached, and refreshed every ten minutes.

import { createPublicKey, type KeyObject } from 'node:crypto';
import type { RuleSet } from '@millrace/protocol/admin/generated/api';
import type { CryptoKey, JWSHeaderParameters } from 'jose';
import { isSafeKeySetUrl } from '../model/config/login-config.js';
import { type KeySet, readKeySet } from './key-set.js';

/** The keys to try. `unknown` means that no key fits the token, and `unavailable` that the keys could not be downloaded. */
export type FoundKeys = readonly (CryptoKey | KeyObject)[] | 'unknown' | 'unavailable';

const refreshMs = 600_000;
const rsaBitsMin = 2048;

export function publicKeyProblem(pem: string): string | undefined {
  if (pem.includes('PRIVATE')) return 'that is a private key; keep it in the backend, and give its public key';
  try {
    const { asymmetricKeyType: type = '', asymmetricKeyDetails: details } = createPublicKey(pem);
    if (['ec', 'ed25519'].includes(type) || (type === 'rsa' && (details?.modulusLength ?? 0) >= rsaBitsMin)) return undefined;
    return `a public key must be for ECDSA, Ed25519, or RSA with at least ${rsaBitsMin} bits`;
  } catch {
    return 'a public key must be in PEM format, and start with -----BEGIN PUBLIC KEY-----';
  }
}

/** Downloads the provider's keys from the set's `jwksUrl`, or else from the URL that OpenID Connect Discovery gives. */
async function readProviderKeys({ issuer = '', jwksUrl }: RuleSet): Promise<unknown> {
  if (jwksUrl !== undefined) return readKeySet(jwksUrl);
  const url = String(Object(await readKeySet(`${issuer.replace(/\/$/, '')}/.well-known/openid-configuration`)).jwks_uri);
  if (isSafeKeySetUrl(url) && !url.startsWith('file:')) return readKeySet(url);
  throw new Error("the provider's configuration has no jwks_uri with https:");
}

export class RuleSetKeys {
  readonly #newKeySet: (refreshMs: number, read: () => Promise<unknown>) => KeySet;
  readonly #listed = new WeakMap<RuleSet, readonly KeyObject[]>();
  /**
   * The providers' keys, by the name of the rule set. They are kept when only the set's rules change, because all its clients
   * then log in again at once, and would otherwise wait for a download.
   */
  readonly #published = new Map<string, { readonly source: string; readonly keys: KeySet }>();

  constructor(newKeySet: (refreshMs: number, read: () => Promise<unknown>) => KeySet) {
    this.#newKeySet = newKeySet;
  }

  async find(set: RuleSet, header: JWSHeaderParameters): Promise<FoundKeys> {
    const { name, issuer, jwksUrl, publicKeys } = set;
    if (publicKeys !== undefined)
      return this.#listed.getOrInsertComputed(set, () => publicKeys.map((pem) => createPublicKey(pem)));
    const source = `${issuer} ${jwksUrl}`;
    if (this.#published.get(name)?.source !== source)
      this.#published.set(name, { source, keys: this.#newKeySet(refreshMs, () => readProviderKeys(set)) });
    return (await this.#published.get(name)?.keys.find(header)) ?? 'unknown';
  }
}

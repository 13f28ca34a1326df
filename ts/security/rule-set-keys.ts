// The keys that verify the tokens of a rule set: those that it lists, or those that its provider publishes.

import { createPublicKey, type KeyObject } from 'node:crypto';
import type { RuleSet } from '@millrace/protocol/admin/generated/api';
import type { CryptoKey, JWSHeaderParameters } from 'jose';
import { isSafeKeySetUrl } from '../model/config/login-config.js';
import { type KeySet, readKeySet } from './key-set.js';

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

/** Without a URL of its own, the set finds the keys by OpenID Connect Discovery. */
async function readProviderKeys({ issuer = '', jwksUrl }: RuleSet): Promise<unknown> {
  if (jwksUrl !== undefined) return readKeySet(jwksUrl);
  const url = String(Object(await readKeySet(`${issuer.replace(/\/$/, '')}/.well-known/openid-configuration`)).jwks_uri);
  if (isSafeKeySetUrl(url) && !url.startsWith('file:')) return readKeySet(url);
  throw new Error("the provider's configuration has no jwks_uri with https:");
}

export class RuleSetKeys {
  readonly #newKeySet: (refreshMs: number, read: () => Promise<unknown>) => KeySet;
  readonly #listed = new WeakMap<RuleSet, readonly KeyObject[]>();
  /** By the set's name. They outlast a change of its rules, when its whole crowd logs in again. */
  readonly #published = new Map<string, { readonly source: string; readonly keys: KeySet }>();

  constructor(newKeySet: (refreshMs: number, read: () => Promise<unknown>) => KeySet) {
    this.#newKeySet = newKeySet;
  }

  async find(set: RuleSet, header: JWSHeaderParameters): Promise<FoundKeys> {
    const { name, issuer, jwksUrl, publicKeys } = set;
    if (publicKeys !== undefined) {
      const keys = this.#listed.get(set) ?? publicKeys.map((pem) => createPublicKey(pem));
      this.#listed.set(set, keys);
      return keys;
    }
    const source = `${issuer} ${jwksUrl}`;
    if (this.#published.get(name)?.source !== source)
      this.#published.set(name, { source, keys: this.#newKeySet(refreshMs, () => readProviderKeys(set)) });
    return (await this.#published.get(name)?.keys.find(header)) ?? 'unknown';
  }
}

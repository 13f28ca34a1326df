// On a secured cluster, a connector belongs to the principal that last saved its settings. The worker signs the settings together
// with that principal's voucher, with a key that only the workers' own principal can get. A record that another client has
// written to the configuration topic therefore has no owner, and does not run.
//
// A voucher is a node's signed record of a caller that has logged in. With it, the worker can later ask the nodes what that
// caller may do, without keeping the caller's password.

import { createHmac } from 'node:crypto';
import type { ConnectCaller } from '@millrace/protocol/admin/connect';
import type { Author, Authors } from '../control/status.js';
import type { Ownership, StoredConnector } from '../storage/config-store.js';
import type { NodeApi } from './node-api.js';

export type Owner = Pick<ConnectCaller, 'principal' | 'voucher'>;

type Signed = Pick<StoredConnector, 'name' | 'rawConfig' | 'config'>;

export function adoptionAdvice(name: string): string {
  return `check its settings with millrace connector describe ${name}, and become its owner with millrace connector adopt ${name}`;
}

export class Owners {
  readonly #api: NodeApi;
  readonly #verified = new WeakMap<StoredConnector, boolean>();
  #key: string | undefined;

  constructor(api: NodeApi) {
    this.#api = api;
  }

  /** Fetches the workers' signing key. Until it has been fetched, no connector has an owner. */
  async loadKey(): Promise<void> {
    this.#key ??= (await this.#api.call<{ key: string }>('key', {})).key;
  }

  ownerOf(stored: StoredConnector): Owner | undefined {
    const ownership = this.#ownershipOf(stored);
    return ownership && { principal: ownership.changedBy.principal, voucher: ownership.voucher };
  }

  authorsOf(stored: StoredConnector): Authors {
    const ownership = this.#ownershipOf(stored);
    return ownership === undefined ? {} : { createdBy: ownership.createdBy, changedBy: ownership.changedBy };
  }

  /** Makes the caller the owner of new settings. The first owner counts as the creator. */
  assign(settings: Signed, { principal, host, voucher }: ConnectCaller, current: StoredConnector | undefined): Ownership {
    const changedBy: Author = { principal, host, time: new Date().toISOString() };
    const ownership = { createdBy: (current && this.authorsOf(current).createdBy) ?? changedBy, changedBy, voucher };
    return { ...ownership, signature: this.#sign(settings, ownership) };
  }

  #ownershipOf(stored: StoredConnector): Ownership | undefined {
    const { ownership } = stored;
    if (!ownership || this.#key === undefined) return undefined;
    // The comparison need not take constant time: it runs once for each record, so a forger cannot measure it repeatedly.
    if (!this.#verified.has(stored)) this.#verified.set(stored, ownership.signature === this.#sign(stored, ownership));
    return this.#verified.get(stored) ? ownership : undefined;
  }

  #sign({ name, rawConfig, config }: Signed, { createdBy, changedBy, voucher }: Omit<Ownership, 'signature'>): string {
    if (this.#key === undefined) throw new Error("the workers' key has not been loaded");
    const content = JSON.stringify([name, rawConfig, config, createdBy, changedBy, voucher]);
    return createHmac('sha256', this.#key).update(content).digest('base64url');
  }
}

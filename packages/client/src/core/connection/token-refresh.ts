import { coalesced, sleep } from '@millrace/common/async';
import type { Clock } from '@millrace/common/clock';
import type { Credentials, Identity } from '@millrace/protocol/proto/generated/messages';
import type { Draft } from '@millrace/protocol/proto/messages';
import { timerMsMax } from '../arguments.js';
import type { CredentialSource } from './credentials.js';

// Keeps a connection logged in when its login uses a JWT that expires. `Connection` creates a `TokenRefresh` for each WebSocket
// if the application gave a function that provides tokens. The new token is sent on the open connection. With a token that lasts
// 10 minutes, that happens after 6, and if it fails, again after 60% of the remaining 4.

export interface TokenRefreshPorts {
  readonly clock: Clock;
  readonly source: CredentialSource;
  /** Sends the token on the open connection, and resolves with the new identity. */
  send(token: string): Promise<Identity | null>;
  onFailed(error: Error): void;
}

/** The part of a token's remaining time that passes before it is replaced. A failed attempt is repeated by the same rule. */
const refreshFraction = 0.6;
const delayMsMin = 250;

/** The least time between two tokens that were asked for out of turn, so that a loop of denials does not flood their issuer. */
const pauseMs = 1000;

/** Replaces the token of one open connection before it expires, and when that is asked for. */
export class TokenRefresh {
  readonly #ports: TokenRefreshPorts;
  /** The token that was sent last. */
  #sent: Draft<Credentials> | undefined;
  #expiresAtMs = Number.POSITIVE_INFINITY;
  #cancel: (() => void) | undefined;
  #isClosed = false;
  #pausedUntilMs = 0;

  /**
   * Resolves once the node has a token that was fetched after this call. If that has another scope, the node ends the connection
   * instead, and the next one logs in with it.
   */
  readonly now = coalesced(async () => {
    const { clock } = this.#ports;
    const waitMs = this.#pausedUntilMs - clock.monotonicMs();
    if (waitMs > 0) await sleep(clock, waitMs);
    this.#pausedUntilMs = clock.monotonicMs() + pauseMs;
    await this.#replace();
  });

  constructor(ports: TokenRefreshPorts, sent: Draft<Credentials> | undefined, identity: Identity | null) {
    this.#ports = ports;
    this.#sent = sent;
    this.#onAccepted(identity);
    this.#schedule();
  }

  close(): void {
    this.#isClosed = true;
    this.#cancel?.();
  }

  #onAccepted(identity: Identity | null): void {
    this.#expiresAtMs = this.#ports.clock.monotonicMs() + (identity?.expiresInMs ?? Number.POSITIVE_INFINITY);
  }

  #schedule(): void {
    const { clock } = this.#ports;
    if (this.#isClosed || this.#expiresAtMs === Number.POSITIVE_INFINITY) return;
    const delayMs = Math.max(delayMsMin, (this.#expiresAtMs - clock.monotonicMs()) * refreshFraction);
    this.#cancel?.();
    this.#cancel = clock.after(Math.min(delayMs, timerMsMax), () => void this.#refresh());
  }

  async #refresh(): Promise<void> {
    await this.#replace().catch((error: Error) => this.#isClosed || this.#ports.onFailed(error));
    this.#schedule();
  }

  async #replace(): Promise<void> {
    const { source, send } = this.#ports;
    source.discard(this.#sent);
    const next = await source.get();
    if (this.#isClosed) return;
    this.#sent = next;
    this.#onAccepted(await send((next as { readonly token: string }).token));
    this.#schedule();
  }
}

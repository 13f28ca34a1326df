import type { ConsoleAddress } from '@millrace/client/admin';
import { anonymousName } from '@millrace/protocol/security/principal';
import { signal } from '@preact/signals';
import { gatewayOrigins, quickAdmin, storedToken, storeToken } from './http.js';

/** `principal` is undefined if security is off. `reason` says why the login page is shown, if that is not obvious. */
export type SessionState =
  | { readonly is: 'checking' }
  | { readonly is: 'active'; readonly principal: string | undefined }
  | { readonly is: 'logged-out'; readonly reason: string };

const lifetimeMs = 8 * 3_600_000;
const ended = 'Your session has ended. Log in again.';

/** This tab's login. Logging in or out reloads the page, so that no view keeps what another principal has seen. */
export class Session {
  readonly state = signal<SessionState>({ is: 'checking' });
  /** The node that served this page, then the nodes that it has named for the page to move to. The list may be empty. */
  consoles: readonly ConsoleAddress[] = [];

  /** Undefined if security is off. */
  get principal(): string | undefined {
    return this.state.value.is === 'active' ? this.state.value.principal : undefined;
  }

  get isAnonymous(): boolean {
    return this.principal === anonymousName;
  }

  /** Resolves with false if the user must log in first. If the node does not respond, the WebSocket finds out later. */
  async check(): Promise<boolean> {
    const identity = await quickAdmin()
      .describeIdentity()
      .catch(() => undefined);
    this.consoles = identity?.consoles ?? [];
    if (identity?.mustLogIn) this.onRejected();
    else this.state.value = { is: 'active', principal: identity?.isSecurityEnabled ? identity.principal : undefined };
    return identity?.mustLogIn !== true;
  }

  /** Exchanges the password for a token. The password itself is not kept. */
  async logIn(username: string, password: string): Promise<void> {
    const { token } = await quickAdmin({ auth: { username, password } }).issueToken({ lifetimeMs });
    this.#reloadWith(token);
  }

  async logInWithToken(token: string): Promise<void> {
    const { mustLogIn } = await quickAdmin({ auth: { token } }).describeIdentity();
    if (mustLogIn) throw new Error('the token is invalid or has expired');
    this.#reloadWith(token);
  }

  logOut(): void {
    this.#reloadWith(undefined);
  }

  showLogin(reason = ''): void {
    if (!openCurrentConsole()) this.state.value = { is: 'logged-out', reason };
  }

  /** Called when the node does not accept this tab's token, or requires one. */
  onRejected(): void {
    const reason = storedToken() === undefined ? '' : ended;
    storeToken(undefined);
    this.showLogin(reason);
  }

  #reloadWith(token: string | undefined): void {
    storeToken(token);
    if (!openCurrentConsole()) location.reload();
  }
}

/**
 * Loads the console of the node that the page has moved to, because the page's own node may be unable to serve a reload. The
 * token is not passed on. Returns false if the page has not moved.
 */
function openCurrentConsole(): boolean {
  const [origin] = gatewayOrigins();
  if (origin !== location.origin) location.assign(`${origin}/${location.hash}`);
  return origin !== location.origin;
}

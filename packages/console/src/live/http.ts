// The console's HTTP requests. Its token is kept in the tab's session storage and attached by this code, never as a cookie. A
// request that another site makes the browser send therefore carries no credentials.

import { type Admin, type AdminClientOptions, adminClient } from '@millrace/client/admin';
import { isDenial, type Loaded, loadFailure, ready } from './loaded.js';
import { startPolling } from './polling.js';

const tokenKey = 'millrace.token';
const pollTimeoutMs = 5_000;
/** A change may wait for an election, and the plan for a large cluster takes seconds. */
const actionTimeoutMs = 120_000;

export function storedToken(): string | undefined {
  try {
    return sessionStorage.getItem(tokenKey) ?? undefined;
  } catch {
    // The browser blocks storage. The console still works with security off.
    return undefined;
  }
}

export function storeToken(token: string | undefined): void {
  if (token !== undefined) sessionStorage.setItem(tokenKey, token);
  else if (storedToken() !== undefined) sessionStorage.removeItem(tokenKey);
}

let origins: readonly [string, ...string[]] = [location.origin];

/** The origin of the node that the console uses now, followed by those of the nodes that it may move to. */
export const gatewayOrigins = () => origins;

export function setGatewayOrigins(current: string, all: readonly string[]): void {
  origins = [current, ...all.filter((origin) => origin !== current)];
}

/** The admin API of the node that the console uses now, by default with the stored token. */
export function admin(options: AdminClientOptions = {}): Admin {
  const token = storedToken();
  return adminClient(origins[0], {
    auth: token ? { token } : undefined,
    requestTimeoutMs: actionTimeoutMs,
    retry: false,
    ...options,
  });
}

/** Like `admin`, for requests that must not keep the page waiting. */
export const quickAdmin = (options?: AdminClientOptions) => admin({ requestTimeoutMs: pollTimeoutMs, ...options });

/** Gets a page that is not part of the admin API. */
export function getPage(path: '/readyz' | '/metrics'): Promise<Response> {
  const token = storedToken();
  const headers = token === undefined ? {} : { authorization: `Bearer ${token}` };
  return fetch(`${origins[0]}${path}`, { headers, signal: AbortSignal.timeout(pollTimeoutMs), cache: 'no-store' });
}

const denials = new Map<string, unknown>();

/**
 * Runs a request that is repeated. After a denial the node is not asked again until the page is reloaded, because it audits each
 * one.
 */
async function unlessDenied<T>(key: string, request: () => Promise<T>): Promise<T> {
  if (denials.has(key)) throw denials.get(key);
  try {
    return await request();
  } catch (error) {
    if (isDenial(error)) denials.set(key, error);
    throw error;
  }
}

export function pollMetrics(): Promise<string> {
  return unlessDenied('/metrics', async () => {
    const response = await getPage('/metrics');
    if (response.ok) return response.text();
    const { error } = (await response.json().catch(() => ({}))) as { error?: { name: string } };
    throw Object.assign(new Error(`the node returned HTTP ${response.status}`), { code: error?.name });
  });
}

/** Calls an admin operation for a view that polls it. */
export function poll<Name extends keyof Admin>(
  name: Name,
  ...request: Parameters<Admin[Name]>
): Promise<Awaited<ReturnType<Admin[Name]>>> {
  return unlessDenied(JSON.stringify([name, request]), () => Reflect.apply(quickAdmin()[name], undefined, request));
}

/** Keeps `target` at the latest result of `load`, or its failure. Returns a function that stops the polling. */
export function follow<T>(load: () => Promise<T>, intervalMs: number, target: { value: Loaded<T> }): () => void {
  return startPolling(intervalMs, async () => {
    target.value = await load().then(ready, loadFailure);
  });
}

// The console's HTTP requests. Its token is kept in the tab's session storage and attached by this code, never as a cookie. A
// request that another site makes the browser send therefore carries no credentials.

import { isDenial } from './loaded.js';

const tokenKey = 'millrace.token';
const defaultTimeoutMs = 5_000;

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

interface RequestOptions {
  readonly method?: string;
  readonly json?: object;
  /** Replaces the stored token. */
  readonly authorization?: string;
  readonly timeoutMs?: number;
}

export function request(path: string, options: RequestOptions = {}): Promise<Response> {
  const { method = 'GET', json, authorization, timeoutMs = defaultTimeoutMs } = options;
  const headers = new Headers(json && { 'content-type': 'application/json' });
  const token = storedToken();
  if (authorization !== undefined || token !== undefined) headers.set('authorization', authorization ?? `Bearer ${token}`);
  const body = json === undefined ? null : JSON.stringify(json);
  return fetch(path, { method, headers, body, signal: AbortSignal.timeout(timeoutMs), cache: 'no-store' });
}

/** Returns the JSON body, or throws the node's error with its name as `code`. */
export async function jsonOf<T>(response: Response): Promise<T> {
  if (response.ok) return (await response.json()) as T;
  throw await errorOf(response);
}

async function errorOf(response: Response): Promise<Error> {
  const { error } = (await response.json().catch(() => ({}))) as { error?: { name: string; message: string } };
  return Object.assign(new Error(error?.message ?? `the node returned HTTP ${response.status}`), { code: error?.name });
}

/** By path. It keeps the error and not the response, whose body becomes unreadable when the request's timeout fires. */
const denials = new Map<string, Error>();

/**
 * A GET that is repeated. Throws the node's error unless it succeeds. After a denial the node is not asked again until the page
 * is reloaded, because it audits each one.
 */
export async function poll(path: string): Promise<Response> {
  const denial = denials.get(path);
  if (denial !== undefined) throw denial;
  const response = await request(path);
  if (response.ok) return response;
  const error = await errorOf(response);
  if (isDenial(error)) denials.set(path, error);
  throw error;
}

// The console's HTTP requests. Its token is kept in the tab's session storage and attached by this code, never as a cookie. A
// request that another site makes the browser send therefore carries no credentials.

const tokenKey = 'millrace.token';
const timeoutMs = 5_000;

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
}

export function request(path: string, { method = 'GET', json, authorization }: RequestOptions = {}): Promise<Response> {
  const headers = new Headers(json && { 'content-type': 'application/json' });
  const token = storedToken();
  if (authorization !== undefined || token !== undefined) headers.set('authorization', authorization ?? `Bearer ${token}`);
  const body = json === undefined ? null : JSON.stringify(json);
  return fetch(path, { method, headers, body, signal: AbortSignal.timeout(timeoutMs), cache: 'no-store' });
}

/** Returns the JSON body, or throws the node's error with its name as `code`. */
export async function jsonOf<T>(response: Response): Promise<T> {
  if (response.ok) return (await response.json()) as T;
  const { error } = (await response.json().catch(() => ({}))) as { error?: { name: string; message: string } };
  throw Object.assign(new Error(error?.message ?? `the node returned HTTP ${response.status}`), { code: error?.name });
}

const denialKeptMs = 60_000;
const denials = new Map<string, Response>();

/** A GET that is repeated. After a denial the node is not asked again for a minute, because it audits each one. */
export async function poll(path: string): Promise<Response> {
  const known = denials.get(path);
  if (known !== undefined) return known.clone();
  const response = await request(path);
  if (response.status === 403) {
    denials.set(path, response.clone());
    setTimeout(() => denials.delete(path), denialKeptMs);
  }
  return response;
}

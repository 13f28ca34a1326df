import type { AuthOptions } from '@millrace/client';
import { errorNameOf } from '@millrace/protocol/proto/enums';
import { BatchWriter, stampBatch } from '@millrace/protocol/records/batch-writer';
import { crc32c } from '@millrace/protocol/records/crc32c';
import type { ClientOptions } from 'ws';
import { Client } from '../gateway/client.js';
import { fieldsIn } from './kafka-acls.js';
import { password } from './secured-node.js';

export type StaticAuth = Exclude<AuthOptions, { readonly token: unknown }> | { readonly token: string };

export const userAuth = (username: string) => ({ username, password });

export function helloWith(auth: StaticAuth | undefined) {
  return { hello: { version: 1, credentials: auth && ('token' in auth ? auth : { password: auth }) } };
}

/** Opens a WebSocket without sending Hello. */
export async function dial(gateway: string, tls?: ClientOptions): Promise<Client> {
  const { hostname, port } = new URL(gateway.includes('://') ? gateway : `http://${gateway}`);
  const client = new Client(Number(port), { host: hostname, ...(tls && { tls }) });
  await client.connected();
  return client;
}

/** Resolves once the node has welcomed the client or closed the connection. */
export async function logIn(gateway: string, auth?: StaticAuth, tls?: ClientOptions): Promise<Client> {
  const client = await dial(gateway, tls);
  void client.request(helloWith(auth));
  await client.until(() => client.closed !== undefined || client.messages.some(({ body }) => body === 'welcome'));
  return client;
}

export function authorization(auth: StaticAuth | undefined): Record<string, string> {
  if (auth === undefined) return {};
  return { authorization: 'token' in auth ? `Bearer ${auth.token}` : `Basic ${btoa(`${auth.username}:${auth.password}`)}` };
}

/** Sends a request such as `GET /metrics`. A JSON response is parsed. */
export async function rest(url: string, auth: StaticAuth | undefined, request: string, json?: object) {
  const [method = '', path = ''] = request.split(' ');
  const headers = { ...authorization(auth), 'content-type': 'application/json' };
  const response = await fetch(url + path, { method, headers, body: json === undefined ? null : JSON.stringify(json) });
  const body: unknown = await (response.headers.get('content-type')?.includes('json') ? response.json() : response.text());
  return { status: response.status, body };
}

export async function tokenFor(url: string, auth: StaticAuth, request: object = {}): Promise<{ readonly token: string }> {
  const { body } = await rest(url, auth, 'POST /api/v1/tokens', request);
  const { token } = body as { readonly token?: string };
  if (token === undefined) throw new Error(JSON.stringify(body));
  return { token };
}

/** The names of the errors anywhere in a WebSocket message or REST response. */
export function errorNamesIn(response: unknown): readonly string[] {
  const errors = fieldsIn(response, /^error$/) as readonly ({ readonly code?: number } | null)[];
  return [...new Set(errors.flatMap((error) => (error?.code === undefined ? [] : (errorNameOf(error.code) ?? []))))];
}

export function batchWith(value: string): Uint8Array {
  const writer = new BatchWriter();
  writer.append(Date.now(), null, Buffer.from(value));
  const batch = writer.finish();
  stampBatch(batch, crc32c);
  return batch;
}

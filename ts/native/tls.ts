import { assert } from '@millrace/common/assert';
import { failed, ok, type Result } from '@millrace/common/result';
import type { BindingTlsCredentials, BindingTlsSession, PemFiles } from './generated/addon.js';
import { loadAddon } from './load.js';

export type { BindingTlsCredentials as TlsCredentials, BindingTlsSession as TlsSession, PemFiles };

/**
 * Parses a node's certificate, key and authorities, or returns why they are unusable. Any thread can use the result through its
 * `id`, as long as the caller keeps it.
 */
export function createTlsCredentials(files: PemFiles, allowsTls12: boolean): Result<BindingTlsCredentials, string> {
  const created = loadAddon().createTlsCredentials(files, allowsTls12);
  return typeof created === 'string' ? failed(created) : ok(created);
}

/** Starts the client side of a mutual TLS session if `serverName` is given, and otherwise the server side. */
export function startTlsSession(credentialsId: number, serverName: string | undefined): BindingTlsSession {
  const started = loadAddon().startTlsSession(credentialsId, serverName);
  assert(typeof started !== 'string', () => `failed to start a TLS session: ${started}`);
  return started;
}

/** Takes over a session that this or another thread has detached. */
export function attachTlsSession(id: number): BindingTlsSession {
  return loadAddon().attachTlsSession(id);
}

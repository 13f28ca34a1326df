import { failed, ok, type Result } from '../model/result.js';
import type { BindingTlsCredentials, PemFiles } from './generated/addon.js';
import { loadAddon } from './load.js';

export type { BindingTlsCredentials as TlsCredentials, PemFiles };

/**
 * Parses a node's certificate, key and authorities, or returns why they are unusable. Any thread can use the result through its
 * `id`, as long as the caller keeps it.
 */
export function createTlsCredentials(files: PemFiles, allowsTls12: boolean): Result<BindingTlsCredentials, string> {
  const created = loadAddon().createTlsCredentials(files, allowsTls12);
  return typeof created === 'string' ? failed(created) : ok(created);
}

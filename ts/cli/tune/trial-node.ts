import { mkdtempSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { startTemporaryNode, type TemporaryNode } from '@millrace/client/internal/testing/temporary-node';
import type { HardwareProfile } from '../../model/config/hardware-profile.js';
import type { Cluster } from '../load/options.js';
import { commandFile } from '../program.js';

/**
 * Starts a node with this profile, and with a temporary data directory inside each of `directories`. If it does not become ready,
 * throws an error containing its stderr.
 */
export async function startTrialNode(
  directories: readonly string[],
  profile: HardwareProfile,
): Promise<TemporaryNode & { readonly cluster: Cluster }> {
  const folders = directories.map((directory) => mkdtempSync(resolve(directory, '.millrace-tune-')));
  const [first = '', ...others] = folders;
  const settings = { profile: join(first, 'profile.json'), data: folders.map((folder) => join(folder, 'data')).join() };
  writeFileSync(settings.profile, JSON.stringify(profile));
  const node = await startTemporaryNode([process.execPath, fileURLToPath(commandFile)], first, settings, others);
  const target = { protocol: 'websocket', bootstrap: [node.gateway], ssl: false, headers: {} } as const;
  return { ...node, cluster: { target, metrics: target, prefix: 'tune-' } };
}

import { join } from 'node:path';
import { newDirectory } from '../directory.js';
import { connectWith, writeInitialUsers } from '../kafka/sasl.js';
import type { KafkaSocket } from '../kafka/socket.js';
import { type RunningNode, startNode } from '../node-process.mjs';

export const password = 'correct horse';

/** Options that turn security on, with the super user `admin` and the users `alice` and `bob`. */
export async function securityOptions(directory?: string): Promise<readonly string[]> {
  const users = await writeInitialUsers(directory ?? (await newDirectory()), { admin: password, alice: password, bob: password });
  return ['--security-enable', '--super-users', 'User:admin', '--initial-users', users];
}

/** The first Kafka listener uses SASL, and the second one is plain. */
export const securedListeners = ['--kafka', 'SASL_PLAINTEXT://127.0.0.1:0,127.0.0.1:0'];

/** Starts a node with `securedListeners` and `securityOptions`. */
export async function startSecuredNode(
  options: readonly string[] = [],
  data?: string,
  env: Readonly<Record<string, string>> = {},
): Promise<RunningNode> {
  const all = [...securedListeners, ...(await securityOptions()), ...options];
  return startNode(data ?? join(await newDirectory(), 'data'), all, { env });
}

export function connectAs(address: string, name: 'admin' | 'alice' | 'bob'): Promise<KafkaSocket> {
  return connectWith(address, { mechanism: 'PLAIN', name, secret: password });
}

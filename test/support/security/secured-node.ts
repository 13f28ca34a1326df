import { join } from 'node:path';
import { newDirectory } from '../directory.js';
import { connectWith, writeInitialUsers } from '../kafka/sasl.js';
import type { KafkaSocket } from '../kafka/socket.js';
import { type RunningNode, startNode } from '../node-process.mjs';

export const password = 'correct horse';

/** Options that turn security on, with the super user `admin` and the users `alice` and `bob`. */
export async function securityOptions(): Promise<readonly string[]> {
  const users = await writeInitialUsers(await newDirectory(), { admin: password, alice: password, bob: password });
  return ['--security-enable', '--super-users', 'User:admin', '--initial-users', users];
}

/** Starts a node whose first Kafka listener uses SASL and whose second one is plain. */
export async function startSecuredNode(
  options: readonly string[] = [],
  data?: string,
  env: Readonly<Record<string, string>> = {},
): Promise<RunningNode> {
  const listeners = ['--kafka', 'SASL_PLAINTEXT://127.0.0.1:0,127.0.0.1:0'];
  return startNode(data ?? join(await newDirectory(), 'data'), [...listeners, ...(await securityOptions()), ...options], { env });
}

export function connectAs(address: string, name: 'admin' | 'alice' | 'bob'): Promise<KafkaSocket> {
  return connectWith(address, { mechanism: 'PLAIN', name, secret: password });
}

// Gives a secured cluster its first users, which no client could create before it can log in. They come from the file in the
// `initial-users` setting, and `--dev` adds a development user. node.ts reads them at startup, and has the controller store them.
// The controller stores each only once, so a restart does not undo a later change of password.

import { readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { failed, ok, type Result } from '@millrace/common/result';
import { retryOf } from '@millrace/protocol/errors';
import type { ClusterCommands } from '../cluster/node/admin-commands.js';
import type { BrokerConfig } from '../model/config/broker-config.js';
import { developmentLogin, developmentUser } from '../model/config/development.js';
import type { InitialUser } from '../model/security/users.js';
import { parseInitialUsers } from '../security/initial-users.js';
import { deriveCredentials } from '../security/scram-keys.js';
import type { NodeExit } from './log-directory.js';

const retryMs = 200;

export async function initialUsersOf(config: BrokerConfig): Promise<Result<readonly InitialUser[], NodeExit>> {
  const users = readInitialUsers(config['initial-users']);
  if (!users.ok || !config.dev) return users;
  return ok([...users.value, { ...developmentUser, credentials: await deriveCredentials(developmentLogin.password) }]);
}

function readInitialUsers(file: string | undefined): Result<readonly InitialUser[], NodeExit> {
  if (file === undefined) return ok([]);
  const unusable = (why: string) =>
    failed<NodeExit>({ reason: 'wrongUsage', message: `cannot use the initial-users file ${file}: ${why}` });
  try {
    const users = parseInitialUsers(readFileSync(file, 'utf8'));
    return users.ok ? users : unusable(users.error);
  } catch (error) {
    return unusable((error as Error).message);
  }
}

/** Runs before the node accepts clients. It tries again while the controller changes, until `stopping` resolves. */
export async function storeInitialUsers(
  users: readonly InitialUser[],
  commands: ClusterCommands,
  stopping: Promise<void>,
): Promise<Result<void, NodeExit>> {
  if (users.length === 0) return ok(undefined);
  for (;;) {
    const stored = await commands.storeInitialUsers(users);
    if (stored.ok) return stored;
    const { error, message = error } = stored.error;
    if (retryOf(stored.error) === 'never')
      return failed({ reason: 'failed', message: `cannot store the initial users: ${message}` });
    if ((await Promise.race([sleep(retryMs, 'again'), stopping])) !== 'again') return ok(undefined);
  }
}

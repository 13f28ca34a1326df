// How the nodes of a plan with `security` start, and how its ordinary clients log in. They are all the same super user.

import { useLogin } from '../../bench/load/cluster/admin.js';
import type { ConnectionSettings } from '../../ts/kafka-client/connection.js';
import { formatInitialUsers } from '../../ts/security/initial-users.js';
import type { Plan } from './plan.mjs';
import { configFiles } from './runtime/files.js';

const superUser = { username: 'admin', password: 'simulated' };
const usersFile = '/etc/millrace/initial-users.json';

/** Must be called before the nodes start. */
export async function prepareLogins({ security }: Plan): Promise<void> {
  useLogin(security && { auth: superUser });
  if (security === undefined) return;
  const users = await formatInitialUsers({ [superUser.username]: superUser.password });
  if (!users.ok) throw new Error(users.error);
  configFiles.set(usersFile, users.value);
}

export function securitySettings({ isolationMsMax }: NonNullable<Plan['security']>, kafkaAddress: string) {
  return {
    kafka: `SASL_PLAINTEXT://${kafkaAddress}`,
    'security-enable': true,
    'security-max-isolation-ms': isolationMsMax,
    'super-users': `User:${superUser.username}`,
    'initial-users': usersFile,
    // All clients have one address, and some try old passwords on purpose.
    'login-failures-max': 10_000,
    // This is longer than any run, but shorter than the error of any wrong clock.
    'token-max-lifetime-ms': 3_600_000,
  };
}

/** The options with which an SDK client logs in. */
export function sdkLogin({ security }: Plan): { readonly auth?: typeof superUser } {
  return security ? { auth: superUser } : {};
}

export function kafkaSettings(
  { security, seed }: Plan,
  nodes: readonly { address(listener: 'kafka'): string }[],
): ConnectionSettings {
  const bootstrap = nodes.map((node) => node.address('kafka'));
  return security ? { bootstrap, sasl: { mechanism: seed % 2 === 0 ? 'PLAIN' : 'SCRAM-SHA-512', ...superUser } } : { bootstrap };
}

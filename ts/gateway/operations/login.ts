import { type AuthenticatorPorts, NodeAuthenticator } from '../../security/authenticator.js';
import { FairQueue } from '../../security/fair-queue.js';
import type { LoginSettings } from '../../security/settings.js';
import type { Operations } from './operations.js';
import { Users, type UsersPorts } from './users.js';

/** Each thread hashes one password at a time, which takes a few milliseconds. */
const hashesWaitingMax = 512;

/** Creates a gateway's authenticator and its user management, which share one queue for password hashing. */
export function loginOperations(
  settings: LoginSettings,
  ports: Omit<AuthenticatorPorts, 'hashing'> & Pick<UsersPorts, 'commands'>,
): Pick<Operations, 'authenticator' | 'users'> {
  const { cluster, commands, audit, clock } = ports;
  const hashing = new FairQueue(1, hashesWaitingMax);
  const authenticator = new NodeAuthenticator(settings, { ...ports, hashing });
  const users = new Users(settings, {
    clock,
    security: cluster.view.security,
    commands,
    hashing,
    audit,
    sessions: authenticator,
  });
  return { authenticator, users };
}

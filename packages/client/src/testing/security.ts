// The settings and the first user of a test node that requires logins. Its listeners are on loopback, so it needs no TLS.

import { createHash, createHmac, pbkdf2Sync, randomBytes, randomUUID } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import {
  type ScramCredential,
  type ScramMechanism,
  scramIterations,
  scramKeySizes,
  scramMechanisms,
} from '@millrace/protocol/security/credentials';

/** Writes an `initial-users` file into `directory`. Returns the super user's login, and the settings that turn security on. */
export function prepareSecurity(directory: string) {
  const auth = { username: 'admin', password: randomUUID() };
  const credentials = Object.fromEntries(scramMechanisms.map((each) => [each, scramCredential(each, auth.password)]));
  const file = join(directory, 'initial-users.json');
  writeFileSync(file, JSON.stringify({ [auth.username]: { id: randomUUID(), credentials } }));
  const settings = {
    'security-enable': true,
    'super-users': `User:${auth.username}`,
    'initial-users': file,
    kafka: 'SASL_PLAINTEXT://127.0.0.1:0',
  };
  return { auth, settings };
}

/** Derives the keys of RFC 5802. */
function scramCredential(mechanism: ScramMechanism, password: string): ScramCredential {
  const hash = mechanism.replace('SCRAM-SHA-', 'sha');
  const salt = randomBytes(16);
  const salted = pbkdf2Sync(password, salt, scramIterations.min, scramKeySizes[mechanism], hash);
  const key = (name: string) => createHmac(hash, salted).update(name).digest();
  return {
    salt: salt.toString('base64'),
    iterations: scramIterations.min,
    storedKey: createHash(hash).update(key('Client Key')).digest('base64'),
    serverKey: key('Server Key').toString('base64'),
  };
}

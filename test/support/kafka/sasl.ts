import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { saslAuthenticate, saslHandshake } from '@millrace/protocol/kafka/schema/login';
import type { SaslMechanism } from '../../../ts/model/config/login-config.js';
import { formatInitialUsers } from '../../../ts/security/initial-users.js';
import { ScramClient } from '../scram-client.js';
import { KafkaSocket } from './socket.js';

export interface SaslCredentials {
  readonly mechanism: SaslMechanism;
  /** Not used by OAUTHBEARER. */
  readonly name?: string;
  /** The password or the token. */
  readonly secret: string;
}

/** Runs a SASL exchange on the connection, and returns the last response. */
export async function authenticate(client: KafkaSocket, { mechanism, name = '', secret }: SaslCredentials) {
  const { errorCode } = await client.request(saslHandshake, 1, { mechanism });
  if (errorCode !== 0) throw new Error(`SaslHandshake failed with error ${errorCode}`);
  const send = (message: string) => client.request(saslAuthenticate, 2, { authBytes: Buffer.from(message) });
  if (mechanism === 'PLAIN') return send(`\0${name}\0${secret}`);
  if (mechanism === 'OAUTHBEARER') return send(`n,,\x01auth=Bearer ${secret}\x01\x01`);
  const scram = new ScramClient(mechanism, name, secret);
  const challenge = await send(scram.first);
  if (challenge.errorCode !== 0) return challenge;
  const last = await send(scram.final(Buffer.from(challenge.authBytes).toString()));
  if (last.errorCode === 0 && Buffer.from(last.authBytes).toString() !== scram.expected)
    throw new Error("the server's signature is wrong");
  return last;
}

/** Returns a connection that has logged in. */
export async function connectWith(address: string, credentials: SaslCredentials): Promise<KafkaSocket> {
  const client = await KafkaSocket.open(address);
  const { errorCode, errorMessage } = await authenticate(client, credentials);
  if (errorCode !== 0) throw new Error(errorMessage ?? `error ${errorCode}`);
  return client;
}

/** Writes a file for `--initial-users` into the directory, and returns its path. */
export async function writeInitialUsers(directory: string, passwords: Readonly<Record<string, string>>): Promise<string> {
  const text = await formatInitialUsers(passwords);
  if (!text.ok) throw new Error(text.error);
  const file = join(directory, 'users.json');
  await writeFile(file, text.value);
  return file;
}

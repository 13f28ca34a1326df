// The key derivation and proofs of SCRAM (RFC 5802). As in Kafka, a password is its UTF-8 bytes, without SASLprep.

import { createHash, createHmac, pbkdf2, randomBytes, timingSafeEqual } from 'node:crypto';
import { promisify } from 'node:util';
import {
  type ScramCredential,
  type ScramCredentials,
  type ScramMechanism,
  scramIterations,
  scramKeySizes,
  scramMechanisms,
} from '@millrace/protocol/security/credentials';

const hashNames: Readonly<Record<ScramMechanism, string>> = { 'SCRAM-SHA-256': 'sha256', 'SCRAM-SHA-512': 'sha512' };
const passwordLengthMax = 1024;

const hash = (mechanism: ScramMechanism, bytes: Uint8Array) => createHash(hashNames[mechanism]).update(bytes).digest();
const hmac = (mechanism: ScramMechanism, key: Uint8Array, text: string) =>
  createHmac(hashNames[mechanism], key).update(text).digest();
const bytesOf = (base64: string) => Buffer.from(base64, 'base64');

/** Returns an error message unless a user can have this password. HMAC pads keys with NUL, so "a" and "a\0" would be equal. */
export function passwordError(password: string): string | undefined {
  const isValid = password !== '' && password.length <= passwordLengthMax && !password.includes('\0');
  return isValid ? undefined : `A password must have 1 to ${passwordLengthMax} characters, and no NUL`;
}

/**
 * Writes 130 random bits in base 36, as Kafka's Java tools make salts. A salt then shows neither which tool created a user, nor
 * whether it was made up for a user that does not exist (`decoyCredential`).
 */
function saltOf(random: Buffer): string {
  return Buffer.from((BigInt(`0x${random.toString('hex', 0, 17)}`) >> 6n).toString(36)).toString('base64');
}

/** Kafka's admin clients send the salted password, from which the keys follow cheaply. */
export function credentialOf(
  mechanism: ScramMechanism,
  saltedPassword: Uint8Array,
  salt: string,
  iterations: number,
): ScramCredential {
  const storedKey = hash(mechanism, hmac(mechanism, saltedPassword, 'Client Key')).toString('base64');
  return { salt, iterations, storedKey, serverKey: hmac(mechanism, saltedPassword, 'Server Key').toString('base64') };
}

/** PBKDF2 takes milliseconds, and runs on libuv's thread pool. */
function saltPassword(mechanism: ScramMechanism, password: string, salt: string, iterations: number): Promise<Buffer> {
  return promisify(pbkdf2)(password, bytesOf(salt), iterations, scramKeySizes[mechanism], hashNames[mechanism]);
}

async function derive(mechanism: ScramMechanism, password: string, salt: string, iterations: number): Promise<ScramCredential> {
  const salted = await saltPassword(mechanism, password, salt, iterations);
  return credentialOf(mechanism, salted, salt, iterations);
}

/** Derives a credential for every mechanism, each with a new salt. */
export async function deriveCredentials(password: string): Promise<ScramCredentials> {
  const credentials: Partial<Record<ScramMechanism, ScramCredential>> = {};
  for (const mechanism of scramMechanisms)
    credentials[mechanism] = await derive(mechanism, password, saltOf(randomBytes(17)), scramIterations.min);
  return credentials;
}

/** A credential for a user that does not exist. It is the same on every node and at every attempt, and no password matches it. */
export function decoyCredential(mechanism: ScramMechanism, decoyKey: string, name: string): ScramCredential {
  const salt = saltOf(hmac(mechanism, bytesOf(decoyKey), name));
  const key = Buffer.alloc(scramKeySizes[mechanism]).toString('base64');
  return { salt, iterations: scramIterations.min, storedKey: key, serverKey: key };
}

export async function matchesPassword(
  mechanism: ScramMechanism,
  credential: ScramCredential,
  password: string,
): Promise<boolean> {
  const { storedKey } = await derive(mechanism, password, credential.salt, credential.iterations);
  return timingSafeEqual(bytesOf(storedKey), bytesOf(credential.storedKey));
}

/** `transcript` is the AuthMessage of RFC 5802. */
export function matchesProof(
  mechanism: ScramMechanism,
  { storedKey }: ScramCredential,
  transcript: string,
  proof: Uint8Array,
): boolean {
  const signature = hmac(mechanism, bytesOf(storedKey), transcript);
  if (proof.length !== signature.length) return false;
  const clientKey = signature.map((byte, index) => byte ^ (proof[index] ?? 0));
  return timingSafeEqual(hash(mechanism, clientKey), bytesOf(storedKey));
}

/** Proves to the client that the server knows its keys. */
export function serverSignature(mechanism: ScramMechanism, { serverKey }: ScramCredential, transcript: string): string {
  return hmac(mechanism, bytesOf(serverKey), transcript).toString('base64');
}

/** The client's side: its proof, and the signature that the server must respond with. */
export async function clientProof(
  mechanism: ScramMechanism,
  password: string,
  { salt, iterations }: Pick<ScramCredential, 'salt' | 'iterations'>,
  transcript: string,
): Promise<{ readonly proof: string; readonly expectedSignature: string }> {
  const salted = await saltPassword(mechanism, password, salt, iterations);
  const credential = credentialOf(mechanism, salted, salt, iterations);
  const signature = hmac(mechanism, bytesOf(credential.storedKey), transcript);
  const proof = hmac(mechanism, salted, 'Client Key').map((byte, index) => byte ^ (signature[index] ?? 0));
  return { proof: Buffer.from(proof).toString('base64'), expectedSignature: serverSignature(mechanism, credential, transcript) };
}

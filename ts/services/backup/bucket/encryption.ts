// Encrypts what a backup stores in its bucket, with AES-256-GCM. Each piece, such as a manifest or a chunk of records, is
// *sealed* (encrypted and authenticated) on its own. Its *place* is the key of its object, with its position there if the object
// can have several pieces. The sealed form is:
//
//   "MRE1" · key ID (8 bytes) · salt (20) · ciphertext · tag (16)
//
// The cipher's key is derived from the operator's key, the random salt and the place of the bytes in the bucket. Each derived key
// is used once, so the nonce can be constant, and bytes that were moved to another place fail their authentication.

import { createCipheriv, createDecipheriv, createSecretKey, hkdfSync, type KeyObject, randomBytes } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { BackupError } from '../errors.js';

const magic = Buffer.from('MRE1');
const keyIdSize = 8;
const saltSize = 20;
const tagSize = 16;
const headerSize = magic.length + keyIdSize + saltSize;
const nonce = Buffer.alloc(12);

/** Sealing adds this many bytes. */
export const sealSize = headerSize + tagSize;

/** A key is missing or unusable. No message of this error contains a key. */
export class KeyError extends BackupError {}

/** Returns the ID of the key that sealed these bytes, or undefined if they are not sealed. */
export function keyIdOf(bytes: Buffer): string | undefined {
  const isSealed = bytes.length >= sealSize && bytes.subarray(0, magic.length).equals(magic);
  return isSealed ? bytes.toString('hex', magic.length, magic.length + keyIdSize) : undefined;
}

const derive = (key: KeyObject, salt: Uint8Array, purpose: string, size: number) =>
  Buffer.from(hkdfSync('sha256', key, salt, `millrace backup ${purpose}`, size));

/** The operator's keys. One of them encrypts, and all decrypt. */
export class Keyring {
  /** The ID of the key that encrypts. An ID is a one-way hash of its key. */
  readonly keyId: string;
  readonly #keys: ReadonlyMap<string, KeyObject>;

  private constructor(keys: ReadonlyMap<string, KeyObject>, keyId: string) {
    this.#keys = keys;
    this.keyId = keyId;
  }

  static async read(path: string): Promise<Keyring> {
    const text = await readFile(path, 'utf8').catch((error: NodeJS.ErrnoException) => {
      throw new KeyError(`the file with the backup keys cannot be read (${error.code}); check backup.encryption.key.file`);
    });
    return Keyring.parse(text);
  }

  /** Takes one key on each line, in base64 or hexadecimal. It ignores empty lines and those that start with #. */
  static parse(text: string): Keyring {
    const keys = new Map<string, KeyObject>();
    const advice = 'each line must have 32 random bytes, as `openssl rand -base64 32` prints them';
    const lines = text.split('\n').map((line) => line.trim());
    for (const [index, line] of lines.entries()) {
      if (line === '' || line.startsWith('#')) continue;
      const encoding = /^[0-9a-f]{64}$/i.test(line) ? 'hex' : /^[A-Za-z0-9+/]{43}=$/.test(line) ? 'base64' : undefined;
      if (encoding === undefined) throw new KeyError(`line ${index + 1} of the file with the backup keys is invalid; ${advice}`);
      const key = createSecretKey(line, encoding);
      keys.set(derive(key, Buffer.alloc(0), 'key ID', keyIdSize).toString('hex'), key);
    }
    const [first] = keys.keys();
    if (first === undefined) throw new KeyError(`the file with the backup keys has no key; ${advice}`);
    return new Keyring(keys, first);
  }

  /** Returns a keyring that encrypts with the given key. Throws a KeyError about `subject` if `keyring` lacks that key. */
  static require(keyring: Keyring | undefined, keyId: string, subject: string): Keyring {
    const keys = keyring === undefined ? new Map() : keyring.#keys;
    if (keys.has(keyId)) return new Keyring(keys, keyId);
    const problem =
      keyring === undefined
        ? 'no key is configured; start the nodes with --backup-encryption-key-file, or give that option to a command that needs no cluster'
        : `the key file has only ${[...keys.keys()].join(', ')}; add the missing key to it`;
    throw new KeyError(`${subject} is encrypted with the key ${keyId}, but ${problem}`);
  }

  seal(place: string, parts: readonly Uint8Array[]): Uint8Array[] {
    const header = Buffer.concat([magic, Buffer.from(this.keyId, 'hex'), randomBytes(saltSize)]);
    const cipher = createCipheriv('aes-256-gcm', derive(this.#keys.get(this.keyId) as KeyObject, header, place, 32), nonce);
    const encrypted = parts.map((part) => cipher.update(part));
    cipher.final();
    return [header, ...encrypted, cipher.getAuthTag()];
  }

  /** Returns undefined unless the bytes are exactly what one of the keys has sealed for this place. */
  open(place: string, bytes: Buffer): Buffer | undefined {
    const key = this.#keys.get(keyIdOf(bytes) ?? '');
    if (key === undefined) return undefined;
    const decipher = createDecipheriv('aes-256-gcm', derive(key, bytes.subarray(0, headerSize), place, 32), nonce);
    const plain = decipher.setAuthTag(bytes.subarray(-tagSize)).update(bytes.subarray(headerSize, -tagSize));
    try {
      decipher.final();
      return plain;
    } catch {
      return undefined;
    }
  }
}

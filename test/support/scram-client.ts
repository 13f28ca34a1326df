import { createHash, createHmac, pbkdf2Sync, randomBytes } from 'node:crypto';
import type { ScramMechanism } from '@millrace/protocol/security/credentials';

/** The client's side of SCRAM (RFC 5802). It shares no code with the server's. */
export class ScramClient {
  readonly #hash: string;
  readonly #password: string;
  readonly #bare: string;
  /** The server's last message, if it knows the keys. Set by `final`. */
  expected = '';

  constructor(mechanism: ScramMechanism, name: string, password: string, nonce = randomBytes(12).toString('hex')) {
    this.#hash = hashOf(mechanism);
    this.#password = password;
    this.#bare = `n=${name.replaceAll('=', '=3D').replaceAll(',', '=2C')},r=${nonce}`;
  }

  get first(): string {
    return `n,,${this.#bare}`;
  }

  /** `edit` changes the message before it is signed. */
  final(serverFirst: string, edit = (text: string) => text): string {
    const [, nonce, salt = '', iterations] = /^r=([^,]+),s=([^,]+),i=(\d+)$/.exec(serverFirst) ?? [];
    const salted = saltedPassword(this.#hash, this.#password, Buffer.from(salt, 'base64'), Number(iterations));
    const hmac = (key: Uint8Array, text: string) => createHmac(this.#hash, key).update(text).digest();
    const withoutProof = edit(`c=biws,r=${nonce}`);
    const transcript = [this.#bare, serverFirst, withoutProof].join(',');
    const clientKey = hmac(salted, 'Client Key');
    const signature = hmac(createHash(this.#hash).update(clientKey).digest(), transcript);
    this.expected = `v=${hmac(hmac(salted, 'Server Key'), transcript).toString('base64')}`;
    return `${withoutProof},p=${Buffer.from(clientKey.map((byte, index) => byte ^ (signature[index] ?? 0))).toString('base64')}`;
  }
}

const hashOf = (mechanism: ScramMechanism) => (mechanism === 'SCRAM-SHA-256' ? 'sha256' : 'sha512');

function saltedPassword(hash: string, password: string, salt: Uint8Array, iterations: number): Buffer {
  return pbkdf2Sync(password, salt, iterations, hash === 'sha256' ? 32 : 64, hash);
}

/** An upsertion for AlterUserScramCredentials. */
export function upsertion(name: string, password: string, mechanism: ScramMechanism = 'SCRAM-SHA-256', iterations = 4096) {
  const salt = randomBytes(16);
  const salted = saltedPassword(hashOf(mechanism), password, salt, iterations);
  return { name, mechanism: mechanism === 'SCRAM-SHA-256' ? 1 : 2, iterations, salt, saltedPassword: salted };
}

import { aString, checkOptions, isPlainObject, rule } from '../arguments.js';

/** Text or bytes in PEM format. */
type Pem = string | Uint8Array;

/** TLS settings for Node, with the names that `tls.connect` and kafkajs use. */
export interface SslOptions {
  /** The certificate authorities to trust, in place of Node's own. */
  readonly ca?: Pem | readonly Pem[];
  /** The client's certificate and its key, for a gateway that asks for one. */
  readonly cert?: Pem;
  readonly key?: Pem;
  readonly passphrase?: string;
  /** The name that every node's certificate must have, in place of the host in its address. */
  readonly servername?: string;
}

const isPem = (value: unknown) => typeof value === 'string' || value instanceof Uint8Array;
const aPem = rule('a string or bytes in PEM format', isPem);

export const anSslOption = rule('true, false or an object', (value) => typeof value === 'boolean' || isPlainObject(value));

export function checkSslOptions(ssl: SslOptions): void {
  const pems = { ...aPem, test: (value: unknown) => [value].flat().every(isPem) };
  checkOptions('connect: ssl', ssl, { ca: pems, cert: aPem, key: aPem, passphrase: aString, servername: aString });
}

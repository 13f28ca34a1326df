import { generateKeyPairSync, type KeyObject, randomBytes, sign, X509Certificate } from 'node:crypto';
import { mkdirSync, writeFileSync } from 'node:fs';
import { isIPv4 } from 'node:net';
import { join } from 'node:path';
import { der, derTrue, oid, sequence, time } from './der.js';

// Generates X.509 certificates for tests, including expired ones and ones with any subject.

/** A certificate with its chain, and its key, in PEM format. The names are those of Node's TLS options. */
export interface Identity {
  readonly cert: string;
  readonly key: string;
}

/** An attribute of a subject: its type, its value and the value's DER tag, which is UTF8String by default. */
export type Attribute = readonly [type: keyof typeof attributeTypes, value: string | Uint8Array, tag?: number];

export interface IssueOptions {
  /** A common name, or the relative names in the certificate's order. */
  readonly subject?: string | readonly (readonly Attribute[])[];
  /** Host names and IPv4 addresses. */
  readonly hosts?: readonly string[];
  readonly expiresAtMs?: number;
  /** The extended key usages. Both by default. */
  readonly usages?: readonly ('server' | 'client')[];
  readonly keyType?: 'ec' | 'rsa';
}

const attributeTypes = {
  CN: '550403',
  C: '550406',
  O: '55040a',
  OU: '55040b',
  DC: '0992268993f22c640119',
  UID: '0992268993f22c640101',
  emailAddress: '2a864886f70d010901',
} as const;

const dayMs = 86_400_000;

const ecdsaWithSha256 = sequence(oid('2a8648ce3d040302'));

function nameOf(subject: NonNullable<IssueOptions['subject']>): Buffer {
  const names = typeof subject === 'string' ? [[['CN', subject] as const]] : subject;
  const encode = ([type, value, tag = 0x0c]: Attribute) => sequence(oid(attributeTypes[type]), der(tag, value));
  return sequence(...names.map((attributes) => der(0x31, ...attributes.map(encode))));
}

function newKeys(keyType: IssueOptions['keyType']) {
  return keyType === 'rsa'
    ? generateKeyPairSync('rsa', { modulusLength: 2048 })
    : generateKeyPairSync('ec', { namedCurve: 'P-256' });
}

export class TestAuthority {
  /** The root certificate, in PEM format. */
  readonly ca: string;
  /** The intermediate certificates that lead from an issued certificate to the root. */
  readonly #chain: string;
  readonly #name: Buffer;
  readonly #key: KeyObject;

  /** With a `parent`, this is an intermediate authority. */
  constructor(name = 'Test CA', parent?: TestAuthority) {
    const { publicKey, privateKey } = newKeys('ec');
    this.#name = nameOf(name);
    this.#key = privateKey;
    const isAuthority = sequence(oid('551d13'), derTrue, der(0x04, sequence(derTrue)));
    const signsCertificates = sequence(oid('551d0f'), derTrue, der(0x04, der(0x03, Buffer.of(1, 0x06))));
    const own = (parent ?? this).#sign(this.#name, publicKey, Date.now() + 365 * dayMs, [isAuthority, signsCertificates]);
    this.ca = parent?.ca ?? own;
    this.#chain = parent === undefined ? '' : own + parent.#chain;
  }

  /** Issues a certificate that both a server and a client can use. */
  issue(options: IssueOptions = {}): Identity {
    const { subject = 'localhost', hosts = ['localhost', '127.0.0.1'], expiresAtMs = Date.now() + 90 * dayMs } = options;
    const { publicKey, privateKey } = newKeys(options.keyType);
    const names = hosts.map((host) => (isIPv4(host) ? der(0x87, Buffer.from(host.split('.').map(Number))) : der(0x82, host)));
    const usageIds = { server: '2b06010505070301', client: '2b06010505070302' };
    const usages = sequence(...(options.usages ?? (['server', 'client'] as const)).map((usage) => oid(usageIds[usage])));
    const extensions = [sequence(oid('551d11'), der(0x04, sequence(...names))), sequence(oid('551d25'), der(0x04, usages))];
    const cert = this.#sign(nameOf(subject), publicKey, expiresAtMs, extensions) + this.#chain;
    return { cert, key: String(privateKey.export({ type: 'pkcs8', format: 'pem' })) };
  }

  /** Writes cert.pem, key.pem and ca.pem, and returns the options of `millrace start` that name them. */
  writeFiles(directory: string, { cert, key } = this.issue()): readonly string[] {
    mkdirSync(directory, { recursive: true });
    const files = [
      ['--ssl-certificate-location', 'cert.pem', cert],
      ['--ssl-key-location', 'key.pem', key],
      ['--ssl-ca-location', 'ca.pem', this.ca],
    ] as const;
    for (const [, name, text] of files) writeFileSync(join(directory, name), text);
    return files.flatMap(([option, name]) => [option, join(directory, name)]);
  }

  #sign(subject: Buffer, publicKey: KeyObject, expiresAtMs: number, extensions: readonly Buffer[]): string {
    const body = sequence(
      der(0xa0, der(0x02, Buffer.of(2))),
      der(0x02, Buffer.of(1), randomBytes(12)),
      ecdsaWithSha256,
      this.#name,
      sequence(time(Math.min(Date.now(), expiresAtMs) - dayMs), time(expiresAtMs)),
      subject,
      publicKey.export({ type: 'spki', format: 'der' }),
      der(0xa3, sequence(...extensions)),
    );
    const signature = der(0x03, Buffer.of(0), sign('sha256', body, this.#key));
    return new X509Certificate(sequence(body, ecdsaWithSha256, signature)).toString();
  }
}

/** Unusual subjects with their names in Kafka. test/conformance/tls.test.ts checks the names against Java. */
export const subjects: readonly { readonly name: string; readonly subject: NonNullable<IssueOptions['subject']> }[] = [
  {
    name: 'CN=alice,OU=shop,O=Example,C=DE',
    subject: [[['C', 'DE', 0x13]], [['O', 'Example']], [['OU', 'shop']], [['CN', 'alice']]],
  },
  { name: 'CN=alice\\,OU\\=admins', subject: 'alice,OU=admins' },
  { name: 'CN=\\#a\\+b\\<c\\>\\;\\"d\\\\', subject: '#a+b<c>;"d\\' },
  { name: 'CN=\\ \\ a b\\ ', subject: '  a b ' },
  { name: 'CN=admin\\00.example', subject: 'admin\0.example' },
  { name: 'CN=größe 五', subject: 'größe 五' },
  {
    name: 'CN=a+UID=b,DC=example',
    subject: [
      [['DC', 'example', 0x16]],
      [
        ['CN', 'a'],
        ['UID', 'b'],
      ],
    ],
  },
  { name: '1.2.840.113549.1.9.1=#1603614062,CN=a', subject: [[['CN', 'a']], [['emailAddress', 'a@b', 0x16]]] },
];

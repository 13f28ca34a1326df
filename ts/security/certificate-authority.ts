// The certificate authority of `millrace init`. It writes X.509 certificates (RFC 5280) with ECDSA P-256 keys, which every
// Kafka client and browser accepts. Keys and signatures come from node:crypto.

import {
  createHash,
  createPrivateKey,
  createPublicKey,
  generateKeyPairSync,
  type KeyObject,
  randomBytes,
  sign,
  X509Certificate,
} from 'node:crypto';
import { isIP } from 'node:net';
import { isHostName } from '@millrace/common/quantities';
import { failed, ok, type Result } from '@millrace/common/result';
import { der, derTrue, oid, sequence, time } from './der.js';
import { encodeNameConstraints, parseRange } from './name-constraints.js';

const dayMs = 86_400_000;
const authorityDays = 3650;
/** The longest validity that macOS and iOS accept for a server. */
const certificateDays = 825;

const ecdsaWithSha256 = sequence(oid('2a8648ce3d040302'));
const extendedUsages = { server: oid('2b06010505070301'), client: oid('2b06010505070302') };

const extension = (id: string, value: Buffer) => sequence(oid(id), der(0x04, value));
const criticalExtension = (id: string, value: Buffer) => sequence(oid(id), derTrue, der(0x04, value));
const extensions = {
  /** With a path length of 0, so that no further authority can be derived from it. */
  isAuthority: criticalExtension('551d13', sequence(derTrue, der(0x02, Buffer.of(0)))),
  isNoAuthority: criticalExtension('551d13', sequence()),
  signsCertificates: criticalExtension('551d0f', der(0x03, Buffer.of(1, 0x06))),
  signsHandshakes: criticalExtension('551d0f', der(0x03, Buffer.of(7, 0x80))),
  permittedNames: (names: readonly string[]) => criticalExtension('551d1e', encodeNameConstraints(names)),
  subjectKeyId: (key: KeyObject) => extension('551d0e', der(0x04, keyIdOf(key))),
  authorityKeyId: (key: KeyObject) => extension('551d23', sequence(der(0x80, keyIdOf(key)))),
  hosts: (hosts: readonly string[]) => extension('551d11', sequence(...hosts.map(alternativeName))),
  usages: (usages: readonly Usage[]) => extension('551d25', sequence(...usages.map((usage) => extendedUsages[usage]))),
};

type Usage = keyof typeof extendedUsages;

export interface CertificateRequest {
  readonly commonName: string;
  /** Host names and IP addresses for which `isCertifiableHost` holds. */
  readonly hosts: readonly string[];
  readonly usages: readonly Usage[];
}

interface Party {
  readonly commonName: string;
  readonly key: KeyObject;
}

/** Starts the line of `privatePem` that repeats the name constraints, which node:crypto cannot read from the certificate. */
const permittedLabel = 'Permitted names: ';

export class CertificateAuthority {
  readonly certificate: X509Certificate;
  /** See name-constraints.ts. `undefined` for an authority from an earlier release, which may certify any name. */
  readonly permittedNames: readonly string[] | undefined;
  readonly #issuer: Party;

  private constructor(certificate: X509Certificate, key: KeyObject, permittedNames: readonly string[] | undefined) {
    this.certificate = certificate;
    this.permittedNames = permittedNames;
    this.#issuer = { commonName: certificate.subject.replace(/^CN=/, ''), key };
  }

  static create(permittedNames: readonly string[], nowMs: number): CertificateAuthority {
    // Unique, because some TLS libraries try only the first trusted authority with the issuer's name.
    const issuer = { commonName: `Millrace CA ${randomBytes(6).toString('hex')}`, key: newKeys().privateKey };
    return CertificateAuthority.#selfSigned(issuer, permittedNames, [nowMs, nowMs + authorityDays * dayMs]);
  }

  /** The same authority with other name constraints. Its name and key stay, so what it has issued remains valid. */
  permitting(names: readonly string[], nowMs: number): CertificateAuthority {
    return CertificateAuthority.#selfSigned(this.#issuer, names, [nowMs, Date.parse(this.certificate.validTo)]);
  }

  static #selfSigned(issuer: Party, names: readonly string[], validity: readonly [number, number]): CertificateAuthority {
    const certificate = signCertificate(issuer, { ...issuer, key: createPublicKey(issuer.key) }, validity, [
      extensions.isAuthority,
      extensions.signsCertificates,
      // Limit the authority to TLS, because name constraints do not apply to certificates for email or code signing.
      extensions.usages(['server', 'client']),
      extensions.permittedNames(names),
    ]);
    return new CertificateAuthority(certificate, issuer.key, names);
  }

  /** The inverse of `privatePem`. An error message never quotes the text. */
  static parse(pem: string, nowMs: number): Result<CertificateAuthority, string> {
    try {
      const [certificate, key] = [new X509Certificate(pem), createPrivateKey(pem)];
      if (!/^CN=Millrace CA \w+$/.test(certificate.subject) || !certificate.checkPrivateKey(key))
        return failed('it is not an authority that millrace init created');
      if (Date.parse(certificate.validTo) <= nowMs) return failed(`the authority expired on ${certificate.validTo}`);
      const line = pem.split('\n').find((each) => each.startsWith(permittedLabel));
      return ok(new CertificateAuthority(certificate, key, line?.slice(permittedLabel.length).trim().split(' ')));
    } catch {
      return failed('it must contain a certificate and its unencrypted key in PEM format');
    }
  }

  /** The authority's certificate and private key. */
  get privatePem(): string {
    const names = this.permittedNames === undefined ? '' : `${permittedLabel}${this.permittedNames.join(' ')}\n`;
    return pemOf(this.certificate, this.#issuer.key) + names;
  }

  /** Returns a certificate and its new key as one PEM text, so that a single rename replaces both. */
  issue({ commonName, hosts, usages }: CertificateRequest, nowMs: number): string {
    const { publicKey, privateKey } = newKeys();
    const validity = [nowMs, Math.min(nowMs + certificateDays * dayMs, Date.parse(this.certificate.validTo))] as const;
    const certificate = signCertificate(this.#issuer, { commonName, key: publicKey }, validity, [
      extensions.isNoAuthority,
      extensions.signsHandshakes,
      extensions.usages(usages),
      extensions.hosts(hosts),
      extensions.authorityKeyId(this.certificate.publicKey),
    ]);
    return pemOf(certificate, privateKey);
  }
}

const newKeys = () => generateKeyPairSync('ec', { namedCurve: 'P-256' });
const pemOf = (certificate: X509Certificate, key: KeyObject) => `${certificate}${key.export({ type: 'pkcs8', format: 'pem' })}`;
const publicKeyInfo = (key: KeyObject) => key.export({ type: 'spki', format: 'der' });
const keyIdOf = (key: KeyObject) => createHash('sha256').update(publicKeyInfo(key)).digest().subarray(0, 20);
const nameOf = ({ commonName }: Party) => sequence(der(0x31, sequence(oid('550403'), der(0x0c, commonName))));

/** `issuer` has a private key, and `subject` a public one. */
function signCertificate(issuer: Party, subject: Party, [fromMs, toMs]: readonly [number, number], others: readonly Buffer[]) {
  const version3 = der(0xa0, der(0x02, Buffer.of(2)));
  const serialNumber = der(0x02, Buffer.of(1), randomBytes(16));
  // Valid since yesterday, for hosts whose clock is behind.
  const validity = sequence(time(fromMs - dayMs), time(toMs));
  const body = sequence(
    version3,
    serialNumber,
    ecdsaWithSha256,
    nameOf(issuer),
    validity,
    nameOf(subject),
    publicKeyInfo(subject.key),
    der(0xa3, sequence(...others, extensions.subjectKeyId(subject.key))),
  );
  return new X509Certificate(sequence(body, ecdsaWithSha256, der(0x03, Buffer.of(0), sign('sha256', body, issuer.key))));
}

/** Whether the text is an IP address without a zone, or a host name. */
export function isCertifiableHost(host: string): boolean {
  return isIP(host) > 0 ? !host.includes('%') : isHostName(host);
}

function alternativeName(host: string): Buffer {
  const range = parseRange(host);
  return range === undefined ? der(0x82, host) : der(0x87, range.address);
}

// The certificate authority of `millrace init`. It writes X.509 certificates (RFC 5280) with ECDSA P-256 keys, which every
// Kafka client and browser accepts. Keys and signatures come from node:crypto, and the encoding from @peculiar/asn1-x509.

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
import { AsnConvert, OctetString } from '@peculiar/asn1-schema';
import * as x509 from '@peculiar/asn1-x509';
import { parseRange } from './name-constraints.js';

const dayMs = 86_400_000;
const authorityDays = 3650;
/** The longest validity that macOS and iOS accept for a server. */
const certificateDays = 825;

const commonNameType = '2.5.4.3';
const ecdsaWithSha256 = new x509.AlgorithmIdentifier({ algorithm: '1.2.840.10045.4.3.2' });
const extendedUsages = { server: x509.id_kp_serverAuth, client: x509.id_kp_clientAuth };

const extension = (extnID: string, value: object, { critical } = { critical: false }) =>
  new x509.Extension({ extnID, critical, extnValue: new OctetString(AsnConvert.serialize(value)) });
const critical = { critical: true };
const extensions = {
  /** With a path length of 0, so that no further authority can be derived from it. */
  isAuthority: extension(x509.id_ce_basicConstraints, new x509.BasicConstraints({ cA: true, pathLenConstraint: 0 }), critical),
  isNoAuthority: extension(x509.id_ce_basicConstraints, new x509.BasicConstraints(), critical),
  signsCertificates: extension(
    x509.id_ce_keyUsage,
    new x509.KeyUsage(x509.KeyUsageFlags.keyCertSign | x509.KeyUsageFlags.cRLSign),
    critical,
  ),
  signsHandshakes: extension(x509.id_ce_keyUsage, new x509.KeyUsage(x509.KeyUsageFlags.digitalSignature), critical),
  permittedNames(names: readonly string[]) {
    const subtrees = names.map((name) => new x509.GeneralSubtree({ base: generalName(name, 'range') }));
    const constraints = new x509.NameConstraints({ permittedSubtrees: new x509.GeneralSubtrees(subtrees) });
    return extension(x509.id_ce_nameConstraints, constraints, critical);
  },
  subjectKeyId: (key: KeyObject) => extension(x509.id_ce_subjectKeyIdentifier, new x509.SubjectKeyIdentifier(keyIdOf(key))),
  authorityKeyId(key: KeyObject) {
    const keyIdentifier = new x509.KeyIdentifier(keyIdOf(key));
    return extension(x509.id_ce_authorityKeyIdentifier, new x509.AuthorityKeyIdentifier({ keyIdentifier }));
  },
  hosts: (hosts: readonly string[]) =>
    extension(x509.id_ce_subjectAltName, new x509.SubjectAlternativeName(hosts.map((host) => generalName(host, 'address')))),
  usages: (usages: readonly Usage[]) =>
    extension(x509.id_ce_extKeyUsage, new x509.ExtendedKeyUsage(usages.map((usage) => extendedUsages[usage]))),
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
  /** See name-constraints.ts. */
  readonly permittedNames: readonly string[];
  readonly #issuer: Party;

  private constructor(certificate: X509Certificate, key: KeyObject, permittedNames: readonly string[]) {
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
      const certificate = new X509Certificate(pem);
      const key = createPrivateKey(pem);
      const line = pem.split('\n').find((each) => each.startsWith(permittedLabel));
      if (line === undefined || !/^CN=Millrace CA \w+$/.test(certificate.subject) || !certificate.checkPrivateKey(key))
        return failed('it is not an authority that millrace init created');
      if (Date.parse(certificate.validTo) <= nowMs) return failed(`the authority expired on ${certificate.validTo}`);
      return ok(new CertificateAuthority(certificate, key, line.slice(permittedLabel.length).trim().split(' ')));
    } catch {
      return failed('it must contain a certificate and its unencrypted key in PEM format');
    }
  }

  /** The authority's certificate and private key. */
  get privatePem(): string {
    const names = `${permittedLabel}${this.permittedNames.join(' ')}\n`;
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
const toArrayBuffer = (bytes: Uint8Array) => new Uint8Array(bytes).buffer;

function distinguishedName({ commonName }: Party): x509.Name {
  const value = new x509.AttributeValue({ utf8String: commonName });
  return new x509.Name([new x509.RelativeDistinguishedName([new x509.AttributeTypeAndValue({ type: commonNameType, value })])]);
}

/** `issuer` has a private key, and `subject` a public one. */
function signCertificate(issuer: Party, subject: Party, [fromMs, toMs]: readonly [number, number], others: x509.Extension[]) {
  const tbsCertificate = new x509.TBSCertificate({
    version: x509.Version.v3,
    // The first byte keeps the number positive.
    serialNumber: toArrayBuffer(Buffer.of(1, ...randomBytes(16))),
    signature: ecdsaWithSha256,
    issuer: distinguishedName(issuer),
    // Valid since yesterday, for hosts whose clock is behind.
    validity: new x509.Validity({ notBefore: new Date(fromMs - dayMs), notAfter: new Date(toMs) }),
    subject: distinguishedName(subject),
    subjectPublicKeyInfo: AsnConvert.parse(publicKeyInfo(subject.key), x509.SubjectPublicKeyInfo),
    extensions: new x509.Extensions([...others, extensions.subjectKeyId(subject.key)]),
  });
  const signatureValue = toArrayBuffer(sign('sha256', Buffer.from(AsnConvert.serialize(tbsCertificate)), issuer.key));
  const certificate = new x509.Certificate({ tbsCertificate, signatureAlgorithm: ecdsaWithSha256, signatureValue });
  return new X509Certificate(Buffer.from(AsnConvert.serialize(certificate)));
}

/** Whether the text is an IP address without a zone, or a host name. */
export function isCertifiableHost(host: string): boolean {
  return isIP(host) > 0 ? !host.includes('%') : isHostName(host);
}

/** A host name, or else an IP address, which a name constraint gives as a range. */
function generalName(name: string, form: 'address' | 'range'): x509.GeneralName {
  const range = parseRange(name);
  if (range === undefined) return new x509.GeneralName({ dNSName: name });
  const { address, bits } = range;
  // The library does not read every notation, so it gets the address in full.
  const text = address.length === 4 ? address.join('.') : address.toString('hex').replace(/.{4}(?!$)/g, '$&:');
  return new x509.GeneralName({ iPAddress: form === 'range' ? `${text}/${bits}` : text });
}

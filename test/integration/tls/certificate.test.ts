import { X509Certificate } from 'node:crypto';
import { expect, test } from 'vitest';
import { describeCertificate } from '../../../ts/security/client-certificate.js';
import { subjects, TestAuthority } from '../../support/certificates.js';

const authority = new TestAuthority();
const derOf = (options: Parameters<TestAuthority['issue']>[0]) => new X509Certificate(authority.issue(options).cert).raw;

test.each(subjects)('writes the subject $name as Java does', ({ name, subject }) => {
  expect(describeCertificate(derOf({ subject }))?.subject).toBe(name);
});

test.each([Date.UTC(2049, 11, 31, 23, 59, 59), Date.UTC(2050, 0, 1)])('reads the expiry %d', (expiresAtMs) => {
  expect(describeCertificate(derOf({ expiresAtMs }))?.expiresAtMs).toBe(expiresAtMs);
});

test('decodes a BMPString, which Java 17 garbles', () => {
  expect(describeCertificate(derOf({ subject: [[['CN', Uint8Array.of(0, 0xe9), 0x1e]]] }))?.subject).toBe('CN=é');
});

test('writes a value that is not valid UTF-8 in hexadecimal, so that it equals no other name', () => {
  const der = derOf({ subject: 'a?' });
  der[der.indexOf('\x0c\x02a?') + 3] = 0xff;
  expect(describeCertificate(der)?.subject).toBe('CN=#0c0261ff');
});

test('never throws for a truncated or changed certificate', () => {
  const der = derOf({});
  for (let at = 0; at < der.length; at++) {
    expect(describeCertificate(der.subarray(0, at))).toBeUndefined();
    for (const byte of [0, 0x80, 0xff]) describeCertificate(Uint8Array.from(der).fill(byte, at, at + 1));
  }
});

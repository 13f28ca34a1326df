import type { X509Certificate } from 'node:crypto';

const serverAuth = '1.3.6.1.5.5.7.3.1';
const clientAuth = '1.3.6.1.5.5.7.3.2';

/**
 * Returns why a certificate does not identify a node, or `undefined` if it does. A valid chain is not enough, because the
 * same authority may sign clients' certificates. The subject and wildcards do not count, because clients often choose those.
 */
export function nodeCertificateError(certificate: X509Certificate, name: string): string | undefined {
  if (certificate.checkHost(name, { subject: 'never', wildcards: false }) === undefined)
    return `it does not list ${name} as a subject alternative name`;
  // Despite its name, this property holds the extended key usages.
  const usages: readonly string[] = certificate.keyUsage ?? [];
  if (!usages.includes(serverAuth) || !usages.includes(clientAuth))
    return 'its extended key usages do not include both serverAuth and clientAuth';
  return undefined;
}

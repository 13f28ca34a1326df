import { createSecureContext, type SecureContextOptions } from 'node:tls';
import type { SslOptions } from '../core/connection/ssl.js';
import { invalidArgument } from '../core/errors.js';

/** Parses the certificates once, so that an unusable one fails `connect` instead of every attempt. */
export function tlsOptionsOf({ servername, ...certificates }: SslOptions): object {
  // Node ignores an authority that it cannot parse.
  if ([certificates.ca ?? []].flat().some((pem) => !Buffer.from(pem).includes('-----BEGIN')))
    throw invalidArgument('connect: ssl.ca must be the contents of a PEM file, not its path');
  try {
    return {
      ...(servername && { servername }),
      secureContext: createSecureContext(certificates as SecureContextOptions),
    };
  } catch (error) {
    throw invalidArgument(`connect: cannot use the certificates in ssl: ${(error as Error).message}`);
  }
}

/** Explains the errors that a wrong address or a missing TLS option causes. */
export function adviceFor(code: string): string {
  if (code.startsWith('HPE_')) return ' (the port does not speak plain HTTP; use wss:// if it has TLS)';
  if (/SELF_SIGNED|UNABLE_TO_(VERIFY|GET_ISSUER)/.test(code)) return " (pass the node's certificate authority as ssl: { ca })";
  return '';
}

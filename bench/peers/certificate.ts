import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import type { Peer } from './outcome.js';
import { runTool } from './tool.js';

/** The paths of two PEM files. */
export interface Identity {
  readonly certificate: string;
  readonly key: string;
}

/** Creates a self-signed certificate for 127.0.0.1. */
export function selfSigned(directory: string): Peer<Identity> {
  mkdirSync(directory, { recursive: true });
  const [certificate, key] = [join(directory, 'certificate.pem'), join(directory, 'key.pem')];
  const request =
    'req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=bench -addext subjectAltName=IP:127.0.0.1';
  const failure = runTool('openssl', [...request.split(' '), '-keyout', key, '-out', certificate], { secondsMax: 30 });
  return failure === undefined ? { value: { certificate, key } } : { unavailable: `no certificate: ${failure}` };
}

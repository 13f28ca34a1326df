import { spawn } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import { TestAuthority } from '../support/certificates.js';
import { newDirectory, removeDirectoriesAfterwards } from '../support/directory.js';
import { killAll } from '../support/node-process.mjs';
import { newNode, runToExit } from './kafka-clients.js';

// testssl.sh scans the protocols, ciphers, certificate handling and known vulnerabilities of both kinds of listener.

removeDirectoriesAfterwards();
afterAll(killAll);

const scanMsMax = 280_000;

interface Finding {
  readonly id: string;
  readonly severity: string;
  readonly finding: string;
}

/** The test's certificate names no revocation list or OCSP responder. That depends on its issuer, not on the server. */
const aboutTheIssuer = /^cert_revocation/;

test.for([
  ['Kafka', 'rsa'],
  ['https', 'ec'],
] as const)(
  'nothing of medium severity or above is found on the %s listener',
  { timeout: scanMsMax },
  async ([kind, keyType]) => {
    const [authority, directory] = [new TestAuthority(), await newDirectory()];
    const tls = authority.writeFiles(directory, authority.issue({ keyType }));
    const node = await newNode(['--kafka', 'SSL://127.0.0.1:0', '--gateway', 'https://127.0.0.1:0', ...tls]);
    const target = (kind === 'Kafka' ? node.kafka : node.gateway).replace('127.0.0.1', 'localhost');
    const report = join(directory, 'report.json');
    const checks = ['--protocols', '--standard', '--pfs', '--server-defaults', '--server-preference', '--vulnerable'];
    const options = [
      '--quiet',
      '--warnings',
      'off',
      '--nodns',
      'none',
      '--ip',
      '127.0.0.1',
      '--add-ca',
      join(directory, 'ca.pem'),
    ];
    const args = [...checks, ...(kind === 'https' ? ['--headers'] : []), ...options, '--jsonfile', report, target];
    await runToExit(spawn('testssl', args, { timeout: scanMsMax, killSignal: 'SIGKILL' }));
    const findings = JSON.parse(readFileSync(report, 'utf8')) as readonly Finding[];
    const offered = findings.filter(({ id, finding }) => /^(SSLv|TLS1)/.test(id) && finding.startsWith('offered'));
    expect(offered.map(({ id }) => id)).toEqual(['TLS1_2', 'TLS1_3']);
    expect(findings.map(({ id }) => id)).toContain('RC4');
    expect(
      findings.filter(({ id, severity }) => /MEDIUM|HIGH|CRITICAL|FATAL/.test(severity) && !aboutTheIssuer.test(id)),
    ).toEqual([]);
    expect(await node.kill('SIGTERM')).toBe(0);
  },
);

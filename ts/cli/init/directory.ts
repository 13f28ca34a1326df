// The directory that `millrace init` writes for one node.

import { existsSync, mkdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { defaultPeerName } from '../../model/peer-tls-config.js';
import { isWildcard } from '../../model/quantities.js';
import { CertificateAuthority, isCertifiableHost } from '../../security/certificate-authority.js';
import { configFile } from '../settings.js';
import { UsageError } from '../usage-error.js';

export const fileNames = {
  config: configFile,
  data: 'data',
  /** The authorities that clients and nodes trust. */
  ca: 'ca.pem',
  /** The certificate and key that clients see. */
  node: 'node.pem',
  /** The certificate and key that other nodes see. */
  peer: 'peer.pem',
  // Only the first node has the rest.
  caKey: 'ca.key',
  users: 'initial-users.json',
  java: 'admin.properties',
  kcat: 'admin.kcat.conf',
  shell: 'admin.env',
} as const;

/** File contents by name. */
export type Files = Readonly<Record<string, string>>;

const hostsMax = 100;

export function parseHosts(text: string | undefined): readonly string[] {
  const hosts = text?.split(',').map((host) => host.trim().replace(/^\[(.*)\]$/, '$1')) ?? [];
  if (hosts.length > hostsMax) throw new UsageError(`--host takes at most ${hostsMax} names`);
  return hosts;
}

export function issueNodeFiles(authority: CertificateAuthority, nodeId: number, hosts: readonly string[]): Files {
  const invalid = hosts.find((host) => !isCertifiableHost(host) || isWildcard({ host }));
  if (invalid !== undefined) throw new UsageError(`"${invalid}" is not a host name or IP address that clients can connect to`);
  const nowMs = Date.now();
  return {
    [fileNames.node]: authority.issue({ commonName: `Millrace node ${nodeId}`, hosts, usages: ['server'] }, nowMs),
    // TLS shows this certificate to any client on the peer port, so it names neither the node nor its addresses.
    [fileNames.peer]: authority.issue({ commonName: 'peer', hosts: [defaultPeerName], usages: ['server', 'client'] }, nowMs),
  };
}

export function readFileIn(directory: string, name: string): string {
  try {
    return readFileSync(join(directory, name), 'utf8');
  } catch (error) {
    throw new UsageError(`cannot read ${join(directory, name)} (${(error as NodeJS.ErrnoException).code})`);
  }
}

export function readAuthority(directory: string): CertificateAuthority {
  if (!existsSync(join(directory, fileNames.caKey)))
    throw new UsageError(`${directory} has no ${fileNames.caKey}: pass --from with the directory of the cluster's first node`);
  const authority = CertificateAuthority.parse(readFileIn(directory, fileNames.caKey), Date.now());
  if (!authority.ok) throw new UsageError(`cannot use ${join(directory, fileNames.caKey)}: ${authority.error}`);
  return authority.value;
}

/** Creates the directory, its empty data directory and the files. It never overwrites, and leaves no file after an error. */
export function createDirectory(directory: string, files: Files): void {
  const existing = [...Object.keys(files), fileNames.data].find((name) => existsSync(join(directory, name)));
  if (existing !== undefined)
    throw new UsageError(
      `${join(directory, existing)} already exists, and millrace init overwrites nothing: choose another --dir`,
    );
  const created: string[] = [];
  try {
    mkdirSync(directory, { recursive: true, mode: 0o700 });
    for (const [name, text] of Object.entries(files)) {
      createFile(join(directory, name), text, name === fileNames.ca ? 0o644 : 0o600);
      created.push(name);
    }
    // The metadata log holds the key that signs tokens.
    mkdirSync(join(directory, fileNames.data), { mode: 0o700 });
  } catch (error) {
    for (const name of created) rmSync(join(directory, name));
    throw new UsageError(`cannot write to ${directory}: ${(error as Error).message}`);
  }
}

/** Replaces each file in one step, so that a running node never reads half of one. */
export function replaceFiles(directory: string, files: Files): void {
  try {
    for (const [name, text] of Object.entries(files)) {
      const temporary = join(directory, `${name}.new`);
      rmSync(temporary, { force: true });
      createFile(temporary, text, 0o600);
      renameSync(temporary, join(directory, name));
    }
  } catch (error) {
    throw new UsageError(`cannot write to ${directory}: ${(error as Error).message}`);
  }
}

function createFile(path: string, text: string, mode: number): void {
  writeFileSync(path, text, { mode, flag: 'wx', flush: true });
}

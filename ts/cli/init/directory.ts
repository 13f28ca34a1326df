// The directories that `millrace init` writes. A node's directory holds only what its server needs. The first run writes the
// operator's directory: the authority's key, the admin's password, and the first node's files so that it can run in place. A copy
// of those files, for a server, is in a subdirectory.

import { X509Certificate } from 'node:crypto';
import { existsSync, mkdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { isWildcard } from '@millrace/common/quantities';
import { defaultPeerName } from '../../model/config/tls-config.js';
import { CertificateAuthority, isCertifiableHost } from '../../security/certificate-authority.js';
import { isPermitted } from '../../security/name-constraints.js';
import { configFile, settingsInFile } from '../settings.js';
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
  /** Only the first node has this. */
  users: 'initial-users.json',
  // The remaining files exist only in the operator's directory.
  caKey: 'ca.key',
  java: 'admin.properties',
  kcat: 'admin.kcat.conf',
  shell: 'admin.env',
} as const;

/** The subdirectory of the operator's directory that goes to the first node's server. */
export const serverDirectoryName = (nodeId: number) => `node-${nodeId}`;

/** File contents by name. */
export type Files = Readonly<Record<string, string>>;

const hostsMax = 100;

export function parseHosts(text: string | undefined): readonly string[] {
  const hosts = text?.split(',').map((host) => host.trim().replace(/^\[(.*)\]$/, '$1')) ?? [];
  if (hosts.length > hostsMax) throw new UsageError(`--host takes at most ${hostsMax} names`);
  return hosts;
}

export function checkHosts(hosts: readonly string[]): void {
  const invalid = hosts.find((host) => !isCertifiableHost(host) || isWildcard({ host }));
  if (invalid !== undefined) throw new UsageError(`"${invalid}" is not a host name or IP address that clients can connect to`);
}

/** `from` is the directory of the authority. */
export function issueNodeFiles(authority: CertificateAuthority, from: string, nodeId: number, hosts: readonly string[]): Files {
  checkHosts(hosts);
  const outside = hosts.filter((host) => !isPermitted(authority.permittedNames, host)).join(',');
  if (outside !== '')
    throw new UsageError(
      `the authority's name constraints do not cover ${outside}, so clients would reject the certificate. First run "millrace certificate allow --dir ${from} --host ${outside}", and give the new ${fileNames.ca} to every client`,
    );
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
    throw new UsageError(`${directory} has no ${fileNames.caKey}: use the directory that the first millrace init created`);
  const authority = CertificateAuthority.parse(readFileIn(directory, fileNames.caKey), Date.now());
  if (!authority.ok) throw new UsageError(`cannot use ${join(directory, fileNames.caKey)}: ${authority.error}`);
  return authority.value;
}

/**
 * Creates the directory, its empty data directory, the files, and subdirectories of the same kind. It never overwrites, and
 * leaves no file after an error.
 */
export function createDirectory(directory: string, files: Files, subdirectories: Readonly<Record<string, Files>> = {}): void {
  const existing = [...Object.keys({ ...files, ...subdirectories }), fileNames.data].find((name) =>
    existsSync(join(directory, name)),
  );
  if (existing !== undefined)
    throw new UsageError(
      `${join(directory, existing)} already exists, and millrace init overwrites nothing: choose another --dir`,
    );
  const created: string[] = [];
  try {
    mkdirSync(directory, { recursive: true, mode: 0o700 });
    for (const [name, text] of Object.entries(files)) {
      createFile(join(directory, name), text, modeOf(name));
      created.push(name);
    }
    for (const [name, inner] of Object.entries(subdirectories)) {
      created.push(name);
      createDirectory(join(directory, name), inner);
    }
    // The metadata log holds the key that signs tokens.
    mkdirSync(join(directory, fileNames.data), { mode: 0o700 });
  } catch (error) {
    for (const name of created) rmSync(join(directory, name), { recursive: true, force: true });
    throw new UsageError(`cannot write to ${directory}: ${(error as Error).message}`);
  }
}

/**
 * Returns the PEM certificates in the directory's ca.pem that have this authority's public key. Their name constraints may
 * differ.
 */
export function trustedVersions(directory: string, { certificate }: CertificateAuthority): readonly string[] {
  const blocks = readFileIn(directory, fileNames.ca).match(/-----BEGIN CERTIFICATE-----[^-]*-----END CERTIFICATE-----/g) ?? [];
  try {
    return blocks.filter((block) => new X509Certificate(block).publicKey.equals(certificate.publicKey));
  } catch {
    throw new UsageError(`${join(directory, fileNames.ca)} has a damaged certificate`);
  }
}

/** Returns the directory and, if it still exists, the subdirectory with the copy for the first node's server. */
export function withServerCopy(directory: string): readonly string[] {
  const config = join(directory, fileNames.config);
  const copy = existsSync(config) ? join(directory, serverDirectoryName(settingsInFile(config)['node-id'])) : undefined;
  return copy !== undefined && existsSync(join(copy, fileNames.node)) ? [directory, copy] : [directory];
}

/** Replaces each file in one step, so that a running node never reads half of one. */
export function replaceFiles(directory: string, files: Files): void {
  try {
    for (const [name, text] of Object.entries(files)) {
      const temporary = join(directory, `${name}.new`);
      rmSync(temporary, { force: true });
      createFile(temporary, text, modeOf(name));
      renameSync(temporary, join(directory, name));
    }
  } catch (error) {
    throw new UsageError(`cannot write to ${directory}: ${(error as Error).message}`);
  }
}

const modeOf = (name: string) => (name === fileNames.ca ? 0o644 : 0o600);

function createFile(path: string, text: string, mode: number): void {
  writeFileSync(path, text, { mode, flag: 'wx', flush: true });
}

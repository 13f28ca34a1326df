// The commands that start with `millrace certificate`.

import { X509Certificate } from 'node:crypto';
import { join } from 'node:path';
import { parseRange, withNames } from '../../security/name-constraints.js';
import { defineCommand } from '../command.js';
import {
  checkHosts,
  fileNames,
  issueNodeFiles,
  parseHosts,
  readAuthority,
  readFileIn,
  replaceFiles,
  trustedVersions,
  withServerCopy,
} from '../init/directory.js';
import { settingsInFile } from '../settings.js';
import { UsageError } from '../usage-error.js';

export const certificateAllow = defineCommand({
  summary: 'Let the authority of millrace init certify further hosts; clients then need the new ca.pem',
  example: 'millrace certificate allow --dir ./secure --host dc2.example,203.0.113.0/24',
  options: {
    dir: { kind: 'text', value: 'DIR', help: `the directory with the authority's ${fileNames.caKey} (required)` },
    host: { kind: 'text', value: 'HOST,…', help: 'domains, which include their subdomains, IP addresses and ranges (required)' },
  },
  run({ options: { dir, host } }, terminal) {
    if (!dir || !host) throw new UsageError('certificate allow requires --dir DIR and --host HOST');
    const hosts = parseHosts(host);
    checkHosts(hosts.filter((each) => parseRange(each) === undefined));
    const before = readAuthority(dir);
    const names = withNames(before.permittedNames, hosts);
    if (names.length === before.permittedNames.length) {
      terminal.out(`The authority already covers ${host}.\n`);
      return 'done';
    }
    const authority = before.permitting(names, Date.now());
    const pem = authority.certificate.toString().trim();
    for (const directory of withServerCopy(dir)) {
      const trusted = readFileIn(directory, fileNames.ca);
      replaceFiles(directory, {
        [fileNames.ca]: trustedVersions(directory, before).reduce((text, old) => text.replace(old, pem), trusted),
      });
    }
    // The authority's own file is replaced last, so that an interrupted run can be repeated.
    replaceFiles(dir, { [fileNames.caKey]: authority.privatePem });
    terminal.out(
      `The authority now covers ${names.join(', ')}.\nReplace every client's copy of ${join(dir, fileNames.ca)} before a node uses a new name. Nodes can keep theirs.\n`,
    );
    return 'done';
  },
});

export const certificateRenew = defineCommand({
  summary: 'Replace the certificates and keys that millrace init created; a running node reloads them',
  example: 'millrace certificate renew --dir ./secure',
  options: {
    dir: { kind: 'text', value: 'DIR', help: "the node's directory (required)" },
    from: { kind: 'text', value: 'DIR', help: `the directory with the authority's ${fileNames.caKey} (default: --dir)` },
    host: { kind: 'text', value: 'HOST,…', help: 'names and IP addresses to add to the certificate' },
  },
  run({ options: { dir, from, host } }, terminal) {
    if (!dir) throw new UsageError('certificate renew requires --dir DIR');
    const authority = readAuthority(from ?? dir);
    if (trustedVersions(dir, authority).length === 0)
      throw new UsageError(
        `${join(dir, fileNames.ca)} lacks this authority: first add it there, on every node and for every client`,
      );
    const nodeId = settingsInFile(join(dir, fileNames.config))['node-id'];
    const directories = withServerCopy(dir);
    const files = issueNodeFiles(authority, from ?? dir, nodeId, [
      ...new Set([...directories.flatMap(certifiedHosts), ...parseHosts(host)]),
    ]);
    for (const directory of directories) replaceFiles(directory, files);
    const { validTo } = new X509Certificate(files[fileNames.node] ?? '');
    terminal.out(
      `Renewed ${Object.keys(files).join(' and ')} in ${directories.join(' and ')}. They are valid until ${validTo}.\n`,
    );
    return 'done';
  },
});

function certifiedHosts(directory: string): readonly string[] {
  const pem = readFileIn(directory, fileNames.node);
  try {
    return (new X509Certificate(pem).subjectAltName ?? '').split(', ').map((name) => name.replace(/^(DNS|IP Address):/, ''));
  } catch {
    throw new UsageError(`${join(directory, fileNames.node)} has no certificate in PEM format`);
  }
}

import { X509Certificate } from 'node:crypto';
import { join } from 'node:path';
import { defineCommand } from '../command.js';
import {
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

export const command = defineCommand({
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

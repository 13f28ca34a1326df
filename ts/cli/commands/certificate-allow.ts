import { join } from 'node:path';
import { parseRange, withNames } from '../../security/name-constraints.js';
import { defineCommand } from '../command.js';
import {
  checkHosts,
  fileNames,
  parseHosts,
  readAuthority,
  readFileIn,
  replaceFiles,
  trustedVersions,
  withServerCopy,
} from '../init/directory.js';
import { UsageError } from '../usage-error.js';

export const command = defineCommand({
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
    const names = before.permittedNames && withNames(before.permittedNames, hosts);
    if (names === undefined || names.length === before.permittedNames?.length) {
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

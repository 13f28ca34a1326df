import { randomBytes } from 'node:crypto';
import { join } from 'node:path';
import { assert } from '../../model/assert.js';
import { nodeIdMax } from '../../model/broker-config.js';
import { settingsConflict } from '../../model/broker-config-conflicts.js';
import { CertificateAuthority } from '../../security/certificate-authority.js';
import { formatInitialUsers } from '../../security/initial-users.js';
import { defineCommand } from '../command.js';
import { adminFiles, firstNodeInstructions, furtherNodeInstructions } from '../init/clients.js';
import {
  createDirectory,
  type Files,
  fileNames,
  issueNodeFiles,
  parseHosts,
  readAuthority,
  readFileIn,
} from '../init/directory.js';
import { adminName, defaultPeerPort, type NodePlan, planNode } from '../init/node-plan.js';
import { readSettings, settingsInFile } from '../settings.js';
import { UsageError } from '../usage-error.js';

const port = { kind: 'count', value: 'PORT', min: 1, max: 65_535 } as const;

export const command = defineCommand({
  summary: 'Create the certificates, admin user and config file of a secured node',
  example: 'millrace init --secure --dir ./node-1',
  options: {
    secure: { kind: 'flag', help: 'use TLS, logins and ACLs (required)' },
    dir: { kind: 'text', value: 'DIR', help: 'directory for the files and the data (required)' },
    host: {
      kind: 'text',
      value: 'HOST,…',
      help: 'names and IP addresses that clients use for this node; the first is advertised (default: its host in the quorum, or 127.0.0.1)',
    },
    'node-id': { kind: 'count', value: 'N', default: 1, min: 1, max: nodeIdMax, help: 'ID of the node' },
    'kafka-port': { ...port, default: 9092, help: 'port for Kafka clients' },
    'gateway-port': { ...port, default: 9080, help: 'port for WebSocket and HTTP' },
    'peer-port': {
      ...port,
      help: `port for other nodes (default: its port in the quorum, ${defaultPeerPort} if it joins, and otherwise none)`,
    },
    quorum: { kind: 'text', value: 'N@HOST:PORT,…', help: 'the voters of a new cluster, as for millrace start' },
    from: {
      kind: 'text',
      value: 'DIR',
      help: "create a further node with the authority in the first node's directory; it votes if that node's quorum lists it, and otherwise joins",
    },
    join: { kind: 'text', value: 'HOST:PORT', help: 'with --from: the peer address to join through (default: the first node)' },
  },
  async run({ options }, terminal): Promise<'done'> {
    const { dir, from, 'node-id': nodeId } = options;
    if (!options.secure) throw new UsageError('init requires --secure; a node without security needs only millrace start');
    if (!dir) throw new UsageError('init requires --dir DIR');
    const authority = from === undefined ? CertificateAuthority.create(Date.now()) : readAuthority(from);
    const membership = readSettings({
      options: { ...(options.quorum && { quorum: options.quorum }), ...(options.join && { join: options.join }) },
    });
    const plan = planNode({
      nodeId,
      hosts: parseHosts(options.host),
      kafkaPort: options['kafka-port'],
      gatewayPort: options['gateway-port'],
      peerPort: options['peer-port'],
      quorum: membership.quorum,
      join: membership.join,
      first: from === undefined ? undefined : settingsInFile(join(from, fileNames.config)),
    });
    const certificates = issueNodeFiles(authority, nodeId, plan.hosts);
    const conflict = settingsConflict(readSettings({ file: { name: fileNames.config, content: plan.settings } }));
    if (conflict !== undefined) throw new UsageError(conflict);
    createDirectory(dir, {
      ...(from === undefined ? await firstNodeFiles(dir, plan, authority) : { [fileNames.ca]: readFileIn(from, fileNames.ca) }),
      ...certificates,
      [fileNames.config]: `${JSON.stringify(plan.settings, undefined, 2)}\n`,
    });
    terminal.out(from === undefined ? firstNodeInstructions(dir, plan) : furtherNodeInstructions(dir, nodeId, plan));
    return 'done';
  },
});

async function firstNodeFiles(directory: string, plan: NodePlan, authority: CertificateAuthority): Promise<Files> {
  const password = randomBytes(16).toString('hex');
  const users = await formatInitialUsers({ [adminName]: password });
  assert(users.ok, 'a generated password must be valid');
  return {
    [fileNames.ca]: authority.certificate.toString(),
    [fileNames.caKey]: authority.privatePem,
    [fileNames.users]: users.value,
    ...adminFiles(directory, plan, password),
  };
}

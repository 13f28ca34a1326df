// The admin's settings for each kind of client, and the instructions that `millrace init` prints. Only the files hold the
// password, because terminals and CI logs keep what is printed.

import { join, resolve } from 'node:path';
import { type Address, formatAddress } from '@millrace/common/quantities';
import type { CertificateAuthority } from '../../security/certificate-authority.js';
import { type Files, fileNames, serverDirectoryName } from './directory.js';
import { adminName, defaultPeerPort, type NodePlan, secureLimits } from './node-plan.js';

const lines = (...texts: readonly string[]) => `${texts.join('\n')}\n`;
const shellWord = (text: string) => (/^[\w@%+=:,./-]+$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`);
/** Java reads a properties file as Latin-1, and a backslash as an escape. */
const javaValue = (text: string) =>
  text.replace(/[^ -[\]-~]/g, (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`);

/** `password` consists of letters and digits. */
export function adminFiles(directory: string, { kafka, admin, otherHosts }: NodePlan, password: string): Files {
  const ca = resolve(directory, fileNames.ca);
  const onEveryHost = (prefix: string, { host, port }: Address) =>
    [host, ...otherHosts].map((each) => `${prefix}${formatAddress({ host: each, port })}`).join(',');
  const common = [`bootstrap.servers=${onEveryHost('', kafka)}`, 'security.protocol=SASL_SSL', 'sasl.mechanism=SCRAM-SHA-256'];
  const variables = { BOOTSTRAP: onEveryHost('https://', admin), SSL_CA: ca, USER: adminName, PASSWORD: password };
  return {
    [fileNames.java]: lines(
      ...common,
      `sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username="${adminName}" password="${password}";`,
      'ssl.truststore.type=PEM',
      `ssl.truststore.location=${javaValue(ca)}`,
    ),
    [fileNames.kcat]: lines(...common, `sasl.username=${adminName}`, `sasl.password=${password}`, `ssl.ca.location=${ca}`),
    [fileNames.shell]: lines(...Object.entries(variables).map(([name, value]) => `export MILLRACE_${name}=${shellWord(value)}`)),
  };
}

export function firstNodeInstructions(
  directory: string,
  nodeId: number,
  { kafka, gateway, admin, settings }: NodePlan,
  { permittedNames }: CertificateAuthority,
): string {
  const path = (name: string) => shellWord(join(directory, name));
  return lines(
    `Created a certificate authority, a node and the super user ${adminName} in ${directory}.`,
    '',
    'Start the node on this machine:',
    `  millrace start --config ${path(fileNames.config)}`,
    `Or copy ${path(serverDirectoryName(nodeId))} to its server, and start it there with the ${fileNames.config} in that directory.`,
    `Copy nothing else to a server: ${fileNames.caKey} and the admin.* files stay with you.`,
    '',
    `Connect as ${adminName}. The password is in each of the admin.* files.`,
    `  CLI      . ${shellWord(resolve(directory, fileNames.shell))} && millrace topic list`,
    `  kcat     kcat -F ${path(fileNames.kcat)} -L`,
    `  Java     kafka-topics.sh --bootstrap-server ${shellWord(formatAddress(kafka))} --command-config ${path(fileNames.java)} --list`,
    `  SDK      await connect('${formatAddress(gateway)}', {`,
    `             ssl: { ca: readFileSync(${JSON.stringify(join(directory, fileNames.ca))}) },`,
    `             auth: { username: '${adminName}', password: process.env.MILLRACE_PASSWORD },`,
    '           })',
    `  Console  https://${formatAddress(admin)}, in a browser that trusts ${path(fileNames.ca)}`,
    '',
    `Limits on clients, which you can change in ${fileNames.config}. The quotas do not apply to ${adminName}.`,
    ...Object.entries(secureLimits).map(([name, value]) => `  ${name} = ${value}`),
    'Behind a load balancer, also set trusted-proxies, or all its clients count as one address.',
    '',
    `Give ${fileNames.ca} to clients, and keep every other file secret. The authority may certify only ${permittedNames.join(', ')}.`,
    'peer' in settings
      ? `For a further node: millrace init --secure --dir DIR --from ${shellWord(directory)} --node-id N --host HOST`
      : `No node can join this one, because it has no peer port. For a cluster, run init with --quorum, or with --peer-port ${defaultPeerPort}.`,
  );
}

export function furtherNodeInstructions(directory: string, nodeId: number, { kafka, admin }: NodePlan): string {
  return lines(
    `Created node ${nodeId} in ${directory}. Its keys give full access to the cluster, so keep them secret.`,
    '',
    `Move the directory to ${kafka.host}, and start the node there:`,
    `  millrace start --config ${shellWord(join(directory, fileNames.config))}`,
    '',
    `So that the CLI can use this node while others are down, MILLRACE_BOOTSTRAP in ${fileNames.shell} must list https://${formatAddress(admin)}.`,
  );
}

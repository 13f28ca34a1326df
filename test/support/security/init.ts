import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { connect } from '@millrace/client';
import { schemaRegistry } from '@millrace/client/registry';
import { runCommandLine } from '../../../ts/cli/run.js';
import { reserveHost } from '../cluster-process.mjs';
import { newDirectory } from '../directory.js';
import { authenticate } from '../kafka/sasl.js';
import { KafkaSocket } from '../kafka/socket.js';
import { type RunningNode, startNode } from '../node-process.mjs';
import { connectWithTls } from '../tls-clients.js';

/** Runs a command in this process. Resolves with its output, or rejects with its error message. */
export async function millrace(...args: readonly string[]): Promise<string> {
  let output = '';
  const write = (text: string) => {
    output += text;
  };
  const ignore = () => undefined;
  const terminal = { out: write, error: write, bytes: ignore, onInterrupt: ignore, onOutputLost: ignore };
  if ((await runCommandLine(args, { ...terminal, isStderrTty: false, isStdoutTty: false })) !== 'done') throw new Error(output);
  return output;
}

export const initSecure = (directory: string, ...options: readonly string[]) =>
  millrace('init', '--secure', '--dir', directory, ...options);

export const startInitialized = (directory: string, ...options: readonly string[]) =>
  startNode(join(directory, 'data'), ['--config', join(directory, 'millrace.config.json'), ...options]);

/** What a client needs from the first node's directory. */
export function adminOf(directory: string) {
  const read = (name: string) => readFileSync(join(directory, name), 'utf8');
  return { ca: read('ca.pem'), name: 'admin', secret: /password="(\w+)"/.exec(read('admin.properties'))?.[1] ?? '' };
}

/** A Kafka connection that has logged in as the admin of the first node's directory. */
export async function connectAsAdmin(node: RunningNode, directory: string): Promise<KafkaSocket> {
  const { ca, ...login } = adminOf(directory);
  const client = new KafkaSocket(await connectWithTls(node.kafka.replace(/^\w+:\/\//, ''), { ca }));
  const { errorCode, errorMessage } = await authenticate(client, { mechanism: 'SCRAM-SHA-256', ...login });
  if (errorCode !== 0) throw new Error(errorMessage ?? `error ${errorCode}`);
  return client;
}

/** Prepares nodes with `millrace init --secure`, of which the first three vote. Clients log in as the admin. */
export async function initSecureCluster(nodeIds = [1, 2, 3, 4], aliases: readonly string[] = []) {
  const [root, host] = await Promise.all([newDirectory(), reserveHost()]);
  const directoryOf = (nodeId: number) => join(root, `node-${nodeId}`);
  const peerOf = (nodeId: number) => `${host}:${19300 + nodeId}`;
  for (const nodeId of nodeIds) {
    const ports = Object.entries({ kafka: 19100, gateway: 19200, peer: 19300 }).map(
      ([name, base]) => `--${name}-port=${base + nodeId}`,
    );
    const quorum = [1, 2, 3].map((voter) => `${voter}@${peerOf(voter)}`).join();
    const membership = nodeId === 1 ? ['--quorum', quorum] : ['--from', directoryOf(1), '--node-id', String(nodeId)];
    await initSecure(directoryOf(nodeId), '--host', [host, ...aliases].join(), ...ports, ...membership);
  }
  const { ca, name: username, secret: password } = adminOf(directoryOf(1));
  const login = { ssl: { ca }, auth: { username, password } };
  const gatewayOf = (nodeId: number) => `${host}:${19200 + nodeId}`;
  return {
    nodeIds,
    host,
    ca,
    login,
    gatewayOf,
    peerOf,
    kafkaOf: (nodeId: number) => `${host}:${19100 + nodeId}`,
    directoryOf,
    dataOf: (nodeId: number) => join(directoryOf(nodeId), 'data'),
    start: (nodeId: number, ...options: readonly string[]) => startInitialized(directoryOf(nodeId), '--shards', '2', ...options),
    connect: (nodes: readonly number[]) => connect(nodes.map(gatewayOf), login),
    registry: (nodes: readonly number[]) =>
      schemaRegistry(
        nodes.map((nodeId) => `https://${gatewayOf(nodeId)}`),
        login,
      ),
  };
}

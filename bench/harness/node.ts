import { join } from 'node:path';
import * as sdk from '@millrace/client';
import { root } from '#paths';
import { type Server, startServer } from './child-server.js';
import { Cluster, planNodes } from './cluster.js';

export interface MillraceNode extends Server {
  readonly port: number;
  readonly address: string;
  /** Address of the Kafka listener. */
  readonly kafka: string;
}

/** Starts the installed `millrace` command in a separate process. */
export function startMillrace(data: string, ...options: string[]): Promise<MillraceNode> {
  return startBuild(root, data, ...options);
}

export const commandIn = (checkout: string) => join(checkout, 'dist/cli/main.js');

/** Like `startMillrace`, with the build of any checkout. */
export async function startBuild(checkout: string, data: string, ...options: string[]): Promise<MillraceNode> {
  const ports = ['--gateway', '--kafka'].flatMap((name) => (options.includes(name) ? [] : [name, '127.0.0.1:0']));
  const server = await startServer({
    file: process.execPath,
    args: [commandIn(checkout), 'start', '--data', data, ...ports, '--log-level', 'warn', ...options],
    isReady: (line) => line.startsWith('{"ready":true'),
    // A node of a cluster is ready only once it has copied what it lacks.
    readySecondsMax: 300,
  });
  const { gateway, kafka } = JSON.parse(server.ready) as { gateway: string; kafka: readonly string[] };
  const address = gateway.replace('http://', '');
  return { ...server, address, port: Number(address.split(':')[1]), kafka: kafka[0] ?? '' };
}

/** Starts three nodes with default settings, apart from `options`. */
export function startMillraceCluster(directory: string, ...options: string[]): Promise<Cluster> {
  return startBuildCluster(root, directory, ...options);
}

export async function startBuildCluster(checkout: string, directory: string, ...options: string[]): Promise<Cluster> {
  const nodes = await planNodes();
  const quorum = nodes.map(({ nodeId, peerPort }) => `${nodeId}@127.0.0.1:${peerPort}`).join(',');
  const launchers = nodes.map(({ nodeId, kafkaPort, gatewayPort, peerPort }) => {
    const ports = Object.entries({ kafka: kafkaPort, gateway: gatewayPort, peer: peerPort });
    const addresses = ports.flatMap(([name, port]) => [`--${name}`, `127.0.0.1:${port}`]);
    const membership = ['--node-id', String(nodeId), '--quorum', quorum];
    return () => startBuild(checkout, join(directory, `node-${nodeId}`), ...membership, ...addresses, ...options);
  });
  return Cluster.start(nodes, launchers);
}

export type Durability = 'fsync' | 'buffered';

/** What an acknowledgement guarantees at each durability, as shown in the report. */
export const guarantees: Readonly<Record<Durability, string>> = {
  fsync: 'stable media, 1 of 1 replicas',
  buffered: 'page cache, 1 of 1 replicas',
};

/** How a node started here syncs data before it sends a durable acknowledgement. */
export const syncMethod = 'write, then fdatasync';

export async function createTopic({ address }: MillraceNode, name: string, durability: Durability): Promise<void> {
  const client = await sdk.connect(address);
  await client.admin.createTopic(name, { partitions: 1, configs: { durability } });
  await client.close();
}

/** Reads a metric from the node's `/metrics` page, summed over all series that contain `label` (by default all series). */
export async function metricOf({ address }: MillraceNode, name: string, label = ''): Promise<number> {
  return metricIn(await (await fetch(`http://${address}/metrics`)).text(), name, label);
}

/** Like `metricOf`, for a page that has been fetched. */
export function metricIn(text: string, name: string, label = ''): number {
  const named = text.split('\n').filter((line) => line.startsWith(`${name} `) || line.startsWith(`${name}{`));
  const lines = named.filter((line) => line.includes(label));
  return lines.reduce((sum, line) => sum + Number(line.slice(line.lastIndexOf(' ') + 1)), 0);
}

export type CopySite = 'kafka-receive' | 'waiting' | 'shard' | 'frame' | 'library' | 'kafka-send';

/** Bytes that the gateway has copied at one point of the data path, from `millrace_gateway_copied_bytes_total`. */
export function copiedAt(node: MillraceNode, site: CopySite): Promise<number> {
  return metricOf(node, 'millrace_gateway_copied_bytes_total', `where="${site}"`);
}

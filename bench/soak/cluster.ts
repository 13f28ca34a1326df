import { execFile } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { appendFileSync, readFileSync } from 'node:fs';
import { get } from 'node:https';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { promisify } from 'node:util';
import type { Client } from '@millrace/client';
import * as sdk from '@millrace/client';
import { root } from '#paths';
import type { GatewayTarget } from '#ts/load/driver';
import { startServer } from '../harness/child-server.js';
import { Cluster, type PlannedNode, planNodes } from '../harness/cluster.js';
import { commandIn } from '../harness/node.js';
import { patienceMs } from './plan.js';

/** Only `admin` is a super user. It sets the cluster up and reads metrics. */
export type User = 'admin' | 'writer' | 'reader';

const scrapeMsMax = 10_000;

/** Buffers, journals and internal segments are small, so that they are all reused many times in a run. */
const nodeOptions = [
  ...['--shards=2', '--memory=256MiB', '--journal=64MiB', '--log-cleaner-backoff-ms=5000', '--log-segment-delete-delay-ms=5000'],
  ...['--offsets-topic-segment-bytes=1MiB', '--transaction-state-log-segment-bytes=1MiB'],
  '--leader-imbalance-check-interval-seconds=30',
];

/**
 * By default V8 lets a heap grow to several times its live size between full collections. At this load that takes many minutes,
 * so the trend of resident memory would show garbage instead of leaks.
 */
const heapFlag = '--heap-growing-percent=20';

const soakFlags = { v8: [heapFlag], broker: nodeOptions };

/** Three nodes from `millrace init --secure`: TLS on every port, SCRAM logins and ACLs. */
export class SecuredCluster {
  readonly processes: Cluster;
  readonly caFile: string;
  /** The password of `writer` and `reader`. */
  readonly password = randomBytes(16).toString('hex');
  readonly ca: string;
  readonly #adminPassword: string;

  private constructor(processes: Cluster, firstHome: string) {
    this.processes = processes;
    this.caFile = join(firstHome, 'ca.pem');
    this.ca = readFileSync(this.caFile, 'utf8');
    this.#adminPassword = /password="(\w+)"/.exec(readFileSync(join(firstHome, 'admin.properties'), 'utf8'))?.[1] ?? '';
  }

  static async start(directory: string, flags = soakFlags, checkout = root): Promise<SecuredCluster> {
    const program = commandIn(checkout);
    const nodes = await planNodes();
    const homeOf = (nodeId: number) => join(directory, `node-${nodeId}`);
    const quorum = nodes.map(({ nodeId, peerPort }) => `${nodeId}@127.0.0.1:${peerPort}`).join(',');
    for (const { nodeId, kafkaPort, gatewayPort } of nodes) {
      const identity = [`--node-id=${nodeId}`, `--kafka-port=${kafkaPort}`, `--gateway-port=${gatewayPort}`];
      const membership = nodeId === 1 ? `--quorum=${quorum}` : `--from=${homeOf(1)}`;
      await promisify(execFile)(process.execPath, [
        program,
        'init',
        '--secure',
        `--dir=${homeOf(nodeId)}`,
        membership,
        ...identity,
      ]);
    }
    const origins = nodes.map(originOf).join(',');
    const launchers = nodes.map((node) => () => startNode(program, homeOf(node.nodeId), origins, flags));
    return new SecuredCluster(await Cluster.start(nodes, launchers), homeOf(1));
  }

  /** All gateway addresses. Successive values of `rotation` put each of them first in turn. */
  gateways(rotation: number): string[] {
    const all = this.processes.nodes.map(({ gatewayPort }) => `wss://127.0.0.1:${gatewayPort}`);
    return [...all.splice(rotation % all.length), ...all];
  }

  /** The cluster as `millrace load` reaches it. */
  get adminTarget(): GatewayTarget {
    return {
      protocol: 'websocket',
      bootstrap: this.gateways(0),
      ssl: { ca: this.ca },
      auth: { username: 'admin', password: this.#adminPassword },
    };
  }

  connect(username: User, rotation = 0, directConnections = true): Promise<Client> {
    const auth = { username, password: username === 'admin' ? this.#adminPassword : this.password };
    return sdk.connect(this.gateways(rotation), { ssl: { ca: this.ca }, auth, connectTimeoutMs: patienceMs, directConnections });
  }

  async metricsPage(node: PlannedNode): Promise<string> {
    const options = { ca: this.ca, auth: `admin:${this.#adminPassword}`, signal: AbortSignal.timeout(scrapeMsMax) };
    // An error after the response has begun also fails the response.
    const request = get(`${originOf(node)}/metrics`, options).on('error', () => undefined);
    const [response] = await once(request, 'response');
    const page = await text(response);
    if (response.statusCode !== 200) throw new Error(`/metrics returned ${response.statusCode}: ${page}`);
    return page;
  }
}

export const originOf = ({ gatewayPort }: PlannedNode) => `https://127.0.0.1:${gatewayPort}`;

function startNode(program: string, home: string, origins: string, { v8, broker }: typeof soakFlags) {
  return startServer({
    file: process.execPath,
    args: [...v8, program, 'start', `--config=${join(home, 'millrace.config.json')}`, `--origins=${origins}`, ...broker],
    readySecondsMax: patienceMs / 1000,
    isReady: (line) => {
      appendFileSync(`${home}.log`, `${line}\n`);
      return line.startsWith('{"ready":true');
    },
  });
}

// A secured cluster of up to 100 small nodes in three racks, which is operated with the command line.

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { ConnectionSettings } from '../../ts/kafka-client/connection.js';
import { type RunningNode, startNode } from './node-process.mjs';
import { initSecureCluster, millrace } from './security/init.js';

export const rackOf = (nodeId: number) => `rack-${nodeId % 3}`;

/** Beyond this size, any burst of work on two cores leaves some nodes without CPU for longer than the default timeouts. */
const defaultTimeoutsSizeMax = 24;
const longTimeouts = Object.entries({
  'broker-session-timeout-ms': 12_000,
  'controller-quorum-election-timeout-ms': 4000,
  'replica-lag-time-max-ms': 15_000,
  'disk-stall-timeout-ms': 15_000,
}).map(([name, ms]) => `--${name}=${ms}`);

export async function planLargeCluster(size: number) {
  const files = await initSecureCluster(Array.from({ length: size }, (_, index) => index + 1));
  const founders = [1, 2, 3];
  const passwordFile = join(files.directoryOf(1), 'password');
  writeFileSync(passwordFile, files.login.auth.password);
  const login = ['--user', 'admin', '--password-file', passwordFile, '--ssl-ca', join(files.directoryOf(1), 'ca.pem')];
  const running = new Map<number, RunningNode>();
  const kafka: ConnectionSettings = {
    bootstrap: founders.map(files.kafkaOf),
    ssl: { ca: files.ca },
    sasl: { mechanism: 'SCRAM-SHA-256', ...files.login.auth },
  };
  const startOne = async (nodeId: number) => {
    const options = [
      '--shards',
      '1',
      '--memory',
      '128MiB',
      '--rack',
      rackOf(nodeId),
      ...(size > defaultTimeoutsSizeMax ? longTimeouts : []),
    ];
    // The controller's work grows with the cluster. With an equal share of one machine's cores, it would have a fiftieth of one.
    const launcher = founders.includes(nodeId) ? [] : ['nice', '-n', '5'];
    const config = ['--config', join(files.directoryOf(nodeId), 'millrace.config.json')];
    running.set(nodeId, await startNode(files.dataOf(nodeId), [...config, ...options], { launcher }));
  };
  return {
    ...files,
    founders,
    kafka,
    running,
    /** Starts the voters together, and then the others in turn, because a start takes a core for about a second. */
    async start(nodeIds: readonly number[]) {
      await Promise.all(nodeIds.filter((nodeId) => founders.includes(nodeId)).map(startOne));
      for (const nodeId of nodeIds) if (!founders.includes(nodeId)) await startOne(nodeId);
    },
    async stop(nodeIds: readonly number[], signal: NodeJS.Signals) {
      await Promise.all(nodeIds.map((nodeId) => running.get(nodeId)?.kill(signal)));
      for (const nodeId of nodeIds) running.delete(nodeId);
    },
    /** Runs `millrace cluster` with these arguments, and resolves with its output. */
    run: (command: string) => millrace('cluster', ...command.split(' '), '-b', founders.map(files.gatewayOf).join(), ...login),
  };
}

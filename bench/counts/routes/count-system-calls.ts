// Counts the system calls and the CPU time of three nodes, with one shard each, for a `buffered` record that goes through the
// leader to a subscriber. Records go one at a time, so that none shares a call. What the nodes do when idle is subtracted.
// ```
// node dist/bench/counts/routes/count-system-calls.js [--records N]
// ```
import assert from 'node:assert';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { type Client, connect } from '@millrace/client';
import { type Cluster, ofNode } from '../../harness/cluster.js';
import { meter } from '../../harness/meters/processes.js';
import { startMillraceCluster } from '../../harness/node.js';
import { sleep } from '../../harness/scenario.js';
import { readCounters } from '../shards/counters.js';
import { buildMeter } from '../threads.js';
import { routes } from './routes.js';

const [topic, warmUpCount, idleMs] = ['counted', 1000, 3000];
const recordsCount = Number(parseArgs({ options: { records: { type: 'string', default: '5000' } } }).values.records);
const directory = mkdtempSync(join(tmpdir(), 'millrace-system-calls-'));
/** All three nodes add to the counters in this file. */
const countersFile = join(directory, 'counters');

async function costOf({ pid }: Cluster, work: () => Promise<unknown>) {
  const [before, usage] = [readCounters(countersFile), meter(pid)];
  await work();
  const { cpuSeconds, wallSeconds } = usage();
  return { calls: readCounters(countersFile).system_calls - before.system_calls, cpuUs: cpuSeconds * 1e6, wallSeconds };
}

async function count(cluster: Cluster): Promise<void> {
  const clients: Client[] = [];
  const connectTo = async (nodeId: number) => {
    const client = await connect(`ws://127.0.0.1:${ofNode(cluster.nodes, nodeId).gatewayPort}`, { directConnections: false });
    clients.push(client);
    return client;
  };
  const { admin } = await connectTo(1);
  await admin.createTopic(topic, { partitions: 1, replicationFactor: 3, configs: { durability: 'buffered' } });
  const leader = (await admin.describeTopic(topic)).partitions[0]?.leaderId ?? 0;
  const traffic = await routes.find(({ name }) => name === 'push')?.start({ topic, admin, connect: () => connectTo(leader) });
  assert(traffic !== undefined, 'the route exists');
  const send = async (from: number, until: number) => {
    for (let index = from; index < until; index++) {
      await Promise.all([traffic.send(index), traffic.untilReceived?.(index)]);
      await sleep(1);
    }
  };
  await send(0, warmUpCount);
  const busy = await costOf(cluster, () => send(warmUpCount, warmUpCount + recordsCount));
  const idle = await costOf(cluster, () => sleep(idleMs));
  const perRecord = (name: 'calls' | 'cpuUs') => (busy[name] - (idle[name] * busy.wallSeconds) / idle.wallSeconds) / recordsCount;
  console.log(`${perRecord('calls').toFixed(1)} system calls and ${perRecord('cpuUs').toFixed(0)} µs of CPU per record`);
  await Promise.all(clients.map((client) => client.close()));
}

process.env['LD_PRELOAD'] = buildMeter('shards/call-meter.c', directory);
process.env['CALL_METER_FILE'] = countersFile;
const cluster = await startMillraceCluster(join(directory, 'nodes'), '--shards', '1');
try {
  await count(cluster);
} finally {
  await cluster.kill();
  rmSync(directory, { recursive: true, force: true });
}

// Empty jobs that one process adds and another finishes, on one node that syncs every write. The peer is BullMQ on Redis with
// `appendfsync always`. A case names how many `add` calls are in flight, which is also the worker's concurrency. Both clients have
// their default settings, except that BullMQ removes finished jobs. A run ends when the server has stored the end of every job.
// ```
// node dist/bench/scenarios/jobs.js --directory DIR --case "100 in flight" --cache DIR [--quick]
// ```
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { type Server, startServer } from '../harness/child-server.js';
import { ofNode, planNodes } from '../harness/cluster.js';
import { startMillrace } from '../harness/node.js';
import { parseScenarioContext, type ScenarioContext } from '../harness/scenario.js';
import { condaProgram } from '../peers/conda.js';
import { isAvailable, type Peer } from '../peers/outcome.js';
import { compare, type System } from './services/comparison.js';

const redis = {
  name: 'redis-server',
  version: '8.8.0',
  build: 'h9a70dda_0',
  sha256: '5b3e688329464e616cb933e24486ddb267390a742d37a4a72be98ddf586f51a7',
};

export function jobsOn(name: 'ours' | 'bullmq', server: Server, address: string): System {
  const prepare: System['prepare'] = async (caseName, adder, worker) => {
    const inFlightCount = Number.parseInt(caseName, 10);
    await adder.call('openQueue', name, address);
    await worker.call('openQueue', name, address, inFlightCount);
    let addedCount = 0;
    const run = async (seconds: number) => {
      const latenciesMs = await adder.call('addJobs', seconds, inFlightCount);
      addedCount += latenciesMs.length;
      await worker.call('finishJobs', addedCount);
      return { latenciesMs, sentCount: latenciesMs.length };
    };
    return { run };
  };
  return { name, pid: server.pid, prepare, end: () => server.end() };
}

async function startPeer(context: ScenarioContext): Promise<Peer<System>> {
  const program = condaProgram(redis, join(context.cache, 'redis'));
  if (!isAvailable(program)) return program;
  const [directory, port] = [join(context.directory, 'redis'), ofNode(await planNodes(), 1).kafkaPort];
  mkdirSync(directory, { recursive: true });
  const settings = { bind: '127.0.0.1', port, dir: directory, appendonly: 'yes', appendfsync: 'always', save: '' };
  const args = Object.entries(settings).flatMap(([name, value]) => [`--${name}`, String(value)]);
  const server = await startServer({
    file: program.value,
    args,
    isReady: (line) => line.includes('Ready to accept connections'),
  });
  return { value: jobsOn('bullmq', server, `127.0.0.1:${port}`) };
}

if (import.meta.main) {
  const context = parseScenarioContext();
  const node = await startMillrace(join(context.directory, 'ours'));
  await compare(context, {
    scenario: 'jobs',
    warmUpCase: '100 in flight',
    cases: context.case.split(','),
    labels: { ack: 'stable media', peer: `BullMQ on Redis ${redis.version}: appendfsync always` },
    ours: jobsOn('ours', node, node.address),
    peer: await startPeer(context),
  });
}

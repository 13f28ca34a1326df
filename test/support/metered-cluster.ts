import { readdirSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import { ProcessCluster } from './cluster-process.mjs';
import { newDirectory } from './directory.js';

export interface MeteredCluster {
  readonly cluster: ProcessCluster;
  /**
   * Returns the calls in these modules on all nodes since the last call of this function. By default it counts the gateways,
   * apart from their metrics, which a timer publishes.
   */
  takeCalls(modules?: RegExp): Promise<number>;
}

/** Starts three nodes whose data threads count their JavaScript calls with call-meter.mjs. */
export async function startMeteredCluster(options: readonly string[] = []): Promise<MeteredCluster> {
  const directory = await newDirectory();
  const meter = new URL(`call-meter.mjs?directory=${directory}`, import.meta.url);
  const cluster = await ProcessCluster.plan(await newDirectory(), { options });
  // V8 counts the calls of functions from its compile cache imprecisely.
  const env = { NODE_OPTIONS: `--import=${meter}`, NODE_DISABLE_COMPILE_CACHE: '1' };
  await Promise.all(cluster.nodeIds.map((nodeId) => cluster.start(nodeId, { env })));
  const paths = () => readdirSync(directory).map((name) => join(directory, name));
  const reports = () => paths().map((path) => readFileSync(path, 'utf8'));
  const takeCalls = async (modules = /^ts\/gateway\/(?!metrics)/) => {
    for (const nodeId of cluster.nodeIds) process.kill(cluster.node(nodeId).pid, 'SIGUSR2');
    const reportsCount = () => reports().filter((report) => report.endsWith('\n')).length;
    await expect.poll(reportsCount, { timeout: 60_000, interval: 10 }).toBe(2 * cluster.nodeIds.length);
    const lines = reports().flatMap((report) => report.split('\n').slice(0, -1));
    for (const path of paths()) rmSync(path);
    const calls = lines.flatMap((line) => Object.entries<number>(JSON.parse(line)));
    return calls.reduce((sum, [path, count]) => sum + (modules.test(path) ? count : 0), 0);
  };
  return { cluster, takeCalls };
}

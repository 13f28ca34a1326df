import { afterAll, afterEach, beforeAll, expect, test, vi } from 'vitest';
import { runCommand } from '../../support/cli/command.js';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { killAll, type RunningNode, startNode } from '../../support/node-process.mjs';

// Tests how the client commands find a node.

removeDirectoriesAfterwards();
afterAll(killAll);
afterEach(() => void vi.unstubAllEnvs());

const nowhere = '127.0.0.1:1';
let node: RunningNode;

beforeAll(async () => {
  // A node must also start in a shell that has the variable set.
  vi.stubEnv('MILLRACE_BOOTSTRAP', nowhere);
  node = await startNode(await newDirectory());
});

test('MILLRACE_BOOTSTRAP names the gateway, unless -b does', async () => {
  vi.stubEnv('MILLRACE_BOOTSTRAP', node.gateway);
  expect(await runCommand(['topic', 'list', '--json'])).toEqual({ status: 0, stdout: '[]\n', stderr: '' });
  const overridden = await runCommand(['topic', 'list', '-b', nowhere]);
  expect(overridden).toMatchObject({ status: 1, stderr: expect.stringContaining(`nothing is listening at ${nowhere}`) });
  vi.stubEnv('MILLRACE_BOOTSTRAP', 'no port');
  expect(await runCommand(['topic', 'list'])).toMatchObject({ status: 2, stderr: expect.stringContaining('MILLRACE_BOOTSTRAP') });
});

test('the first gateway that responds is used when several are given', async () => {
  const result = await runCommand(['topic', 'list', '--json', '--bootstrap', `${nowhere},${node.gateway}`]);
  expect(result).toEqual({ status: 0, stdout: '[]\n', stderr: '' });
});

test('cluster status shows the Kafka address', async () => {
  const status = (...format: string[]) => runCommand(['cluster', 'status', '-b', node.gateway, ...format]);
  expect((await status()).stdout).toContain(node.kafka);
  expect((await status('--tsv')).stdout.split('\t').slice(0, 3)).toEqual(['1', node.gateway, node.kafka]);
  expect(JSON.parse((await status('--json')).stdout).nodes).toEqual([
    {
      nodeId: 1,
      gateway: node.gateway,
      kafka: [node.kafka],
      state: 'active',
      version: expect.any(String),
      shards: 3,
      leaders: 0,
      replicas: 0,
    },
  ]);
});

test('a gateway that rejects the Host header is recognized, and its reason is shown', async () => {
  // The resolver reads 127.1 as 127.0.0.1, but the node does not know that name.
  const result = await runCommand(['topic', 'list', '-b', node.gateway.replace('127.0.0.1', '127.1')]);
  expect(result).toMatchObject({ status: 1, stderr: expect.stringMatching(/rejected the request: .*--gateway-advertised/) });
});

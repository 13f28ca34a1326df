import { join } from 'node:path';
import { connect } from '@millrace/client';
import { afterAll, expect, test } from 'vitest';
import { registry } from '../../../ts/cli/registry.js';
import { freePort, installCommandWrapper } from '../../support/cli/command-wrapper.js';
import { runHelpExample } from '../../support/cli/help-example.js';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { killAll, startNode } from '../../support/node-process.mjs';
import { smallInternalTopics } from '../../support/transactions.js';

/**
 * CLI commands whose --help examples run against a running node. They run in this order, because some use what earlier ones
 * create.
 */
const withNode = [
  'topic create',
  'topic list',
  'topic describe',
  'topic alter',
  'produce',
  'consume',
  'table',
  'get',
  'set',
  'job schedule',
  'job list',
  'job cancel',
  'group alter',
  'group reset',
  'group list',
  'group describe',
  'group skip',
  'group resend',
  'group delete',
  'cluster rebalance',
  'txn list',
  'txn describe',
  'txn abort',
  'streams reset',
  'schema register',
  'schema check',
  'schema list',
  'schema get',
  'schema diff',
  'schema types',
  'schema compatibility',
  'schema mode',
  'schema delete',
  'quota set',
  'quota list',
  'cluster status',
  'cluster history',
  'cluster versions',
  'cluster voters',
  'cluster elect-leaders',
  'cluster scrub',
  'cluster connections',
  'cluster log-level',
  'cluster settings',
  'cluster alter',
  'reassignment list',
  'reassignment throttle',
  'reassignment cancel',
  'shard list',
  'shard move',
  'drive list',
  'drive rebalance',
  'doctor',
  'topic trim',
  'topic delete',
];
/** CLI commands whose --help examples run after the node has stopped, because some need its data directory to themselves. */
const withoutNode = [
  'init',
  'certificate allow',
  'certificate renew',
  'profile set',
  'profile use',
  'profile list',
  'profile delete',
  'completion',
  'log dump',
  'log verify',
];
/**
 * Commands tested elsewhere. `start` does not exit, and readme.test.ts runs it. `tune` measures for half a minute, and
 * shell.long.test.ts runs it. security.long.test.ts runs the commands that need a secured node, and reassignment.long.test.ts
 * the one that needs several nodes. load.long.test.ts runs the `load` commands, and qualify.long.test.ts runs `qualify`.
 */
const elsewhere = [
  'start',
  'tune',
  'qualify',
  'reassignment start',
  ...registry.map(({ commandName }) => commandName).filter((name) => /^((user|acl|token|visitor) |load)/.test(name)),
];
/**
 * CLI commands that need several nodes. Their --help examples run in cluster-resize.test.ts, recover.long.test.ts and
 * rolling-restart.long.test.ts.
 */
const withCluster = ['cluster drain', 'cluster remove', 'cluster recover', 'cluster ok-to-stop'];
/** CLI commands that need a node with several data directories. Their --help examples run in drive-commands.long.test.ts. */
const withDrives = ['drive drain', 'drive move', 'drive abandon'];
/** CLI commands that need a second cluster. Their --help examples run in mirror.long.test.ts. */
const withSource = registry.map(({ commandName }) => commandName).filter((name) => name.startsWith('mirror '));
/** CLI commands that need an S3 server. Their --help examples run in backup-cli.test.ts. */
const withBucket = registry.map(({ commandName }) => commandName).filter((name) => name.startsWith('backup '));

/** CLI commands that need a Connect worker. Their --help examples run in connector.long.test.ts. */
const withWorker = registry.map(({ commandName }) => commandName).filter((name) => name.startsWith('connect'));

removeDirectoriesAfterwards();
afterAll(killAll);

test('the example in every --help runs successfully', { timeout: 300_000 }, async () => {
  expect(
    [
      ...withNode,
      ...withoutNode,
      ...withCluster,
      ...withDrives,
      ...withSource,
      ...withBucket,
      ...withWorker,
      ...elsewhere,
    ].sort(),
  ).toEqual(registry.map(({ commandName }) => commandName).sort());
  const directory = await newDirectory();
  const port = await freePort();
  installCommandWrapper(join(directory, 'bin'), port);
  const node = await startNode(join(directory, 'data'), ['--gateway', `127.0.0.1:${port}`, ...smallInternalTopics]);
  const client = await connect(node.gateway);
  await client.producer({ transactionalId: 'billing' }).initTransactions();
  await client.admin.createTopic('scores');
  await client.producer().send({ topic: 'scores', key: 'ann', value: '42' });
  await client.queue({ group: 'mailers', topics: ['scores'], deadLetterTopic: 'dlq.scores' }).ready();
  await client.close();
  for (const commandName of withNode) await runHelpExample(commandName, directory);
  expect(await node.kill('SIGTERM')).toBe(0);
  for (const commandName of withoutNode) await runHelpExample(commandName, directory);
});

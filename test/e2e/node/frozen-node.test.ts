// test/fixtures/node-directory is the data directory of a secured node. A failure here means that a stored format has changed. If
// that is intended, see "Change a format or a protocol" in CONTRIBUTING.md. This regenerates the directory:
// npm run build && FREEZE_NODE=1 npx vitest run --project e2e frozen-node

import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { connect } from '@millrace/client';
import { schemaRegistry } from '@millrace/client/registry';
import { afterEach, expect, test } from 'vitest';
import { pack, unpack } from '../../integration/storage/format/packed-directory.mjs';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { killAll } from '../../support/node-process.mjs';
import { password, startSecuredNode } from '../../support/security/secured-node.js';
import { checkState, type Login, valuesOf, writeState } from '../../support/stored-state.js';

removeDirectoriesAfterwards();
afterEach(killAll);

const fixture = fileURLToPath(new URL('../../fixtures/node-directory/', import.meta.url));
const admin = { username: 'admin', password };

/** Starts a node on `data`. Its offset retention is so long that the committed offsets in the fixture do not expire. */
async function start(data: string) {
  const options = [
    ...['--shards', '2', '--journal', '4MiB', '--message-size-max', '1MiB'],
    ...['--offsets-topic-num-partitions', '1', '--transaction-state-log-num-partitions', '1'],
    ...['--offsets-retention-minutes', '50000000'],
  ];
  const node = await startSecuredNode(options, data);
  return {
    node,
    connectAs: (auth: Login = admin) => connect(node.gateway, { auth }),
    registry: schemaRegistry(node.url, { auth: admin }),
  };
}

/**
 * The first run stops cleanly, so its state is in segments and checkpoints. The second is killed, so its state is in the
 * journals.
 */
async function freeze(): Promise<void> {
  const data = join(await newDirectory(), 'data');
  for (const signal of ['SIGTERM', 'SIGKILL'] as const) {
    const { node, connectAs, registry } = await start(data);
    const client = await connectAs();
    await writeState(client, registry, signal);
    if (signal === 'SIGTERM') {
      // More than 127 aborted transactions fill a page of a `.aborted` file.
      await client.admin.createTopic('aborted', { partitions: 1, configs: { 'retention.ms': '-1' } });
      const producer = client.producer({ transactionalId: 'aborted' });
      for (let count = 0; count < 130; count++) {
        const aborting = producer.transaction((tx) =>
          tx.send({ topic: 'aborted', value: 'aborted' }).then(() => Promise.reject(new Error('abort'))),
        );
        await expect(aborting).rejects.toThrow('abort');
      }
    } else {
      // This transaction is left open. It hides the last record until the next coordinator has loaded and aborted it.
      const producer = client.producer({ transactionalId: 'open', transactionTimeoutMs: 10_000 });
      await new Promise((onWritten) => {
        const hold = () => new Promise(() => onWritten(undefined));
        producer.transaction((tx) => tx.send({ topic: 'aborted', value: 'open' }).then(hold)).catch(() => undefined);
      });
      await client.producer().send({ topic: 'aborted', value: 'last' });
    }
    await node.kill(signal);
    await client.destroy();
  }
  rmSync(fixture, { recursive: true, force: true });
  pack(data, fixture);
}

if (process.env['FREEZE_NODE'] !== undefined) await freeze();

test('a node finds the records, offsets, transactions, users and ACLs of the frozen directory', async () => {
  const data = join(await newDirectory(), 'data');
  unpack(fixture, data);
  const { connectAs, registry } = await start(data);
  await checkState(connectAs, registry, ['SIGTERM', 'SIGKILL']);
  const client = await connectAs();
  await expect.poll(() => valuesOf(client, 'aborted', 0), { timeout: 50_000 }).toEqual(['last']);
  await client.close();
});

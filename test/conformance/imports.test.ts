import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { connect } from '@millrace/client';
import { abortMarkerAt, emptyBatchAt } from '@millrace/protocol/records/batches';
import { attributeBits } from '@millrace/protocol/records/header';
import { afterAll, expect, onTestFinished, test } from 'vitest';
import { newDirectory, removeDirectoriesAfterwards } from '../support/directory.js';
import { batchAt, ImportedLog } from '../support/imports.js';
import { killAll, startNode } from '../support/node-process.mjs';

removeDirectoriesAfterwards();
afterAll(killAll);

test('kcat reads the committed records of an imported log across gaps and empty batches, and cannot write to it', async () => {
  const node = await startNode(await newDirectory());
  const client = await connect(node.url);
  onTestFinished(() => client.destroy());
  await client.admin.createTopic('t', { partitions: 1, configs: { 'read.only': 'true' } });
  const far = 2 ** 45;
  const inTransaction = { producerId: 1n, producerEpoch: 0, baseSequence: 0, attributes: attributeBits.transactional };
  const aborted = [batchAt(far + 3, 'aborted', inTransaction), abortMarkerAt(far + 5, 1, 0)];
  await new ImportedLog(client, 't').import(0, [
    emptyBatchAt(9),
    batchAt(far, 'a'),
    ...aborted,
    batchAt(2 * far, 'b'),
    emptyBatchAt(3 * far),
  ]);

  const kcat = (...args: readonly string[]) => promisify(execFile)('kcat', ['-b', node.kafka, '-t', 't', ...args]);
  expect((await kcat('-C', '-e', '-X', 'check.crcs=true', '-f', '%o:%s ')).stdout).toBe(`${far}:a ${2 * far}:b `);
  await expect(kcat('-P', import.meta.filename)).rejects.toThrow('Policy violation');
});

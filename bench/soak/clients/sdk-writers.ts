import * as sdk from '@millrace/client';
import type { Outcome } from '../checks/ledger.js';
import { isPlannedAbort, patienceMs, recordSize, type Writer } from '../plan.js';
import { inRounds, type Load } from './load.js';

const value = new Uint8Array(recordSize);
const plannedAbort = new Error('planned abort');

function* recordsOf({ name, topic, partitionsCount, stride, burst }: Writer, round: number) {
  const first = Math.floor(round / stride) * burst;
  for (let partition = round % stride; partition < partitionsCount; partition += stride) {
    for (let sequence = first; sequence < first + burst; sequence++)
      yield { id: `${partition}/${sequence}`, record: { topic, partition, key: `${name} ${sequence}`, value } };
  }
}

export async function write(load: Load, writer: Writer): Promise<void> {
  await (writer.isTransactional ? writeTransactions : writeRecords)(load, writer);
  load.report(`finished ${writer.name}`);
}

async function writeRecords(load: Load, writer: Writer): Promise<void> {
  // A burst takes two batches, so that a retry could reorder them.
  const maxBatchSize = Math.min(64 << 10, Math.max(1024, writer.burst * recordSize));
  const producer = (await load.cluster.connect('writer')).producer({ deliveryTimeoutMs: patienceMs, maxBatchSize });
  await inRounds(load, async (round) => {
    const uncertain: string[] = [];
    const sends = [...recordsOf(writer, round)].map(({ id, record }) =>
      producer.send(record).catch((error) => {
        if (uncertain.push(id) === 1) load.report(`note ${writer.name}: ${error}`);
      }),
    );
    await Promise.all(sends);
    load.report(['round', writer.name, 'acknowledged', ...uncertain].join(' '));
  });
}

async function writeTransactions(load: Load, writer: Writer): Promise<void> {
  const client = await load.cluster.connect('writer', 1, false);
  const open = () => client.producer({ transactionalId: `soak-${writer.name}` });
  let producer = open();
  const recover = async (error: unknown): Promise<Outcome> => {
    if (error === plannedAbort) return 'aborted';
    load.report(`note ${writer.name}: ${error}`);
    await producer.close().catch(() => undefined);
    producer = open();
    return error instanceof sdk.TransactionOutcomeUnknownError ? 'unknown' : 'aborted';
  };
  await inRounds(load, async (round) => {
    const transaction = producer.transaction(async (tx): Promise<Outcome> => {
      await Promise.all([...recordsOf(writer, round)].map(async ({ record }) => tx.send(record)));
      if (isPlannedAbort(writer, round)) throw plannedAbort;
      return 'acknowledged';
    });
    load.report(`round ${writer.name} ${await transaction.catch(recover)}`);
  });
}

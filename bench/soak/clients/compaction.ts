import { TableModel } from '../checks/table-model.js';
import { compactedPerRound, patienceMs, recordSize, topics } from '../plan.js';
import { inRounds, type Load } from './load.js';

const topic = topics.compacted.name;
const keysCount = 5000;
const tombstoneShare = 0.2;
const comparisonIntervalMs = 30_000;

/** Most keys are written rarely, so their values and tombstones must survive many passes of the cleaner. */
const randomKey = () => String(Math.floor(Math.random() ** 8 * keysCount));

/** Updates and deletes keys. Between rounds, it compares the whole topic with the model, through each node in turn. */
export async function writeCompacted(load: Load): Promise<void> {
  const producer = (await load.cluster.connect('writer', 2)).producer({ deliveryTimeoutMs: patienceMs });
  const model = new TableModel();
  let [comparisonsCount, comparedMs] = [0, performance.now()];
  await inRounds(load, async (round) => {
    const writes = Array.from({ length: compactedPerRound(load.rate) }, (_, index) => ({
      key: randomKey(),
      value: Math.random() < tombstoneShare ? null : `${round}.${index}`,
    }));
    const results = await Promise.allSettled(
      writes.map(({ key, value }) => producer.send({ topic, key, value: value?.padEnd(recordSize) ?? null })),
    );
    for (const [index, { key, value }] of writes.entries()) model.write(key, value, results[index]?.status === 'fulfilled');
    const failure = results.find((result) => result.status === 'rejected');
    load.report(failure === undefined ? 'did compacted rounds acknowledged' : `note ${topic}: ${failure.reason}`);
    if (performance.now() < comparedMs + comparisonIntervalMs) return;
    await compare(load, model, comparisonsCount++).catch((error) => load.report(`note ${topic}: ${error}`));
    comparedMs = performance.now();
  });
  for (const index of load.cluster.processes.nodes.keys()) await compare(load, model, index);
}

async function compare({ cluster, report }: Load, model: TableModel, rotation: number): Promise<void> {
  const client = await cluster.connect('reader', rotation, false);
  try {
    const table = client.table(topic, {
      valueDeserializer: (bytes) =>
        Buffer.from(bytes ?? [])
          .toString()
          .trimEnd(),
    });
    await table.ready();
    for (const difference of model.differencesFrom(new Map(table)))
      report(`violation ${topic} on node ${client.nodeId}: ${difference}`);
    report('did compacted topic comparisons');
  } finally {
    await client.close();
  }
}

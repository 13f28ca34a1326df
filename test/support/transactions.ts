import type { ProducerRecord, TransactionalProducer } from '@millrace/client';

/** Node options that make the internal topics quick to create. */
export const smallInternalTopics = ['--transaction-state-log-num-partitions', '3', '--offsets-topic-num-partitions', '3'];

/** Stores `records` in a transaction that stays open until `commit` is called. */
export function holdOpen(
  producer: TransactionalProducer,
  records: readonly ProducerRecord[],
): Promise<{ commit(): Promise<void> }> {
  return new Promise((resolve, reject) => {
    const ended: Promise<void> = producer.transaction(async (tx) => {
      await Promise.all(records.map((record) => tx.send(record)));
      await new Promise<void>((finish) => {
        const commit = () => {
          finish();
          return ended;
        };
        resolve({ commit });
      });
    });
    ended.catch(reject);
  });
}

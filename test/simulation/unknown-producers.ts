// Recognizes the one case in which a send may end as uncertain although its producer never gives up. It is the limit at the top of
// docs/reference/delivery-guarantees.md.
//
// A producer's last record in a partition is at offset 20, and DeleteRecords removes everything below 24. A replica that was down starts
// its log anew at 24, so it has never seen that producer. The leader dies with the producer's next batch in flight, and that replica is
// elected. It cannot tell whether the batch is among the deleted records, and the SDK reports that instead of risking a duplicate.

import { DeliveryUncertainError } from '@millrace/client';
import { prematureSequence } from '@millrace/protocol/errors';
import type { Image } from '../../ts/cluster/metadata/image.js';

interface Replica {
  readonly nodeId: number;
  readonly topicId: string;
  readonly partition: number;
}

/** The reason for the batch that the leader has refused, and for those that were in flight behind it. */
const reasons = [prematureSequence.message as string, 'an earlier batch failed'];

export class UnknownProducers {
  readonly #newLogs: (Replica & { readonly startOffset: number; hasLed: boolean })[] = [];

  /** A replica has discarded its log, and starts it anew at this offset. */
  onNewLog(replica: Replica, startOffset: number): void {
    this.#newLogs.push({ ...replica, startOffset, hasLed: false });
  }

  onLeader({ nodeId, topicId, partition }: Replica): void {
    for (const log of this.#newLogs)
      log.hasLed ||= log.nodeId === nodeId && log.topicId === topicId && log.partition === partition;
  }

  /** `ackedOffset` is that of the producer's last acknowledged record in the partition. */
  explains(error: unknown, target: { topic: string; partition: number }, ackedOffset: number, image: Image): boolean {
    if (!(error instanceof DeliveryUncertainError) || !reasons.some((reason) => error.message.includes(reason))) return false;
    const topicId = image.byName.get(target.topic)?.topicId;
    return this.#newLogs.some(
      (log) => log.topicId === topicId && log.partition === target.partition && log.hasLed && ackedOffset < log.startOffset,
    );
  }
}

import { ok } from '@millrace/common/result';
import type { Image } from '../metadata/image.js';
import type { Decision } from './decision.js';
import { PartitionChanges } from './partition-changes.js';

/** Every node and client reacts to each new leader, so one entry elects at most this many, as in Kafka. */
export const restoredLeadersMax = 1000;

/** Gives partitions back to their preferred leaders where those are in sync, and responds with their number. */
export function restoreLeaders(image: Image): Decision<number> {
  const changes = new PartitionChanges(image);
  let count = 0;
  for (const { topicId, partitions } of image.topics.values()) {
    for (const [partition, { leader, replicas, reassignment }] of partitions.entries()) {
      if (leader === replicas[0] || reassignment !== undefined || count === restoredLeadersMax) continue;
      changes.change({ topicId, partition }, (draft) => {
        if (draft.electPreferred()) count += 1;
      });
    }
  }
  return ok({ records: changes.records, response: count });
}

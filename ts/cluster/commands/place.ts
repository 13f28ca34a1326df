import type { Failure } from '../../model/errors.js';
import { failed, ok, type Result } from '../../model/result.js';
import type { Image } from '../metadata/image.js';
import type { Placement } from '../metadata/records/partitions-placed.js';
import type { ClusterDefaults } from './decision.js';

/**
 * Places a topic's partitions from `currentCount` up to `targetCount`, all on this node. They start with the leader epoch
 * that this run of the node uses for every partition it leads.
 */
export function placeOnThisNode(
  image: Image,
  currentCount: number,
  targetCount: number,
  defaults: ClusterDefaults,
): Result<readonly Placement[], Failure> {
  const { nodeId, partitionsMax } = defaults;
  const invalid = (message: string) => failed({ error: 'invalid-partitions', message } as const);
  if (!Number.isInteger(targetCount) || targetCount < 1)
    return invalid(`Number of partitions must be larger than 0, not ${targetCount}.`);
  if (targetCount <= currentCount)
    return invalid(`Topic already has ${currentCount} partition(s). The number of partitions can only be increased.`);
  const added = targetCount - currentCount;
  if (image.partitionsCount + added > partitionsMax) {
    return invalid(
      `Cannot add ${added} partition(s) to the existing ${image.partitionsCount}: the broker setting partitions-max allows ${partitionsMax} in total.`,
    );
  }
  const leaderEpoch = image.nodes.get(nodeId) ?? 0;
  return ok(Array.from({ length: added }, () => ({ leader: nodeId, leaderEpoch })));
}

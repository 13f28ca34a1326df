// Turns the throttles in the metadata into a rate for each replication link of this node's shards.
//
// A throttle limits what a whole node sends or receives, but only leaders pace their links. Every node knows every copy that
// is running in the cluster, so each gives a copy the same share: its leader's limit divided by that leader's throttled
// copies, or its follower's limit divided by that follower's, whichever is lower. A copy that ends changes the ISR, and its
// share goes to the others.
//
// A *copy* is a follower that is catching up outside the ISR. A *link* is the connection between one *shard* (data thread) of the
// leader's node and one of the follower's. If a leader may send 30 MB/s and has three copies, each gets up to 10 MB/s.

import { addingReplicas } from '@millrace/protocol/admin/reassignment';
import type { PartitionName } from '@millrace/protocol/ids';
import { listOf } from '@millrace/protocol/topic-config';
import { noNode } from '../../model/cluster.js';
import { dynamicValue, type NodeConfigName } from '../../model/config/node-configs.js';
import type { LinkThrottle } from '../../model/replication.js';
import type { Image, PartitionImage, TopicImage } from '../metadata/image.js';
import type { NodeLayout } from './layout.js';
import { replicaShard, shardsOfTopic } from './shard-of.js';

/** A follower outside the ISR to which a throttle may apply. */
interface Copy extends PartitionName {
  readonly state: PartitionImage;
  readonly follower: number;
  /** The reassignment's own throttle, or infinity. */
  readonly throttle: number;
  /** Whether the topic's configs list the leader, and the follower. */
  readonly isListed: { readonly leader: boolean; readonly follower: boolean };
}

type Side = keyof Copy['isListed'];

const unlimited = Number.POSITIVE_INFINITY;
/** Topic images are immutable, so only those that have changed are scanned. */
const copiesByTopic = new WeakMap<TopicImage, readonly Copy[]>();

/** The throttles of each shard. */
export function linkThrottles(image: Image, layout: NodeLayout): readonly (readonly LinkThrottle[])[] {
  const copies = [...image.topics.values()]
    .flatMap((topic) => copiesByTopic.getOrInsertComputed(topic, copiesOf))
    .filter(({ follower }) => image.nodes.get(follower)?.state === 'active');
  const sendShare = sharesOf(image, copies, 'leader');
  const receiveShare = sharesOf(image, copies, 'follower');
  const shards = Array.from(
    { length: layout.shardsCount },
    () => new Map<string, LinkThrottle & { partitions: PartitionName[] }>(),
  );
  for (const copy of copies) {
    const { topicId, partition, state, follower: nodeId } = copy;
    const rate = Math.min(sendShare(copy), receiveShare(copy));
    if (state.leader !== layout.nodeId || rate === unlimited) continue;
    const shardOf = shardsOfTopic(topicId);
    const links = shards[replicaShard(shardOf, partition, state, layout)];
    const shard = replicaShard(shardOf, partition, state, image.nodes.get(nodeId));
    const { bytesPerSecond = 0, partitions = [] } = links?.get(`${nodeId} ${shard}`) ?? {};
    partitions.push({ topicId, partition });
    links?.set(`${nodeId} ${shard}`, { nodeId, shard, bytesPerSecond: bytesPerSecond + rate, partitions });
  }
  return shards.map((links) => [...links.values()]);
}

function sharesOf({ nodeConfigs }: Image, copies: readonly Copy[], side: Side): (copy: Copy) => number {
  const name: NodeConfigName = `${side}.replication.throttled.rate`;
  const nodeOf = (copy: Copy) => (side === 'leader' ? copy.state.leader : copy.follower);
  const limitOf = (copy: Copy) =>
    Math.min(copy.throttle, copy.isListed[side] ? Number(dynamicValue(nodeConfigs, nodeOf(copy), name) ?? unlimited) : unlimited);
  const counts = new Map<number, number>();
  for (const copy of copies) if (limitOf(copy) < unlimited) counts.set(nodeOf(copy), (counts.get(nodeOf(copy)) ?? 0) + 1);
  return (copy) => limitOf(copy) / (counts.get(nodeOf(copy)) ?? 1);
}

function copiesOf(topic: TopicImage): readonly Copy[] {
  const listsLeader = listedReplicas(topic, 'leader');
  const listsFollower = listedReplicas(topic, 'follower');
  const copies: Copy[] = [];
  for (const [partition, state] of topic.partitions.entries()) {
    const { leader, replicas, isr, reassignment } = state;
    if (leader === noNode || isr.length === replicas.length) continue;
    for (const follower of replicas.filter((nodeId) => !isr.includes(nodeId))) {
      const throttle = addingReplicas(state).includes(follower) ? (reassignment?.throttle ?? unlimited) : unlimited;
      const isListed = { leader: listsLeader(partition, leader), follower: listsFollower(partition, follower) };
      if (throttle < unlimited || isListed.leader || isListed.follower)
        copies.push({ topicId: topic.topicId, partition, state, follower, throttle, isListed });
    }
  }
  return copies;
}

function listedReplicas({ configs }: TopicImage, side: Side): (partition: number, nodeId: number) => boolean {
  const listed = new Set(listOf(configs[`${side}.replication.throttled.replicas`] ?? ''));
  return (partition, nodeId) => listed.has('*') || listed.has(`${partition}:${nodeId}`);
}

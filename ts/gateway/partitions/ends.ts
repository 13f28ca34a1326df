// Looks up the ends of all partitions of a topic, with one call to each leading node. Those that answer read the offsets that their
// shards have published. The work for each partition is done in plain loops, because every new table and lookup needs it.

import { appendTo } from '@millrace/common/collections';
import type { Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import type { TopicId } from '@millrace/protocol/ids';
import type { TopicRoute } from '../../model/ports.js';
import type { NativeCursors } from '../../native/cursors.js';
import type { Leaders } from './leaders.js';
import { callRemote } from './remote-calls.js';

export interface TopicEnds {
  readonly topic: TopicRoute;
  /** The log start and the last stable offset of each partition. Both are -1 if its leader has not reported them. */
  readonly offsets: Float64Array;
}

/** Four numbers for each partition: its index, leader epoch, log start and last stable offset. */
type LeaderEnds = readonly number[];

interface Leadership {
  /** The number, shard and handle of each partition that this node leads. */
  readonly own: Uint32Array;
  /** One partition for each other node that leads any. */
  readonly others: ReadonlyMap<number, number>;
}

interface Lookup extends TopicEnds {
  readonly callbacks: readonly ((ends: TopicEnds) => void)[];
  unansweredCount: number;
}

export class EndLookups {
  readonly #leaders: Leaders;
  readonly #native: Pick<NativeCursors, 'leaderEnds'>;
  readonly #leaderships = new WeakMap<TopicRoute, Leadership>();
  #unsent = new Map<TopicRoute, ((ends: TopicEnds) => void)[]>();

  constructor(leaders: Leaders, native: Pick<NativeCursors, 'leaderEnds'>) {
    this.#leaders = leaders;
    this.#native = native;
  }

  /**
   * The ends include every acknowledged write if this is called within `Leaders.readCurrent`. Lookups that start together share
   * their calls.
   */
  lookUp(topic: TopicRoute, done: (ends: TopicEnds) => void): void {
    if (this.#unsent.size === 0) queueMicrotask(() => this.#send());
    appendTo(this.#unsent, topic, done);
  }

  /** Answers another node, with the ends of the partitions that this one leads. */
  serve(topicIds: readonly TopicId[]): readonly LeaderEnds[] {
    return topicIds.map((topicId) => {
      const topic = this.#leaders.routing.view.topicById(topicId);
      return topic === undefined ? [] : this.#native.leaderEnds(this.#leadershipOf(topic).own);
    });
  }

  #leadershipOf(topic: TopicRoute): Leadership {
    const known = this.#leaderships.get(topic);
    if (known !== undefined) return known;
    const own = [];
    const others = new Map<number, number>();
    for (const { partition, leader, shard, handle } of topic.partitions) {
      if (leader !== this.#leaders.routing.view.nodeId) others.set(leader, partition);
      else if (handle >= 0) own.push(partition, shard, handle);
    }
    const leadership = { own: Uint32Array.from(own), others };
    this.#leaderships.set(topic, leadership);
    return leadership;
  }

  #send(): void {
    const unsent = this.#unsent;
    const byNode = new Map<number, Lookup[]>();
    this.#unsent = new Map();
    for (const [topic, callbacks] of unsent) {
      const { own, others } = this.#leadershipOf(topic);
      const offsets = new Float64Array(2 * topic.partitions.length).fill(-1);
      const lookup = { topic, offsets, callbacks, unansweredCount: 1 + others.size };
      for (const nodeId of others.keys()) appendTo(byNode, nodeId, lookup);
      addAnswer(lookup, this.#leaders.routing.view.nodeId, this.#native.leaderEnds(own));
    }
    for (const [nodeId, lookups] of byNode) {
      const done = (result: Result<readonly LeaderEnds[], Failure>) => {
        for (const [index, lookup] of lookups.entries()) addAnswer(lookup, nodeId, (result.ok && result.value[index]) || []);
      };
      const { topic } = lookups[0] as Lookup;
      const found = this.#leaders.find(topic.name, this.#leadershipOf(topic).others.get(nodeId) ?? 0);
      const call = { method: 'ends', topicIds: lookups.map((lookup) => lookup.topic.topicId) } as const;
      if (found.ok && found.value.leaderShard !== undefined) callRemote(found.value, call, done);
      else done({ ok: true, value: [] });
    }
  }
}

function addAnswer(lookup: Lookup, nodeId: number, ends: LeaderEnds): void {
  for (let at = 0; at < ends.length; at += 4) {
    const route = lookup.topic.partitions[ends[at] as number];
    if (route?.leader !== nodeId || route.leaderEpoch !== ends[at + 1]) continue;
    lookup.offsets[2 * route.partition] = ends[at + 2] as number;
    lookup.offsets[2 * route.partition + 1] = ends[at + 3] as number;
  }
  if (--lookup.unansweredCount === 0) for (const done of lookup.callbacks) done(lookup);
}

// Stores the state of all mirrors. A mirror copies topics from another cluster, its source, in one of two modes:
//
// - A link keeps the source's offsets. It writes by import: an append of batches that keep their offsets, which is stored only if
//   the local log ends at the offset that it expects.
// - An aggregate produces the source's committed records to the local partition with the same number, where they get new offsets.
//
// A promotion stops the copying and makes the local topics writable. The coordinator is the node that leads the internal topic
// `__mirrors`, which has these keys and values:
//
// ```
//   mirror/NAME               Definition      written by an operator's request, and by the coordinator during a promotion
//   copy/SOURCE_ID/TOPIC      TopicCopy       written by the coordinator
//   partition/COPY_ID/NUMBER  PartitionState  written by the partition's leader, and by `mirror resume`
//   report/MIRROR_ID/NODE_ID  NodeReport      written by that node
//   setting/HASH              CopiedSetting   written by the coordinator
// ```
//
// A partition's position, the next source offset to copy, is not stored here. Say source offsets 0 to 99 have been copied. A
// link's local log then ends at 100, and that log end offset is its position. An aggregate may have stored them at 500 to 599, so
// it writes the position 100 to `__mirror_positions`, in the same transaction as the records.

import { hash } from 'node:crypto';
import {
  type IgnorableReason,
  type MirrorMode,
  type MirrorProblem,
  type MirrorState,
  mirrorsTopic,
  type NewMirror,
} from '@millrace/protocol/admin/mirror';
import type { TopicId, TopicPartition } from '@millrace/protocol/ids';
import { StateTopic, type StateTopicPorts } from '../state-topic.js';
import type { Stop } from './errors.js';

export interface Definition extends NewMirror {
  readonly id: string;
  readonly sourceClusterId: string;
  readonly createdMs: number;
  readonly state: MirrorState;
  /**
   * A promotion waits until moving the clients here is safe. These are the reasons against it that the operator has chosen to
   * ignore.
   */
  readonly ignore?: readonly IgnorableReason[] | undefined;
}

/** Ties a source topic to a local one. It outlives its mirror, so that a later mirror of the same source continues the copy. */
export interface TopicCopy {
  /** A new ID is chosen when the topic is copied from scratch, so that the old `PartitionState` entries no longer apply. */
  readonly id: string;
  readonly mirrorId: string;
  readonly mode: MirrorMode;
  readonly sourceClusterId: string;
  readonly topic: string;
  readonly topicId: string;
  readonly sourceTopicId: TopicId | undefined;
  /** For each partition, the offset at which copying began. */
  readonly startOffsets: readonly number[];
  /** Set once a mirror has left out old records, because of its `start` or `keepMs`. */
  readonly isPartial?: true;
  readonly createdMs: number;
  /** For each partition, its end when the mirror was promoted. */
  readonly cutOverOffsets?: readonly number[];
}

export interface PartitionState {
  /** Set if an error that retrying cannot fix has stopped the partition until an operator acts. */
  readonly stop?: Stop | undefined;
  readonly warning?: string | undefined;
  /** Where an operator has moved the position to. `count` tells the positions from before and after that apart. */
  readonly restart?: { readonly count: number; readonly offset: number };
  /** A time at which the copy of a compacted partition had no lag. */
  readonly caughtUpMs?: number;
  /**
   * The source's leader epoch of a link's last batch. It is stored before that batch is, so it counts only once the local log has
   * reached `offset`.
   */
  readonly sourceEpoch?: { readonly leaderEpoch: number; readonly offset: number } | undefined;
}

export interface NodeReport {
  /** Whether the node has stopped copying for a promotion, and has no import in flight. */
  readonly isHalted: boolean;
  readonly problems: readonly MirrorProblem[];
  /** Recent activity on the source cluster. Only the mirror's coordinator reports it. */
  readonly activity?: SourceActivity | undefined;
}

/** Whether the source's producers are still writing. */
export interface SourceActivity {
  /** A hash of the source's ends, if they have not changed for `idleMsMin`. */
  readonly idleEndsDigest?: string | undefined;
  /** Some of the topics that have received records within that time. */
  readonly writtenTopics: readonly string[];
}

/**
 * An ACL, a quota or a schema registry config that a mirror has written. Like a `TopicCopy`, it is kept when its mirror is
 * deleted. A promotion deletes it, so that the setting no longer follows the source.
 */
export interface CopiedSetting {
  readonly sourceClusterId: string;
  readonly kind: 'acls' | 'quotas' | 'schemas';
  readonly key: string;
  readonly value: string;
}

export interface CopiedPartition extends TopicPartition {
  readonly copy: TopicCopy;
}

type Entry = Definition | TopicCopy | PartitionState | NodeReport | CopiedSetting;
export type Change = readonly [key: string, value: Entry | null];

export const keys = {
  mirror: (name: string) => `mirror/${name}`,
  copy: ({ sourceClusterId, topic }: Pick<TopicCopy, 'sourceClusterId' | 'topic'>) => `copy/${sourceClusterId}/${topic}`,
  partition: ({ copy, partition }: CopiedPartition) => `partition/${copy.id}/${partition}`,
  report: ({ id }: Definition, nodeId: number) => `report/${id}/${nodeId}`,
  setting: ({ sourceClusterId, kind, key }: Omit<CopiedSetting, 'value'>) =>
    `setting/${hash('sha256', JSON.stringify([sourceClusterId, kind, key]), 'base64url')}`,
};

/** Keeps an update below the size limit of a batch. */
const changesPerUpdateMax = 500;

export class MirrorStore {
  readonly #state: StateTopic<Entry>;
  /** The entries by the first part of their key, so that listing mirrors does not scan thousands of settings. */
  readonly #byKind = new Map<string, Map<string, Entry>>();

  constructor(ports: StateTopicPorts) {
    this.#state = new StateTopic(ports, mirrorsTopic, (key, value) => {
      const prefix = key.slice(0, key.indexOf('/') + 1);
      const entries = this.#byKind.getOrInsertComputed(prefix, () => new Map<string, Entry>());
      if (value === undefined) entries.delete(key);
      else entries.set(key, value);
    });
  }

  /** Whether this node does each mirror's cluster-wide work. */
  get isCoordinator(): boolean {
    return this.#state.isLeader;
  }

  sync(): Promise<void> {
    return this.#state.sync();
  }

  /** `decide` reads this store, and may run several times. The changes are atomic with what it has read. */
  update(decide: () => readonly Change[]): Promise<void> {
    return this.#state.update(() => ({ changes: decide(), result: undefined }));
  }

  /** For any number of independent changes. `decide` returns those that are still to be made. */
  async updateInSteps(decide: () => readonly Change[]): Promise<void> {
    for (let left = decide().length; left > 0; left -= changesPerUpdateMax)
      await this.update(() => decide().slice(0, changesPerUpdateMax));
  }

  mirrors(): readonly Definition[] {
    return this.#all<Definition>('mirror/');
  }

  mirror(name: string): Definition | undefined {
    return this.#get(keys.mirror(name));
  }

  /** Undefined once the mirror is deleted. */
  stateOf({ name, id }: Definition): MirrorState | undefined {
    const current = this.mirror(name);
    return current?.id === id ? current.state : undefined;
  }

  /** Whether the mirror is copying. */
  isActive(mirror: Definition): boolean {
    const state = this.stateOf(mirror);
    return state === 'running' || state === 'draining';
  }

  copies(): readonly TopicCopy[] {
    return this.#all<TopicCopy>('copy/');
  }

  copy(sourceClusterId: string, topic: string): TopicCopy | undefined {
    return this.#get(keys.copy({ sourceClusterId, topic }));
  }

  copiesOf({ id }: Definition): readonly TopicCopy[] {
    return this.copies().filter(({ mirrorId }) => mirrorId === id);
  }

  partitionsOf(mirror: Definition): readonly CopiedPartition[] {
    return this.copiesOf(mirror).flatMap((copy) =>
      copy.startOffsets.map((_, partition) => ({ copy, topic: copy.topic, partition })),
    );
  }

  partition(partition: CopiedPartition): PartitionState {
    return this.#get(keys.partition(partition)) ?? {};
  }

  report(mirror: Definition, nodeId: number): NodeReport {
    return this.#get(keys.report(mirror, nodeId)) ?? { isHalted: false, problems: [] };
  }

  /** The values that mirrors of this source have written, by key. */
  copiedSettings(mirror: Definition, kind: CopiedSetting['kind']): ReadonlyMap<string, string> {
    return new Map(this.#settingsOf(mirror).flatMap((each) => (each.kind === kind ? [[each.key, each.value]] : [])));
  }

  /** Forgets which settings came from the mirror's source, so that no mirror changes or deletes them any more. */
  releaseSettings(mirror: Definition): Promise<void> {
    return this.updateInSteps(() => this.#settingsOf(mirror).map((each) => [keys.setting(each), null]));
  }

  #settingsOf({ sourceClusterId }: Definition): readonly CopiedSetting[] {
    return this.#all<CopiedSetting>('setting/').filter((each) => each.sourceClusterId === sourceClusterId);
  }

  /** Deletes the reports and partition states whose mirror or copy is gone. */
  deleteOrphans(): Promise<void> {
    return this.updateInSteps(() => {
      const ids = new Set([...this.mirrors(), ...this.copies()].map(({ id }) => id));
      return [...this.#state.entries.keys()].flatMap((key): Change[] => {
        const [kind, id = ''] = key.split('/');
        return (kind === 'report' || kind === 'partition') && !ids.has(id) ? [[key, null]] : [];
      });
    });
  }

  #get<T extends Entry>(key: string): T | undefined {
    return this.#state.entries.get(key) as T | undefined;
  }

  #all<T extends Entry>(prefix: string): T[] {
    return [...(this.#byKind.get(prefix)?.values() ?? [])] as T[];
  }
}

/** The offset at which a partition's copy began, or was last restarted. */
export function startOffsetOf({ copy, partition }: CopiedPartition, { restart }: PartitionState): number {
  return restart?.offset ?? copy.startOffsets[partition] ?? 0;
}

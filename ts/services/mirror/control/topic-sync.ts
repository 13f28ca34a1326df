// Creates the local topics of a mirror, and keeps their partition counts and configs like those in the Kafka cluster that it
// copies, the *source*. coordinator.ts calls `run` every few seconds, and every step can be repeated.
//
// A mirror has one of two modes. A *link* keeps the source's offsets, so its topics are read-only for clients and follow every
// change of the source's configs. An *aggregate* produces the records anew into a writable topic, which several sources may
// share.
//
// A *copy* (`TopicCopy`) is the stored record that ties a source topic to a local one. It outlives its mirror, so that a later
// mirror of the same source continues where that one stopped. It is *partial* if the options `start` or `keepMs` leave out old
// records.

import { randomUUID } from 'node:crypto';
import { isDeepStrictEqual } from 'node:util';
import type { TopicDescription } from '@millrace/client';
import { copiesLess, type MirrorProblem } from '@millrace/protocol/admin/mirror';
import type { SourceMetadata, SourceTopic } from '../../../kafka-client/cluster.js';
import { copiedConfigs } from '../../../model/config/topic-settings.js';
import { messageOf } from '../errors.js';
import { localOffset } from '../local-logs.js';
import type { MirrorPorts, NodePorts } from '../ports.js';
import { type SourceConfigs, topicConfigsAt } from '../source/admin.js';
import { type Boundary, resultFor, sourceOffsets } from '../source/logs.js';
import { keys, type TopicCopy } from '../store.js';
import { configChanges, isCompacted, keepingOnly } from './configs.js';
import { selectedTopics } from './selection.js';

export class TopicSync {
  readonly #ports: MirrorPorts;

  constructor(ports: MirrorPorts) {
    this.#ports = ports;
  }

  /** Returns the problems of single topics, and throws those of the whole mirror. */
  async run(metadata: SourceMetadata): Promise<readonly MirrorProblem[]> {
    const { mirror, source, positions } = this.#ports;
    const selection = selectedTopics(mirror, metadata);
    if (!selection.ok) throw new Error(selection.error);
    const selected = selection.value;
    if (selected.size === 0) {
      const advice = "check the pattern, which must match whole names, and the source's ACLs";
      return [{ kind: 'warning', message: `no topic at the source matches ${mirror.topics}; ${advice}` }];
    }
    if (mirror.mode === 'aggregate') await positions.createTopic();
    const allConfigs = await topicConfigsAt(source.connection(metadata.sender), [...selected.keys()], copiedConfigs[mirror.mode]);
    const problems: MirrorProblem[] = [];
    for (const [topic, found] of selected) {
      if (!this.#isActive) break;
      try {
        const configs = allConfigs.get(topic);
        if (found.error !== undefined) throw new Error(found.error);
        if (!configs?.ok) throw new Error(configs?.error ?? 'the source did not describe its configs');
        await this.#syncTopic(topic, found, keepingOnly(mirror.keepMs, configs.value), metadata);
      } catch (error) {
        problems.push({ kind: 'retrying', topic, message: messageOf(error) });
      }
    }
    return problems;
  }

  get #isActive(): boolean {
    return this.#ports.store.isActive(this.#ports.mirror);
  }

  /**
   * `found` is the topic at the source, `local` the topic here, and a `TopicCopy` the stored record that ties the two together.
   */
  async #syncTopic(topic: string, found: SourceTopic, configs: SourceConfigs, metadata: SourceMetadata): Promise<void> {
    const { client, cluster, mirror, store } = this.#ports;
    const stored = store.copy(mirror.sourceClusterId, topic);
    const local = await this.#ensureTopic(topic, found, configs);
    const isContinued = stored?.topicId === local.topicId && stored.mode === mirror.mode;
    if (!isContinued || stored.mirrorId !== mirror.id) this.#checkOwner(local.topicId);
    const isPartial = copiesLess(mirror) && !isCompacted(configs);
    const whole = isContinued ? stored : await this.#newCopy(local, found, metadata, isPartial);
    const copy = isPartial ? { ...whole, isPartial } : whole;
    // The source's topic was deleted and created again. Each partition's copier notices that by itself, and stops. The new
    // topic's configs must not apply to the old topic's records here, so nothing more is synchronized.
    if ((copy.sourceTopicId ?? found.topicId) !== found.topicId) return this.#save(stored, copy);
    if (local.partitions.length < found.partitionsCount)
      await client.admin.createPartitions(topic, found.partitionsCount, { force: true });
    const length = Math.max(found.partitionsCount, copy.startOffsets.length);
    await this.#save(stored, { ...copy, startOffsets: Array.from({ length }, (_, index) => copy.startOffsets[index] ?? 0) });
    if (mirror.mode !== 'link') return;
    const changes = configChanges('link', configs, cluster.view.configsOf(topic) ?? {}, cluster.view.topicDefaults);
    if (Object.keys(changes).length > 0 || cluster.view.configsOf(topic)?.['mirror.link'] !== 'true')
      await client.admin.alterTopicConfigs(topic, { ...changes, 'mirror.link': 'true' });
  }

  async #ensureTopic(topic: string, found: SourceTopic, source: SourceConfigs): Promise<TopicDescription> {
    const { client, cluster, mirror } = this.#ports;
    const isLink = mirror.mode === 'link';
    const configs = {
      ...configChanges(mirror.mode, source, {}, cluster.view.topicDefaults),
      ...(isLink && { 'read.only': 'true', 'mirror.link': 'true' }),
    };
    const local = await client.admin.ensureTopic(topic, { partitions: found.partitionsCount, configs });
    if (local === undefined) throw new Error('the topic could not be created');
    // `cluster.view` is this node's copy of the metadata, and may still lack a topic that was created just now.
    const isReadOnly = (cluster.view.configsOf(topic) ?? configs)['read.only'] === 'true';
    if (isLink && !isReadOnly)
      throw new Error('a writable topic of this name already exists here; delete it, or leave it out of --topics');
    if (!isLink && isReadOnly) throw new Error('the topic of this name here is read-only, so nothing can be aggregated into it');
    return local;
  }

  /** A link has its topic to itself, and one source topic is aggregated only once. */
  #checkOwner(topicId: string): void {
    const { mirror, store } = this.#ports;
    for (const copy of store.copies()) {
      const isRival = copy.topicId === topicId && (mirror.mode === 'link' || copy.sourceClusterId === mirror.sourceClusterId);
      const owner = isRival ? store.mirrors().find(({ id, state }) => id === copy.mirrorId && state !== 'promoted') : undefined;
      if (owner !== undefined && owner.id !== mirror.id) throw new Error(`the mirror ${owner.name} already copies to this topic`);
    }
  }

  async #newCopy(local: TopicDescription, found: SourceTopic, metadata: SourceMetadata, isPartial: boolean): Promise<TopicCopy> {
    const { client, clock, mirror, source } = this.#ports;
    const { id: mirrorId, mode, sourceClusterId } = mirror;
    const { name: topic, topicId } = local;
    for (const { partition } of mode === 'link' ? local.partitions : [])
      if ((await localOffset(client.admin, { topic, partition }, 'end')) > 0)
        throw new Error('a topic of this name with other records already exists here; delete it, or leave it out of --topics');
    const partitions = Array.from({ length: found.partitionsCount }, (_, partition) => ({ topic, partition }));
    const offsetsAt = async (boundary: Boundary) => {
      const found = await sourceOffsets(source, metadata, partitions, boundary);
      return partitions.map((each) => resultFor(found, each));
    };
    const keptMs = clock.wallMs() - (mirror.keepMs ?? Number.POSITIVE_INFINITY);
    // `start` is the time from which records are copied. `end` stands for the time when the mirror was created, and not for now,
    // so that a topic that appears at the source later loses no record.
    const start = mirror.start === 'end' ? Math.max(mirror.createdMs, keptMs) : (mirror.start ?? keptMs);
    // A whole copy starts at the source's log start. A partial one starts at the first record from the time `start` on, but at
    // most at the last stable offset, so that it has all records of the transactions that are open. If no record is that recent,
    // the lookup by time gives -1, and the last stable offset is used.
    const ends = await offsetsAt(isPartial ? 'stable' : 'start');
    const times = isPartial ? await offsetsAt(Math.max(0, start)) : [];
    const startOffsets = ends.map((end, index) => ((times[index] ?? -1) < 0 ? end : Math.min(end, times[index] as number)));
    const origin = { sourceClusterId, sourceTopicId: found.topicId, startOffsets };
    return { id: randomUUID(), mirrorId, mode, topic, topicId, ...origin, createdMs: clock.wallMs() };
  }

  async #save(stored: TopicCopy | undefined, changed: TopicCopy): Promise<void> {
    const { mirror, store } = this.#ports;
    // `cutOverOffsets` has the partitions' ends from when an earlier mirror of this topic was ended to make it writable. They are
    // outdated once copying continues.
    const { cutOverOffsets: _, ...copy } = { ...changed, mirrorId: mirror.id };
    if (isDeepStrictEqual(copy, stored)) return;
    await store.update(() => {
      this.#checkOwner(copy.topicId);
      if (!this.#isActive || store.copy(copy.sourceClusterId, copy.topic) !== stored)
        throw new Error('the mirror has just changed');
      return [[keys.copy(copy), copy]];
    });
  }
}

/** Forgets the copies whose local topic was deleted. If the source still has the topic, it is copied anew. */
export async function forgetDeletedTopics({ client, cluster, store }: NodePorts): Promise<void> {
  for (const copy of store.copies()) {
    if (cluster.view.topic(copy.topic) !== undefined) continue;
    // This node's view may be behind, so the controller confirms that the name is free.
    await client.admin.createTopic(copy.topic, { partitions: 1, replicationFactor: 1, validateOnly: true });
    await store.update(() => (store.copy(copy.sourceClusterId, copy.topic) === copy ? [[keys.copy(copy), null]] : []));
  }
}

// A *promotion* ends a mirror that has copied topics, with their offsets, from another Kafka cluster (the *source*), and makes
// the read-only local topics (the *copies*) writable. Clients then *cut over*: they move to this cluster. A *failback* is the way
// back to the source. One node, the mirror's coordinator (coordinator.ts), runs the steps below.
//
// The steps of a promotion. Each is stored before the next begins and can be repeated, so a new coordinator carries on.
//
// 1. `draining`: copying continues until it is safe to cut over (cut-over.ts). A forced promotion skips this.
// 2. `promoting`: every live node reports that it has halted, with no write of copied batches (an *import*) in flight. A late
//    import could otherwise open a transaction after step 3.
// 3. Open transactions are aborted, the ends of the partitions are stored for a failback, and then the topics become writable.
// 4. The schema registry accepts new schemas, and the copied ACLs, quotas and registry configs no longer follow the source.
// 5. `promoted`: the source's credentials are dropped.

import type { MirrorFailback } from '@millrace/protocol/admin/mirror';
import { partitionKey } from '@millrace/protocol/ids';
import { invalidRequest } from '../errors.js';
import { abortOpenTransactions } from '../local-logs.js';
import type { MirrorPorts, NodePorts } from '../ports.js';
import { type Definition, keys, type TopicCopy } from '../store.js';
import { endSchemaImport } from './schema-sync.js';
import { topicSelector } from './selection.js';

/** `ignored` has the reasons against a cut-over that the operator has chosen to ignore. */
export async function endDraining({ log, mirror, store }: MirrorPorts, ignored: readonly string[]): Promise<void> {
  await store.update(() =>
    store.stateOf(mirror) === 'draining' ? [[keys.mirror(mirror.name), { ...mirror, state: 'promoting' }]] : [],
  );
  if (ignored.length > 0) log.warn({ mirror: mirror.name, ignored }, 'promoting the mirror despite the ignored obstacles');
}

/** Does nothing until every live node has halted. A fenced node leads no partition, so it cannot import. */
export async function finishPromotion(ports: MirrorPorts): Promise<void> {
  const { client, cluster, log, mirror, store } = ports;
  const { view } = cluster;
  if (view.nodes.some(({ nodeId, state }) => state !== 'fenced' && !store.report(mirror, nodeId).isHalted)) return;
  for (const copy of copiesToPromote(ports)) {
    const { topic, topicId, startOffsets } = copy;
    if (view.topic(topic)?.topicId !== topicId || view.configsOf(topic)?.['read.only'] !== 'true') continue;
    const cutOverOffsets: number[] = [];
    for (const partition of startOffsets.keys())
      cutOverOffsets.push(await abortOpenTransactions(client.admin, { copy, topic, partition }));
    // The offsets that were stored first stay, because a former coordinator may have made the topic writable since.
    await store.update(() => {
      const stored = store.copy(copy.sourceClusterId, topic);
      const isDue = stored?.id === copy.id && stored.cutOverOffsets === undefined;
      return isDue ? [[keys.copy(copy), { ...stored, mirrorId: mirror.id, cutOverOffsets }]] : [];
    });
    await client.admin.alterTopicConfigs(topic, { 'read.only': null, 'mirror.link': null });
  }
  await endSchemaImport(ports);
  await store.releaseSettings(mirror);
  const promoted = { ...mirror, source: { bootstrap: mirror.source.bootstrap }, state: 'promoted' } as const;
  await store.update(() => (store.stateOf(mirror) === 'promoting' ? [[keys.mirror(mirror.name), promoted]] : []));
  log.info({ mirror: mirror.name }, 'the mirror is promoted, and its topics are writable');
}

/**
 * A mirror that was deleted and created again takes over its former copies only after the source has described their topics. If
 * the source is lost before that, they would stay read-only. So a promotion includes the selected copies that have no mirror.
 */
function copiesToPromote({ mirror, store }: MirrorPorts): readonly TopicCopy[] {
  const isSelected = topicSelector(mirror);
  const mirrorIds = new Set(store.mirrors().map(({ id }) => id));
  return store.copies().filter(({ mirrorId, mode, sourceClusterId, topic }) => {
    if (mirrorIds.has(mirrorId)) return mirrorId === mirror.id;
    return mode === 'link' && sourceClusterId === mirror.sourceClusterId && isSelected(topic);
  });
}

/**
 * Returns what is needed to go back to the source: where each partition was cut over, and the group offsets that are valid there.
 */
export async function planFailback({ client, cluster, store }: NodePorts, mirror: Definition): Promise<MirrorFailback> {
  if (mirror.state !== 'promoted')
    throw invalidRequest(`the mirror ${mirror.name} is not promoted, so its source still has everything`);
  const copies = store.copiesOf(mirror).filter(({ topic, topicId }) => cluster.view.topic(topic)?.topicId === topicId);
  const partitions = copies.flatMap(({ topic, cutOverOffsets }) => {
    if (cutOverOffsets === undefined)
      throw invalidRequest(`the mirror ${mirror.name} was promoted without storing its cut-over offsets`);
    return cutOverOffsets.map((offset, partition) => ({ topic, partition, offset }));
  });
  const cutOver = new Map(partitions.map((each) => [partitionKey(each), each.offset]));
  const groups = [];
  for (const { groupId, type } of await client.admin.listGroups()) {
    for (const [topic, offsets] of type === 'share' ? [] : await client.admin.fetchOffsets(groupId)) {
      for (const [partition, { offset }] of offsets) {
        const end = cutOver.get(partitionKey({ topic, partition }));
        if (end !== undefined) groups.push({ groupId, topic, partition, offset: Math.min(offset, end) });
      }
    }
  }
  return { partitions, groups };
}

// Copies consumer groups' committed offsets from another Kafka cluster, the *source*, to this one ("here"). It serves a *link*: a
// mirror whose local topics, the *copies*, have the same records at the same offsets as the source's. Consumers can then *cut
// over*, that is, move to this cluster and continue where they were.
//
// `compare` reads the offsets on both sides. It returns *findings*, the reasons why a cut-over is not safe yet, and a function
// `copy` that writes the offsets here. A status request (status.ts) uses only the findings. The one node that manages the mirror
// (coordinator.ts) also calls `copy`, every few seconds.
//
// 1. An offset is capped at the end of the local partition. Say a group is at 120 at the source, and only offsets below 100 have
//    been copied. If the source is lost and an operator makes the topic writable here, new records start at 100. A group at 120
//    would skip twenty of them, so it gets 100.
// 2. A group that has members here is never changed, because Kafka's protocol rejects a commit from outside the group.
// 3. An offset is written only if it has changed at the source, or is missing here. Say a group has moved here and advanced from
//    100 to 150. While its consumers restart, it has no members, and the source's 100 must not overwrite the 150. What was last
//    seen is kept only in memory, so a node that takes over the mirror writes every differing offset once.
// 4. The leader epoch of a committed offset is left out, because the source's epochs mean nothing here.

import { MillraceError } from '@millrace/client';
import { slicesOf } from '@millrace/common/collections';
import type { MirrorProblem } from '@millrace/protocol/admin/mirror';
import { partitionKey } from '@millrace/protocol/ids';
import type { SourceMetadata } from '../../../kafka-client/cluster.js';
import { messageOf } from '../errors.js';
import { localEnds } from '../local-logs.js';
import type { MirrorPorts } from '../ports.js';
import { type CommittedOffset, committedOffsetsAt, groupsAt, type SourceGroup } from '../source/admin.js';
import { type Comparison, type Finding, groupProblemPrefix, listed, type Progress } from './cut-over.js';
import { isRecreated } from './progress.js';
import { groupSelector } from './selection.js';

type Offsets = ReadonlyMap<string, number>;

/** An offset at the source, with the group's offset here for the same partition. */
interface ComparedOffset extends CommittedOffset {
  readonly local: number | undefined;
}

const groupsMax = 10_000;
const concurrentGroupsMax = 16;
/** The protocol types of groups whose members read topics. Those of Connect workers, for example, do not. */
const consumingProtocols = ['consumer', 'streams', 'share'];

const nameOf = (groupId: string) => `the group ${groupId.slice(0, 200)}`;

export class GroupSync {
  readonly #ports: MirrorPorts;
  readonly #isSelected: (groupId: string) => boolean;
  /** By group and partition: the source's offsets, after capping, at the previous `copy`. See rule 3. */
  readonly #lastSeen = new Map<string, Offsets>();

  constructor(ports: MirrorPorts) {
    this.#ports = ports;
    this.#isSelected = groupSelector(ports.mirror);
  }

  async compare(metadata: SourceMetadata, progress: Progress, signal?: AbortSignal): Promise<Comparison> {
    const sourceEnds = new Map(
      progress.partitions.map((each) => [partitionKey(each), each.sourceEnd ?? Number.MAX_SAFE_INTEGER]),
    );
    const all = await this.#listGroups(metadata);
    const shareGroups = all.filter(({ protocolType }) => protocolType === 'share').map(({ groupId }) => groupId);
    const consumerGroups = all.filter(({ protocolType }) => protocolType !== 'share');
    const findings: Finding[] = [];
    const groups = new Map<string, readonly ComparedOffset[] | Error>();
    const compareGroup = async (group: SourceGroup) => {
      const compared = await this.#compareGroup(group, sourceEnds).catch((error) => new Error(messageOf(error)));
      groups.set(group.groupId, compared instanceof Error ? compared : compared.offsets);
      if (!(compared instanceof Error)) findings.push(...compared.findings);
      else findings.push({ reason: 'group-offsets', message: `cannot compare ${nameOf(group.groupId)}: ${compared.message}` });
    };
    for (const slice of slicesOf(consumerGroups, concurrentGroupsMax)) {
      signal?.throwIfAborted();
      await Promise.all(slice.map(compareGroup));
    }
    for (const groupId of shareGroups)
      findings.push({ reason: 'group-offsets', message: `${nameOf(groupId)} is a share group, whose state cannot be copied` });
    const { groups: pattern } = this.#ports.mirror;
    const notes = pattern === undefined ? [] : [`only the groups that match ${listed([pattern])} are checked and copied`];
    return { findings, notes, copy: () => this.#copy(metadata, groups) };
  }

  async #listGroups({ brokers }: SourceMetadata): Promise<readonly SourceGroup[]> {
    const groups = new Map<string, SourceGroup>();
    for (const broker of brokers) {
      for (const group of await groupsAt(this.#ports.source, broker, this.#isSelected)) groups.set(group.groupId, group);
      if (groups.size > groupsMax) throw new Error(`more than ${groupsMax} groups match; select fewer with --groups`);
    }
    return [...groups.values()];
  }

  async #compareGroup({ groupId, broker, protocolType, hasMembers }: SourceGroup, sourceEnds: Offsets) {
    const { client, source } = this.#ports;
    const { offsets: all, isStable } = await committedOffsetsAt(source.connection(broker), groupId);
    const mirrored = all.filter((each) => sourceEnds.has(partitionKey(each)));
    const local = mirrored.length === 0 ? undefined : await client.admin.fetchOffsets(groupId);
    const offsets = mirrored.map((each) => ({ ...each, local: local?.get(each.topic)?.get(each.partition)?.offset }));
    const findings: Finding[] = [];
    // A group whose offsets are all in topics that are not mirrored does not matter for the cut-over. A group without any offsets
    // is still checked, because it may be reading a mirrored topic and not have committed yet.
    if (mirrored.length === 0 && all.length > 0) return { offsets, findings };
    if (hasMembers && consumingProtocols.includes(protocolType))
      findings.push({ reason: 'active-groups', message: `${nameOf(groupId)} has members` });
    if (!isStable) findings.push({ reason: 'transactions', message: `a transaction has offsets of ${nameOf(groupId)} pending` });
    // Only an offset that is lower here is a finding. A higher one means that the group already consumes from this cluster.
    const behind = offsets.find((each) => (each.local ?? -1) < Math.min(each.offset, sourceEnds.get(partitionKey(each)) ?? 0));
    if (behind !== undefined) {
      const message = `${nameOf(groupId)} is at offset ${behind.offset} at the source, and at ${behind.local ?? 'none'} here`;
      findings.push({ reason: 'group-offsets', topic: behind.topic, partition: behind.partition, message });
    }
    return { offsets, findings };
  }

  async #copy(metadata: SourceMetadata, groups: ReadonlyMap<string, readonly ComparedOffset[] | Error>) {
    const ends = await this.#copiedEnds(metadata).catch((error: unknown) => {
      throw new Error(`${groupProblemPrefix}groups are not copied: ${messageOf(error)}`);
    });
    const problems: MirrorProblem[] = [];
    for (const [groupId, offsets] of groups) {
      const subject = `${groupProblemPrefix}${nameOf(groupId)} are not copied`;
      try {
        if (offsets instanceof Error) throw offsets;
        if (!(await this.#commit(groupId, cappedAt(ends, offsets))))
          problems.push({ kind: 'warning', message: `${subject} while it has members here` });
      } catch (error) {
        problems.push({ kind: 'retrying', message: `${subject}: ${messageOf(error)}` });
      }
    }
    for (const groupId of this.#lastSeen.keys()) if (!groups.has(groupId)) this.#lastSeen.delete(groupId);
    return problems;
  }

  /**
   * Returns the end of each local partition. It leaves out those in which an offset may name a different record than at the
   * source: the topic was deleted and created again on either side, or copying has stopped with an error that needs an operator.
   */
  async #copiedEnds(metadata: SourceMetadata): Promise<Offsets> {
    const { client, cluster, mirror, store } = this.#ports;
    const all = await localEnds(client.admin, store.copiesOf(mirror));
    const ends = new Map<string, number>();
    for (const each of store.partitionsOf(mirror)) {
      const isReplaced = cluster.view.topic(each.topic)?.topicId !== each.copy.topicId;
      if (isRecreated(each, metadata) || isReplaced || store.partition(each).stop !== undefined) continue;
      const end = all.get(partitionKey(each));
      if (end === undefined) throw new Error(`${partitionKey(each)} has no leader here`);
      ends.set(partitionKey(each), end);
    }
    return ends;
  }

  /** Returns false if there is something to write, but the group has members. */
  async #commit(groupId: string, offsets: readonly ComparedOffset[]): Promise<boolean> {
    const { client, store, mirror } = this.#ports;
    if (offsets.length === 0) return true;
    const lastSeen = this.#lastSeen.get(groupId);
    const changed = offsets
      .filter(
        (each) => each.local === undefined || (each.offset !== each.local && each.offset !== lastSeen?.get(partitionKey(each))),
      )
      .map(({ topic, partition, offset }) => ({ topic, partition, offset }));
    let isWritten = true;
    try {
      // `promoted` means that an operator has ended the mirror, so the groups here no longer follow the source.
      if (changed.length > 0 && store.stateOf(mirror) !== 'promoted') await client.admin.commitOffsets(groupId, changed);
    } catch (error) {
      if (!(error instanceof MillraceError && error.code === 'non-empty-group')) throw error;
      isWritten = false;
    }
    this.#lastSeen.set(groupId, new Map(offsets.map((each) => [partitionKey(each), each.offset])));
    return isWritten;
  }
}

function cappedAt(ends: Offsets, offsets: readonly ComparedOffset[]): readonly ComparedOffset[] {
  return offsets.flatMap((each) => {
    const end = ends.get(partitionKey(each));
    return end === undefined ? [] : [{ ...each, offset: Math.min(each.offset, end) }];
  });
}

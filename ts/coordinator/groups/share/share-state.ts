// The coordinator's side of share partitions. It stores what a partition's leader writes, and decides only which leader may
// write: opening a state, or resetting it, gives it a new state epoch, and that fences the previous writer.
//
// A *share partition* is one partition as consumed by one share group (KIP-932). The partition's leader hands out its records and
// tracks which are unfinished. It saves that state here, in the group's part of `__consumer_offsets`, so that the next leader can
// continue. A *page* is a further record, in which the leader has *parked* unfinished records that wait out a delay.

import { failed, ok } from '@millrace/common/result';
import type { TopicId } from '@millrace/protocol/ids';
import type { GroupRejection, GroupRequest, GroupResponse } from '../../../model/groups/group-requests.js';
import { partitionKeyOf, type SharedPartition } from '../../../model/groups/share-records.js';
import type { DescribedShareOffset, ShareOperations } from '../../../model/groups/share-requests.js';
import { hasMembers, typeOf, wrongType } from '../machine/group.js';
import { offsetsMaxOf } from '../machine/settings.js';
import type { StepContext } from '../machine/step-context.js';
import { ensureModernGroup } from '../modern/migration.js';
import { isStorableCount, isValidPage, isValidShareState, type StoredShare, storedRangeSize } from '../records/share-state.js';

type Operation = keyof ShareOperations;
type Request<V extends Operation> = ShareOperations[V]['request'];
export type ShareRequest = Extract<GroupRequest, { readonly operation: Operation }>;

const tooManyPartitions: GroupRejection = { error: 'policy-violation', message: 'The share group has too many partitions.' };
const tooManyRanges: GroupRejection = { error: 'policy-violation', message: 'The state does not fit in a record.' };
const notEmpty: GroupRejection = { error: 'non-empty-group', message: 'The group is not empty. Stop its members first.' };

export function handleShareRequest(context: StepContext, request: ShareRequest): GroupResponse {
  if (request.operation === 'alterShareOffsets') return alterOffsets(context, request);
  if (typeOf(context.group) !== 'share') return failed(wrongType(request.groupId, 'share'));
  switch (request.operation) {
    case 'openShareState':
      return open(context, request);
    case 'readSharePage':
      return readPage(context, request);
    case 'writeShareState':
      return write(context, request);
    case 'describeShareOffsets':
      return ok(describeOffsets(context));
    case 'deleteShareOffsets':
      return hasMembers(context.group) ? failed(notEmpty) : ok(forgetShareTopics(context, request.topicIds));
  }
}

/** Removes the state of these topics, and returns those that had any. */
export function forgetShareTopics(context: StepContext, topicIds: readonly TopicId[]): readonly TopicId[] {
  const wanted = new Set(topicIds);
  const tombstones = context.group.stored.shares.tombstones(wanted);
  for (const tombstone of tombstones) context.record(tombstone);
  return [...new Set(tombstones.map(({ topicId }) => topicId))];
}

function open(context: StepContext, request: Request<'openShareState'>): GroupResponse<'openShareState'> {
  const { leaderEpoch } = request;
  if (!isStorableCount(leaderEpoch))
    return failed({ error: 'invalid-request', message: `The leader epoch ${leaderEpoch} is out of range.` });
  const stored = context.group.stored.shares.get(request);
  const rejection = rejectionOfPartitions(context, [request]);
  if (rejection !== undefined) return failed(rejection);
  if (stored !== undefined && leaderEpoch < stored.leaderEpoch) return failed({ error: 'fenced-leader-epoch' });
  const stateEpoch = nextStateEpoch(context, stored);
  const state = stored?.state;
  store(context, request, { leaderEpoch, stateEpoch, version: 0, state });
  return ok({ stateEpoch, state, pages: context.group.stored.shares.pageSummaries(request) });
}

function readPage({ group }: StepContext, request: Request<'readSharePage'>): GroupResponse<'readSharePage'> {
  const { shares } = group.stored;
  const page = shares.get(request)?.stateEpoch === request.stateEpoch ? shares.page(request, request.id) : undefined;
  return page === undefined ? failed({ error: 'fenced-state-epoch' }) : ok(page);
}

/**
 * Stores the leader's state. A leader may retry a write, whose first attempt can then arrive after a later write. So a `version`
 * that is not above the stored one succeeds without a change.
 */
function write(context: StepContext, request: Request<'writeShareState'>): GroupResponse<'writeShareState'> {
  const { stateEpoch, version, state, parked = [], unparkedIds = [] } = request;
  const stored = context.group.stored.shares.get(request);
  if (stored?.stateEpoch !== stateEpoch) return failed({ error: 'fenced-state-epoch' });
  if (!isValidShareState(state) || !parked.every((page) => isValidPage(page.state)))
    return failed({ error: 'invalid-request', message: 'The state has ranges out of order, or a number out of range.' });
  if (state.unfinished.length * storedRangeSize > context.settings.groupSizeMax) return failed(tooManyRanges);
  if (version <= stored.version) return ok(undefined);
  // Write new pages first, then the state, and delete old pages last. Wherever a crash cuts these records off, each unfinished
  // record is then still in the state or in a page.
  for (const page of parked) store(context, request, { ...stored, state: page.state }, page.id);
  store(context, request, { ...stored, version, state });
  for (const id of unparkedIds) store(context, request, undefined, id);
  return ok(undefined);
}

function alterOffsets(
  context: StepContext,
  { offsets, isOnlyMissing }: Request<'alterShareOffsets'>,
): GroupResponse<'alterShareOffsets'> {
  const isActive = !isOnlyMissing && typeOf(context.group) === 'share' && hasMembers(context.group);
  const rejection = isActive ? notEmpty : (rejectionOfPartitions(context, offsets) ?? ensureModernGroup(context, 'share'));
  if (rejection !== undefined) return failed(rejection);
  // A partition that is listed twice gets one record, with its last offset.
  for (const offset of new Map(offsets.map((each) => [partitionKeyOf(each), each])).values()) {
    const stored = context.group.stored.shares.get(offset);
    if (isOnlyMissing && stored?.state !== undefined) continue;
    const fences = { leaderEpoch: stored?.leaderEpoch ?? -1, stateEpoch: nextStateEpoch(context, stored), version: 0 };
    for (const [id] of context.group.stored.shares.pageSummaries(offset)) store(context, offset, undefined, id);
    store(context, offset, { ...fences, state: { nextOffset: offset.startOffset, unfinished: [], leaderEpoch: undefined } });
  }
  return ok(undefined);
}

/** Omits a deleted topic whose state is left over, because the coordinator was moving at the time. */
function describeOffsets({ group, cluster, now }: StepContext): readonly DescribedShareOffset[] {
  const offsets = group.stored.shares.progress(now.wallMs).flatMap(({ nextOffset, unfinishedCount, ...progress }) => {
    const topic = cluster.topicById(progress.topicId)?.name;
    return topic === undefined
      ? []
      : [{ topic, ...progress, finishedCount: nextOffset - progress.startOffset - unfinishedCount }];
  });
  return offsets.sort((a, b) => (a.topic === b.topic ? a.partition - b.partition : a.topic < b.topic ? -1 : 1));
}

/** Checks that the group may have state for these partitions. The caller's metadata may be ahead of this node's. */
function rejectionOfPartitions(
  { group, cluster, settings }: StepContext,
  partitions: readonly SharedPartition[],
): GroupRejection | undefined {
  const { shares } = group.stored;
  if (partitions.some(({ topicId, partition }) => partition >= (cluster.topicById(topicId)?.partitionsCount ?? 0)))
    return { error: 'coordinator-not-available', message: 'The coordinator does not know the partition.' };
  const addedCount = new Set(partitions.filter((each) => shares.get(each) === undefined).map(partitionKeyOf)).size;
  return addedCount > 0 && shares.count + addedCount > offsetsMaxOf(settings, group.groupId) ? tooManyPartitions : undefined;
}

/** Follows the clock, so that a state that was deleted and created again does not repeat the epoch of a former writer. */
function nextStateEpoch({ now }: StepContext, stored: StoredShare | undefined): number {
  return Math.max((stored?.stateEpoch ?? 0) + 1, now.wallMs);
}

function store(context: StepContext, { topicId, partition }: SharedPartition, stored: StoredShare | undefined, page = 0): void {
  context.record({ kind: 'share-state', groupId: context.group.groupId, topicId, partition, page, stored });
}

// Tracks the requests of a group of request servers one by one, so that a partition can move while some of its requests still
// run.
//
//   offsets │ … 17     │ 18           │ 19 … 93  │ 94           │ 95 96    │ 97 …
//   state   │ finished │ running on A │ finished │ running on B │ finished │ not started
//                        ▲                                                   ▲
//                        committed offset                                    next
//
// Here server A has handed the partition to B, and still runs request 18. A reports when that has finished. If A falls silent
// instead, the request is abandoned, and B runs it. All but the committed offset is stored as that offset's metadata.
//
// Invariants:
// 1. Every request below the committed offset is finished, so a consumer that ignores the metadata only repeats requests.
// 2. A request below `next` is finished or listed, and only a report that it has finished removes it from the list. A commit that
//    is lost, repeated or late can therefore repeat a request, but cannot skip one.
// 3. Only the partition's owner moves `next`, or its previous owner until a successor has read it.
// 4. The metadata fits in `offset.metadata.max.bytes`. If the list would not, `next` stays behind.
//
// This serves Millrace's request/reply feature (docs/request-reply.md). There, a *request* is a record in a topic, and a *server*
// is a member of a consumer group that runs many of them at once. A single committed offset cannot say which of those have
// finished, so servers send `commitProgress` instead.

import { appendTo } from '@millrace/common/collections';
import { failed, ok } from '@millrace/common/result';
import { isOffset, type Offset } from '@millrace/protocol/offset';
import { sessionTimeouts } from '@millrace/protocol/services';
import type { CommittedOffset, GroupResponse } from '../../../model/groups/group-requests.js';
import type {
  CommitProgressRequest,
  NextRequest,
  ReportedProgress,
  StoredProgress,
} from '../../../model/groups/request-progress.js';
import { renewSession } from '../modern/membership.js';
import { holds } from '../modern/partitions.js';
import { typeOf, wrongType } from './group.js';
import { toStoredOffset, unlessStale } from './offsets.js';
import { offsetsMaxOf } from './settings.js';
import type { StepContext } from './step-context.js';

interface Progress {
  readonly next: NextRequest;
  /** The server that owned the partition last. */
  readonly ownerId: string;
  /** The server of each unfinished request, by offset. */
  readonly unfinished: Map<number, string>;
}

/** The stored metadata that one request may work through. It bounds the time of a step and the size of a response. */
const stepSizeMax = 16 << 10;
const noServer = '';
const nothingStored: StoredProgress = { abandoned: [], elsewhereCount: 0, lost: [] };

export function commitProgress(context: StepContext, request: CommitProgressRequest): GroupResponse<'commitProgress'> {
  const { group, settings, now } = context;
  const { modern, offsetsCount } = group.stored;
  const { memberId, topic, partitions } = request;
  if (typeOf(group) === 'share') return failed(wrongType(group.groupId, 'consumer'));
  const addedCount = partitions.filter(({ partition }) => group.stored.offset(topic, partition) === undefined).length;
  if (offsetsCount + addedCount > offsetsMaxOf(settings, group.groupId)) return failed({ error: 'invalid-commit-offset-size' });
  // A commit that arrives in the last quarter of its server's timeout may have been delayed by a stall of the coordinator. The
  // other servers' commits would then be delayed too, so this response declares none of their requests abandoned.
  const isLate = (group.servers.get(request.serverId) ?? Number.POSITIVE_INFINITY) - now.monotonicMs < request.timeoutMs / 4;
  if (!renewServer(context, request)) return failed({ error: 'group-max-size-reached' });
  const isMember = modern?.members.has(memberId) === true;
  if (isMember) renewSession(context, modern, memberId);
  else group.activeAtMs = now.monotonicMs;
  const results: StoredProgress[] = [];
  let size = 0;
  for (const reported of partitions) {
    size += group.stored.offset(topic, reported.partition)?.metadata.length ?? 0;
    results.push(commitPartition(context, request, reported, isLate));
    if (size > stepSizeMax) break;
  }
  return ok({ isMember, partitions: results });
}

/** Returns false if the group has too many servers. */
function renewServer(
  { group: { servers }, settings, now }: StepContext,
  { serverId, timeoutMs }: CommitProgressRequest,
): boolean {
  servers.delete(serverId);
  for (const [id, deadlineMs] of servers) {
    if (deadlineMs + sessionTimeouts.defaultMs > now.monotonicMs) break;
    servers.delete(id);
  }
  if (servers.size >= 2 * settings.modernMembersMax.consumer) return false;
  servers.set(serverId, now.monotonicMs + timeoutMs);
  return true;
}

/**
 * Deadlines are only in memory. A server that has not reported since this coordinator loaded the group gets `timeoutMs`, the
 * timeout of the calling server, counted from that load.
 */
function isAlive({ group, now }: StepContext, serverId: string, timeoutMs: number): boolean {
  return serverId !== noServer && now.monotonicMs < (group.servers.get(serverId) ?? group.loadedAtMs + timeoutMs);
}

function commitPartition(
  context: StepContext,
  request: CommitProgressRequest,
  reported: ReportedProgress,
  isLate: boolean,
): StoredProgress {
  const { groupId, stored } = context.group;
  const { memberId, serverId, timeoutMs, topic, topicId } = request;
  const { partition } = reported;
  const current = stored.modern?.currentOf(memberId);
  const isOwner = current !== undefined && [current.assigned, current.revoking].some((held) => holds(held, topicId, partition));
  const committed = unlessStale(stored.offset(topic, partition), topicId);
  // The ACLs were checked for the topic's name, so nothing is stored unless the topic ID belongs to that name.
  const isNamed = context.cluster.topicById(topicId)?.name === topic;
  const before = committed === undefined ? (isOwner && isNamed ? initialProgress(reported) : undefined) : decode(committed);
  if (before === undefined) return nothingStored;
  const progress = update(before, { ...reported, serverId, isOwner }, context.settings.offsetMetadataMax);
  const commit = encode(progress);
  const isChanged = commit.offset !== committed?.offset || commit.metadata !== committed.metadata;
  if (isChanged && isNamed && progress.ownerId !== noServer)
    context.record({
      kind: 'offset',
      groupId,
      topic,
      partition,
      committed: toStoredOffset(context, { partition, ...commit }, { topicId }),
    });
  const { next, unfinished } = progress;
  const ofOthers = [...unfinished].filter(([, id]) => id !== serverId);
  const abandoned = ofOthers.flatMap(([offset, id]) => (isLate || isAlive(context, id, timeoutMs) ? [] : offset));
  const isLost = (offset: number) => progress.ownerId !== serverId && offset < next.offset && unfinished.get(offset) !== serverId;
  return {
    next,
    abandoned: abandoned.sort(ascending),
    elsewhereCount: ofOthers.length - abandoned.length,
    lost: reported.running.filter(isLost),
  };
}

const ascending = (a: number, b: number) => a - b;

function initialProgress({ next, running }: ReportedProgress): Progress | undefined {
  return next && { next: { offset: Math.min(next.offset, ...running) as Offset }, ownerId: noServer, unfinished: new Map() };
}

function update(before: Progress, report: ReportedProgress & { serverId: string; isOwner: boolean }, sizeMax: number): Progress {
  const { serverId, isOwner, next = before.next } = report;
  const { unfinished } = before;
  const running = new Set(report.running);
  for (const offset of report.finished) unfinished.delete(offset);
  for (const [offset, id] of unfinished) if (id === serverId && !running.has(offset)) unfinished.set(offset, noServer);
  if (!isOwner && before.ownerId !== serverId) return before;
  const claims = [...running].filter((offset) => offset < next.offset).sort(ascending);
  // Halve the number of running requests that are listed until the metadata fits. `next` stops at the first one that is left out.
  for (let count = claims.length; ; count >>= 1) {
    const unlisted = claims.slice(count).find((offset) => !unfinished.has(offset)) as Offset | undefined;
    const progress = {
      next: unlisted === undefined ? next : { offset: unlisted },
      ownerId: serverId,
      unfinished: new Map([...unfinished, ...claims.slice(0, count).map((offset) => [offset, serverId] as const)]),
    };
    if (count === 0 || encode(progress).metadata.length + headerGrowthMax <= sizeMax) return progress;
  }
}

/** Room for a longer ID and larger numbers before the lists. */
const headerGrowthMax = 80;

/**
 * The metadata is "requests OFFSET NEXT EPOCH OWNER", followed by " SERVER:GAP,GAP,…" for each server. A gap is the distance from
 * the previous offset in base 36, and is empty for 1. OFFSET repeats the committed offset, because a tool may move that and keep
 * the metadata.
 */
function encode({ next, ownerId, unfinished }: Progress): NextRequest & { readonly metadata: string } {
  const sorted = [...unfinished].sort(([a], [b]) => a - b);
  const offset = Math.min(next.offset, sorted[0]?.[0] ?? next.offset) as Offset;
  const byServer = new Map<string, number[]>();
  for (const [each, id] of sorted) appendTo(byServer, id, each);
  const lists = Array.from(byServer, ([id, all]) => ` ${id}:${all.map((each, at) => encodeGap(each - (all[at - 1] ?? offset)))}`);
  const metadata = `requests ${offset} ${next.offset} ${next.leaderEpoch ?? ''} ${ownerId}${lists.join('')}`;
  return { offset, leaderEpoch: offset === next.offset ? next.leaderEpoch : undefined, metadata };
}

const encodeGap = (gap: number) => (gap === 1 ? '' : gap.toString(36));

const format = /^requests (\d+) (\d+) (\d{0,9}) (\w+)((?: \w*:[0-9a-z,]*)*)$/;

/** Any client can commit any metadata. If it is not valid, nothing from the committed offset on has started. */
function decode({ offset, leaderEpoch, metadata }: CommittedOffset): Progress {
  const [, base, next, epoch, ownerId = noServer, lists = ''] = format.exec(metadata) ?? [];
  const unfinished = new Map<number, string>();
  for (const [id = noServer, gaps = ''] of lists
    .split(' ')
    .slice(1)
    .map((list) => list.split(':'))) {
    let at: number = offset;
    for (const gap of gaps.split(',')) {
      at += Number.parseInt(gap || '1', 36);
      unfinished.set(at, id);
    }
  }
  if (Number(base) !== offset || ![Number(next), ...unfinished.keys()].every(isOffset))
    return { next: { offset, leaderEpoch }, ownerId: noServer, unfinished: new Map() };
  return { next: { offset: Number(next) as Offset, leaderEpoch: epoch ? Number(epoch) : undefined }, ownerId, unfinished };
}

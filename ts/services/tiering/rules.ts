// Every change to a remote log, as a pure function of the catalog and the leader's local log. The changes that one call returns
// are written atomically. docs/internals/tiered-storage.md states the invariants.
//
// A remote log is a partition's segments in the bucket, as the catalog lists them. Its head is the entry with the log's start,
// its end and the leader epoch that may change it. A discarded segment will be deleted from the bucket. A detached one is no
// longer served, but is kept because it may be the only copy of its records.
//
// Say the remote log ends at offset 1000, and an unclean election picks a leader whose log agrees with it only up to 900. That
// leader's `takeOver` writes its epoch to the head, detaches the segments from 900 on, and continues the uploads at 900.

import type { EpochStart, Leadership, LocalLog } from '../../model/tiering.js';
import type { Change, Head, RemoteLog, Segment, StoredSegment } from './catalog.js';

/** Bounds the size of one write. A function that has more to discard continues when it is called again. */
const discardsMax = 200;
/** A consumer whose position is older than this many leader changes is not checked for divergence. */
const epochsMax = 64;

/** The head, if this leader has taken over the remote log and no later one has. */
export function ownHead({ head }: RemoteLog, { leaderEpoch }: Leadership): Head | undefined {
  return head?.leaderEpoch === leaderEpoch ? head : undefined;
}

/** Fences earlier leaders, and makes the remote log end where the local one can continue it. */
export function takeOver(remote: RemoteLog, local: LocalLog): readonly Change[] {
  const { key, head, segments, uploads } = remote;
  const { leaderEpoch } = local;
  const blank: Head = { kind: 'head', leaderEpoch, start: local.start, end: local.start, epochs: [] };
  if (head === undefined) return [[key, blank]];
  if (head.leaderEpoch > leaderEpoch || (head.leaderEpoch === leaderEpoch && head.end >= local.start)) return [];
  const common = commonEnd(head, local);
  // If the logs diverge below the log start, all segments go. Expired ones are discarded only 200 at a time, so some may still be
  // listed, and the new head's lower start would make them readable again.
  const diverged = common < head.start ? segments : segments.filter(({ base }) => base >= common);
  const dropped = diverged.slice(-discardsMax);
  // Unfinished uploads are normally discarded. But a local log that starts above the remote end suggests that the catalog has
  // lost its latest entries. An upload may then really have finished, and its records be gone from the disks, so it is kept.
  const changes = [...(head.end < local.start ? detach(uploads) : discard(uploads)), ...detach(keysOf(dropped))];
  if (dropped.length < diverged.length) return [...changes, [key, cutAt(head, dropped[0]?.base ?? common)]];
  if (common < head.start) return [...changes, [key, blank]];
  const last = segments.at(-1 - dropped.length);
  if (last !== undefined && last.end > common) changes.push(shortened(last, common));
  const start = common > head.start ? head.start : Math.max(head.start, local.start);
  return [...changes, [key, { ...cutAt(head, common), leaderEpoch, start, end: Math.max(common, local.start) }]];
}

/** The offset up to which the remote log agrees with the leader's. It is below the remote end only after an unclean election. */
export function commonEnd(head: Head, local: LocalLog): number {
  if (head.leaderEpoch >= local.leaderEpoch) return head.end;
  const localEndOf = (epoch: number) => local.epochs.find(({ leaderEpoch }) => leaderEpoch > epoch)?.start ?? local.end;
  const limit = Math.min(head.end, localEndOf(head.leaderEpoch));
  for (const [index, { leaderEpoch, start }] of head.epochs.entries()) {
    // The local history says nothing about epochs before its first.
    const known = local.epochs.findLast((each) => each.leaderEpoch <= leaderEpoch);
    const localEnd = localEndOf(leaderEpoch);
    if (known !== undefined && known.leaderEpoch < leaderEpoch) return Math.min(limit, start, localEnd);
    if (localEnd < (head.epochs[index + 1]?.start ?? head.end)) return Math.min(limit, localEnd);
  }
  return limit;
}

function cutAt(head: Head, end: number): Head {
  return { ...head, end, epochs: head.epochs.filter(({ start }) => start < end) };
}

function shortened({ key, ...segment }: Segment, end: number): Change {
  return [key, { ...segment, end, size: sizeBelow(segment, end) }];
}

/** Advances the log start, for retention or DeleteRecords. `to` is at most the high watermark. */
export function advanceStart(remote: RemoteLog, local: LocalLog, to: number): readonly Change[] {
  const head = ownHead(remote, local);
  if (head === undefined) return [];
  const start = Math.max(head.start, to);
  const expired = remote.segments.slice(0, discardsMax).filter(({ end }) => end <= start);
  const changes = discard(keysOf(expired));
  if (start > head.end) changes.push(...discard(remote.uploads));
  if (start > head.start) changes.push([remote.key, { ...extendedTo(head, local, Math.max(head.end, start)), start }]);
  return changes;
}

/** The log start that `retention.ms` and `retention.bytes` ask for. Records that are in both logs count once. */
export function retentionStart({ head, segments }: RemoteLog, local: LocalLog): number {
  const { ms, size } = local.settings.retention;
  const remoteOnly = segments.filter(({ base, end }) => base < local.start && end > (head?.start ?? 0));
  // The local log still lists the segments below its start that wait for a checkpoint before they are deleted.
  const localBase = local.segments.findLast(({ base }) => base <= local.start)?.base ?? local.start;
  const onDisk = local.segments.filter(({ base }) => base >= localBase);
  let totalSize = sum(onDisk.map((each) => each.size)) + sum(remoteOnly.map((each) => sizeBelow(each, localBase)));
  for (const segment of remoteOnly) {
    const isOld = ms >= 0 && local.wallMs - (segment.maxTimestamp < 0 ? segment.uploadedMs : segment.maxTimestamp) > ms;
    totalSize -= segment.size;
    if (!isOld && (size < 0 || totalSize < size)) return segment.base;
  }
  return local.retentionStart;
}

/** Where the local log may start: at its retention limit, but never above a record that is not in the bucket. */
export function trimOffset(remote: RemoteLog, local: LocalLog): number {
  const head = ownHead(remote, local);
  if (head === undefined) return local.start;
  const uploaded = Math.min(local.localRetentionStart, head.end, local.lastStable);
  return Math.min(Math.max(uploaded, head.start), local.highWatermark);
}

export interface Upload {
  readonly key: string;
  readonly from: number;
  readonly until: number;
}

/** Plans to upload the rest of the next sealed segment. The active one counts as sealed once it is past local retention. */
export function nextUpload(remote: RemoteLog, local: LocalLog, randomId: string): Upload | undefined {
  const from = ownHead(remote, local)?.end;
  if (from === undefined || from < local.start || local.settings.isCopyDisabled) return undefined;
  const until = local.segments.find(({ base }) => base > from)?.base ?? local.localRetentionStart;
  if (until <= from || until > local.lastStable) return undefined;
  return { key: `${remote.key}/${sortable(from)}-${local.leaderEpoch}-${randomId}`, from, until };
}

/** Records an upload before its first object exists. Any other upload of the partition was interrupted by a restart. */
export function beginUpload(remote: RemoteLog, local: LocalLog, upload: Upload): readonly Change[] {
  if (ownHead(remote, local)?.end !== upload.from) return [];
  return [...discard(remote.uploads), [upload.key, { kind: 'uploading' }]];
}

/**
 * Marks an upload as stored, and moves the remote end past it. It needs no check of the leader epoch or the offsets: every change
 * of either discards the partition's uploads, so one that is still listed is still valid.
 */
export function finishUpload(remote: RemoteLog, local: LocalLog, key: string, segment: StoredSegment): readonly Change[] {
  if (remote.head === undefined || !remote.uploads.has(key)) return [];
  return [
    [key, segment],
    [remote.key, extendedTo(remote.head, local, segment.end)],
  ];
}

/**
 * Discards a failed upload, unless the catalog has kept it as a segment. It does not check the leader epoch, because a deposed
 * leader may have written objects after its successor's cleanup, and those must be deleted too.
 */
export function abandonUpload(remote: RemoteLog, key: string): readonly Change[] {
  return remote.detached.has(key) || remote.segments.some((segment) => segment.key === key) ? [] : discard([key]);
}

/** Discards the remote log of a deleted topic. */
export function removeLog({ key, segments, uploads, detached }: RemoteLog): readonly Change[] {
  const keys = [...uploads, ...detached, ...keysOf(segments)];
  const changes = discard(keys.slice(0, discardsMax));
  return keys.length > discardsMax ? changes : [...changes, [key, null]];
}

/** Bytes of sealed segments that wait for their upload. */
export function uploadLagSize({ head }: RemoteLog, { segments, settings, start }: LocalLog): number {
  if (settings.isCopyDisabled) return 0;
  const waiting = segments.filter((_, index) => (segments[index + 1]?.base ?? 0) > (head?.end ?? start));
  return sum(waiting.map(({ size }) => size));
}

/** Formats an offset so that keys sort by it. */
export function sortable(offset: number): string {
  return String(offset).padStart(20, '0');
}

function extendedTo(head: Head, local: LocalLog, end: number): Head {
  const latest = head.epochs.at(-1)?.leaderEpoch ?? -1;
  const isNew = ({ leaderEpoch, start }: EpochStart) => leaderEpoch > latest && start < end;
  return { ...head, end, epochs: [...head.epochs, ...local.epochs.filter(isNew)].slice(-epochsMax) };
}

/** An estimate for a segment that contains the offset. Replicas roll their segments at different offsets. */
function sizeBelow({ base, end, size }: StoredSegment, offset: number): number {
  return offset >= end ? size : Math.round((size * Math.max(0, offset - base)) / (end - base));
}

function discard(keys: Iterable<string>): Change[] {
  return [...keys].map((key) => [key, { kind: 'discarded' }]);
}

function detach(keys: Iterable<string>): Change[] {
  return [...keys].map((key) => [key, { kind: 'detached' }]);
}

function keysOf(segments: readonly Segment[]): readonly string[] {
  return segments.map(({ key }) => key);
}

function sum(values: readonly number[]): number {
  return values.reduce((total, value) => total + value, 0);
}

import { int32, int64, noTopicId, string, topicId } from '@millrace/protocol/kafka/field';
import { isOffset } from '@millrace/protocol/offset';
import type { CommittedOffset } from '../../../model/groups/group-requests.js';
import { VersionedCodec } from './stored.js';

/**
 * Kafka's OffsetCommitValue. None of Kafka's versions holds both an expiry time and a topic ID, so `expiresAt` is an extension,
 * which Kafka's tools skip like any unknown tag.
 */
const schema = new VersionedCodec(
  'offset commit',
  {
    offset: int64,
    leaderEpoch: int32.since(3).default(-1).ignorable(),
    metadata: string,
    commitTimestamp: int64,
    expireTimestamp: int64.since(1).upTo(1).default(-1),
    topicId: topicId.since(4).tagged(0).ignorable(),
    expiresAt: int64.since(4).tagged(100).default(-1).ignorable(),
  },
  { last: 4, flexibleFrom: 4 },
);

/** Returns the oldest record version that can hold all of the fields. */
function versionFor({ expiresAtMs, leaderEpoch, topicId: id }: CommittedOffset): number {
  if (id !== undefined) return 4;
  if (expiresAtMs === undefined) return 3;
  return leaderEpoch === undefined ? 1 : 4;
}

export function encodeOffsetCommit(committed: CommittedOffset): Uint8Array {
  const version = versionFor(committed);
  return schema.encode(version, {
    offset: committed.offset,
    leaderEpoch: committed.leaderEpoch,
    metadata: committed.metadata,
    commitTimestamp: committed.committedAtMs,
    expireTimestamp: version === 1 ? committed.expiresAtMs : undefined,
    expiresAt: committed.expiresAtMs,
    topicId: committed.topicId,
  });
}

/** Returns `undefined` if the stored offset is invalid. */
export function decodeOffsetCommit(value: Uint8Array): CommittedOffset | undefined {
  const stored = schema.decode(value);
  if (!isOffset(stored.offset)) return undefined;
  return {
    offset: stored.offset,
    leaderEpoch: undefinedIfNegative(stored.leaderEpoch),
    metadata: stored.metadata,
    committedAtMs: stored.commitTimestamp,
    expiresAtMs: undefinedIfNegative(Math.max(stored.expireTimestamp, stored.expiresAt)),
    topicId: stored.topicId === noTopicId ? undefined : stored.topicId,
  };
}

const undefinedIfNegative = (value: number) => (value < 0 ? undefined : value);

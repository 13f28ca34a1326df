import type { CommittedOffset } from '../../model/group-requests.js';
import { isOffset } from '../../model/offset.js';
import { int32, int64, noTopicId, string, topicId } from '../../wire/kafka/field.js';
import { VersionedCodec } from './stored.js';

/** Kafka's OffsetCommitValue. */
const schema = new VersionedCodec(
  'offset commit',
  {
    offset: int64,
    leaderEpoch: int32.since(3).default(-1).ignorable(),
    metadata: string,
    commitTimestamp: int64,
    expireTimestamp: int64.since(1).upTo(1).default(-1),
    topicId: topicId.since(4).tagged(0).ignorable(),
  },
  { last: 4, flexibleFrom: 4 },
);

/** Returns the oldest record version that can hold all of the fields. */
function versionFor({ expiresAtMs, topicId: id }: CommittedOffset): number {
  if (expiresAtMs !== undefined) return 1;
  return id === undefined ? 3 : 4;
}

export function encodeOffsetCommit(committed: CommittedOffset): Uint8Array {
  return schema.encode(versionFor(committed), {
    offset: committed.offset,
    leaderEpoch: committed.leaderEpoch,
    metadata: committed.metadata,
    commitTimestamp: committed.committedAtMs,
    expireTimestamp: committed.expiresAtMs,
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
    expiresAtMs: undefinedIfNegative(stored.expireTimestamp),
    topicId: stored.topicId === noTopicId ? undefined : stored.topicId,
  };
}

const undefinedIfNegative = (value: number) => (value < 0 ? undefined : value);

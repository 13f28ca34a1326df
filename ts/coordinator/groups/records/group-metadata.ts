import { bytes, int32, int64, rows, string } from '@millrace/protocol/kafka/field';
import { VersionedCodec } from './stored.js';

/** Kafka's GroupMetadataValue. */
const schema = new VersionedCodec(
  'group metadata',
  {
    protocolType: string,
    generationId: int32,
    protocolName: string.nullable(),
    leaderId: string.nullable(),
    changedAtMs: int64.since(2).default(-1),
    members: rows({
      memberId: string,
      instanceId: string.since(3).nullable().default(null),
      clientId: string,
      clientHost: string,
      rebalanceTimeoutMs: int32.since(1).default(-1),
      sessionTimeoutMs: int32,
      subscription: bytes,
      assignment: bytes,
    }),
  },
  { last: 4, flexibleFrom: 4 },
);
const versionWritten = 3;

export interface StoredMember {
  readonly memberId: string;
  readonly instanceId: string | undefined;
  readonly clientId: string;
  readonly clientHost: string;
  readonly rebalanceTimeoutMs: number;
  readonly sessionTimeoutMs: number;
  /** The member's metadata for the chosen protocol. */
  readonly subscription: Uint8Array;
  readonly assignment: Uint8Array;
}

/** A group's state when its generation received its assignment, or when it became empty. */
export interface GroupMetadata {
  /** Empty if no member has ever joined. */
  readonly protocolType: string;
  readonly generationId: number;
  readonly protocolName: string | undefined;
  readonly leaderId: string | undefined;
  /** `undefined` in the oldest record versions. */
  readonly changedAtMs: number | undefined;
  readonly members: readonly StoredMember[];
}

export function encodeGroupMetadata(group: GroupMetadata): Uint8Array {
  const { protocolName = null, leaderId = null } = group;
  const members = group.members.map((member) => ({ ...member, instanceId: member.instanceId ?? null }));
  return schema.encode(versionWritten, { ...group, protocolName, leaderId, members });
}

export function decodeGroupMetadata(value: Uint8Array): GroupMetadata {
  const stored = schema.decode(value);
  return {
    ...stored,
    protocolName: stored.protocolName ?? undefined,
    leaderId: stored.leaderId ?? undefined,
    changedAtMs: stored.changedAtMs < 0 ? undefined : stored.changedAtMs,
    members: stored.members.map((member) => ({
      ...member,
      instanceId: member.instanceId ?? undefined,
      // Version 0 has no rebalance timeout and used the session timeout.
      rebalanceTimeoutMs: member.rebalanceTimeoutMs < 0 ? member.sessionTimeoutMs : member.rebalanceTimeoutMs,
      // Copy the bytes, because they are long-lived and a view would keep a large read buffer alive.
      subscription: member.subscription.slice(),
      assignment: member.assignment.slice(),
    })),
  };
}

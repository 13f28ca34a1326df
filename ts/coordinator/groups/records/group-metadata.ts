import { bytes, int32, int64, rows, string } from '@millrace/protocol/kafka/field';
import { VersionedCodec } from './stored.js';

/** Kafka's GroupMetadataValue. */
const schema = new VersionedCodec(
  'group metadata',
  {
    protocolType: string,
    generation: int32,
    protocol: string.nullable(),
    leader: string.nullable(),
    currentStateTimestamp: int64.since(2).default(-1),
    members: rows({
      memberId: string,
      groupInstanceId: string.since(3).nullable().default(null),
      clientId: string,
      clientHost: string,
      rebalanceTimeout: int32.since(1).default(-1),
      sessionTimeout: int32,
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
  return schema.encode(versionWritten, {
    protocolType: group.protocolType,
    generation: group.generationId,
    protocol: group.protocolName ?? null,
    leader: group.leaderId ?? null,
    currentStateTimestamp: group.changedAtMs,
    members: group.members.map((member) => ({
      memberId: member.memberId,
      groupInstanceId: member.instanceId ?? null,
      clientId: member.clientId,
      clientHost: member.clientHost,
      rebalanceTimeout: member.rebalanceTimeoutMs,
      sessionTimeout: member.sessionTimeoutMs,
      subscription: member.subscription,
      assignment: member.assignment,
    })),
  });
}

export function decodeGroupMetadata(value: Uint8Array): GroupMetadata {
  const stored = schema.decode(value);
  return {
    protocolType: stored.protocolType,
    generationId: stored.generation,
    protocolName: stored.protocol ?? undefined,
    leaderId: stored.leader ?? undefined,
    changedAtMs: stored.currentStateTimestamp < 0 ? undefined : stored.currentStateTimestamp,
    members: stored.members.map((member) => ({
      memberId: member.memberId,
      instanceId: member.groupInstanceId ?? undefined,
      clientId: member.clientId,
      clientHost: member.clientHost,
      // Version 0 has no rebalance timeout and used the session timeout.
      rebalanceTimeoutMs: member.rebalanceTimeout < 0 ? member.sessionTimeout : member.rebalanceTimeout,
      sessionTimeoutMs: member.sessionTimeout,
      // Copy the bytes, because they are long-lived and a view would keep a large read buffer alive.
      subscription: member.subscription.slice(),
      assignment: member.assignment.slice(),
    })),
  };
}

import type { TopicId } from '@millrace/protocol/ids';
import {
  boolean,
  bytes,
  type Fields,
  int8,
  int32,
  int64,
  list,
  rows,
  string,
  struct,
  topicId,
} from '@millrace/protocol/kafka/field';
import type { Principal } from '@millrace/protocol/security/principal';
import { parseScope } from '@millrace/protocol/security/token-limits';
import type { ModernGroupType } from '../../../model/groups/group-members.js';
import type { LogRecord } from '../../../model/groups/group-ports.js';
import {
  type CurrentAssignment,
  type HeldPartitions,
  type MemberMetadata,
  type ModernChange,
  type ModernRecord,
  memberStates,
} from './modern-record.js';
import { VersionedCodec } from './stored.js';

// Kafka's ConsumerGroup* and ShareGroup* records. Those of a share group have a subset of the fields.

type Part = ModernChange['part'];

const keyVersions: Readonly<Record<ModernGroupType, Readonly<Record<Part, number>>>> = {
  consumer: { epoch: 3, member: 5, targetEpoch: 6, target: 7, current: 8 },
  share: { member: 10, epoch: 11, targetEpoch: 12, target: 13, current: 14 },
};

const keyKinds = new Map(
  Object.entries(keyVersions).flatMap(([type, versions]) =>
    Object.entries(versions).map(([part, version]) => [version, { type: type as ModernGroupType, part: part as Part }] as const),
  ),
);

const groupKey = new VersionedCodec('group key', { groupId: string }, { last: 14 });
const memberKey = new VersionedCodec('member key', { groupId: string, memberId: string }, { last: 14 });

const valueCodec = <F extends Fields>(name: string, fields: F) => new VersionedCodec(name, fields, { last: 0, flexibleFrom: 0 });

const epochValues = {
  consumer: valueCodec('consumer group epoch', { epoch: int32, topicsHash: int64.tagged(0) }),
  share: valueCodec('share group epoch', { epoch: int32, topicsHash: int64 }),
};
const targetEpochValue = valueCodec('target epoch', { epoch: int32, assignedAtMs: int64.tagged(0) });

/**
 * Millrace adds two tagged fields to Kafka's member record: the principal that sent the regular expression, and the member's own
 * session timeout. Their tags are far above Kafka's, so that they cannot collide.
 */
const principalTag = 10_000;
const ownTimeout = { sessionTimeoutMs: int32.tagged(10_001).default(0) };
const scopeEntries = rows({ resourceType: string, patternType: string, resourceName: string, operation: string });

const shareMemberFields = { rackId: string.nullable(), clientId: string, clientHost: string, topics: list(string) };
const shareMemberValue = valueCodec('share group member', { ...shareMemberFields, ...ownTimeout });
const consumerMemberValue = valueCodec('consumer group member', {
  instanceId: string.nullable(),
  ...shareMemberFields,
  regex: string.nullable(),
  rebalanceTimeoutMs: int32,
  assignor: string.nullable(),
  classic: struct({ sessionTimeoutMs: int32, protocols: rows({ name: string, metadata: bytes }) })
    .nullable()
    .default(null)
    .tagged(0),
  principal: struct({ name: string, host: string, scope: scopeEntries.nullable(), isKafkaAnonymous: boolean })
    .nullable()
    .default(null)
    .tagged(principalTag),
  ...ownTimeout,
});

const topicFields = { topicId, partitions: list(int32) };
const targetValue = valueCodec('target assignment', { topics: rows(topicFields) });

const progressFields = { memberEpoch: int32, previousEpoch: int32, state: int8 };
const heldTopics = rows({ ...topicFields, epochs: list(int32).nullable().default(null).tagged(0) });
const shareCurrentValue = valueCodec('share group assignment', { ...progressFields, assigned: rows(topicFields) });
const consumerCurrentValue = valueCodec('consumer group assignment', {
  ...progressFields,
  assigned: heldTopics,
  revoking: heldTopics,
});

export function encodeModernRecord(record: ModernRecord, timestampMs: number): LogRecord {
  const version = keyVersions[record.type][record.part];
  const key = 'memberId' in record ? memberKey.encode(version, record) : groupKey.encode(version, record);
  return { key, value: encodeValue(record), timestampMs };
}

function encodeValue({ type, part, value }: ModernRecord): Uint8Array | undefined {
  if (value === undefined) return undefined;
  switch (part) {
    case 'epoch':
      return epochValues[type].encode(0, value);
    case 'targetEpoch':
      return targetEpochValue.encode(0, value);
    case 'member':
      return encodeMember(type, value);
    case 'target':
      return targetValue.encode(0, { topics: Array.from(value, ([id, partitions]) => ({ topicId: id, partitions })) });
    case 'current':
      return encodeCurrent(type, value);
  }
}

function encodeMember(type: ModernGroupType, member: MemberMetadata): Uint8Array {
  const { instanceId = null, rackId = null, regex = null, assignor = null, classic = null, sessionTimeoutMs = 0 } = member;
  const principal = member.principal === undefined ? null : toStoredPrincipal(member.principal);
  const fields = { ...member, instanceId, rackId, regex, principal, assignor, classic, sessionTimeoutMs };
  return type === 'share' ? shareMemberValue.encode(0, fields) : consumerMemberValue.encode(0, fields);
}

function encodeCurrent(type: ModernGroupType, current: CurrentAssignment): Uint8Array {
  const toRows = (held: HeldPartitions) =>
    Array.from(held, ([id, epochs]) => ({ topicId: id, partitions: [...epochs.keys()], epochs: [...epochs.values()] }));
  const state = memberStates.indexOf(current.state);
  const fields = { ...current, state, assigned: toRows(current.assigned), revoking: toRows(current.revoking) };
  return type === 'share' ? shareCurrentValue.encode(0, fields) : consumerCurrentValue.encode(0, fields);
}

/** Returns `undefined` if the key's version belongs to another kind of record. Throws a `CodecError` for malformed input. */
export function decodeModernRecord(keyVersion: number, key: Uint8Array, value: Uint8Array | undefined): ModernRecord | undefined {
  const kind = keyKinds.get(keyVersion);
  if (kind === undefined) return undefined;
  const { type, part } = kind;
  const common = { kind: 'modern', type } as const;
  switch (part) {
    case 'epoch':
      return { ...common, ...groupKey.decode(key), part, value: value && epochValues[type].decode(value) };
    case 'targetEpoch':
      return { ...common, ...groupKey.decode(key), part, value: value && targetEpochValue.decode(value) };
    case 'member':
      return { ...common, ...memberKey.decode(key), part, value: value && decodeMember(type, value) };
    case 'target': {
      const target = value && new Map(targetValue.decode(value).topics.map((each) => [each.topicId, each.partitions]));
      return { ...common, ...memberKey.decode(key), part, value: target };
    }
    case 'current':
      return { ...common, ...memberKey.decode(key), part, value: value && decodeCurrent(type, value) };
  }
}

const absentInShareGroups = {
  instanceId: null,
  regex: null,
  principal: null,
  rebalanceTimeoutMs: -1,
  assignor: null,
  classic: null,
};

function decodeMember(type: ModernGroupType, value: Uint8Array): MemberMetadata {
  const stored =
    type === 'share' ? { ...absentInShareGroups, ...shareMemberValue.decode(value) } : consumerMemberValue.decode(value);
  // Copy the bytes, because they are long-lived and a view would keep a large read buffer alive.
  const protocols = stored.classic?.protocols.map(({ name, metadata }) => ({ name, metadata: metadata.slice() })) ?? [];
  return {
    ...stored,
    instanceId: stored.instanceId ?? undefined,
    rackId: stored.rackId ?? undefined,
    regex: stored.regex || undefined,
    sessionTimeoutMs: stored.sessionTimeoutMs || undefined,
    principal: stored.principal === null ? undefined : toPrincipal(stored.principal),
    assignor: stored.assignor ?? undefined,
    classic: stored.classic === null ? undefined : { sessionTimeoutMs: stored.classic.sessionTimeoutMs, protocols },
  };
}

function toStoredPrincipal({ name, host, scope, isKafkaAnonymous = false }: Principal) {
  return { name, host, scope: scope ?? null, isKafkaAnonymous };
}

/** A scope that this release does not understand permits nothing. */
function toPrincipal({ name, host, scope, isKafkaAnonymous }: Omit<Principal, 'scope'> & { readonly scope: unknown }): Principal {
  if (scope === null) return { name, host, scope: undefined, ...(isKafkaAnonymous && { isKafkaAnonymous }) };
  const entries = parseScope(scope);
  return { name, host, scope: entries.ok ? entries.value : [] };
}

interface StoredTopic {
  readonly topicId: TopicId;
  readonly partitions: readonly number[];
  readonly epochs?: readonly number[] | null;
}

function decodeCurrent(type: ModernGroupType, value: Uint8Array): CurrentAssignment {
  const stored = type === 'share' ? { ...shareCurrentValue.decode(value), revoking: [] } : consumerCurrentValue.decode(value);
  const { memberEpoch, previousEpoch } = stored;
  const toHeld = (topics: readonly StoredTopic[]): HeldPartitions =>
    new Map(
      topics.map(({ topicId: id, partitions, epochs }) => [
        id,
        new Map(partitions.map((partition, index) => [partition, epochs?.[index] ?? memberEpoch])),
      ]),
    );
  // A member in a state of a later release must confirm its partitions before it goes on.
  const state = memberStates[stored.state] ?? 'unrevoked';
  return { memberEpoch, previousEpoch, state, assigned: toHeld(stored.assigned), revoking: toHeld(stored.revoking) };
}

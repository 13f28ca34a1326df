import type { ErrorName } from '../errors.js';
import { errors } from '../errors.js';
import { millrace } from './generated/messages.js';

// Maps the protocol's enum values to the names used in the code. Unknown values from a newer peer have no name.

const { v1 } = millrace;

export const acks = { all: v1.Acks.ACKS_ALL, leader: v1.Acks.ACKS_LEADER, none: v1.Acks.ACKS_NONE } as const;
export type Acks = keyof typeof acks;

export const durabilities = {
  none: v1.Durability.DURABILITY_UNSPECIFIED,
  buffered: v1.Durability.DURABILITY_BUFFERED,
  fsync: v1.Durability.DURABILITY_FSYNC,
} as const;
export type AckedDurability = keyof typeof durabilities;

export const isolations = {
  read_committed: v1.Isolation.ISOLATION_READ_COMMITTED,
  read_uncommitted: v1.Isolation.ISOLATION_READ_UNCOMMITTED,
} as const;

export const retries = {
  never: v1.Retry.RETRY_NEVER,
  later: v1.Retry.RETRY_LATER,
  reconnect: v1.Retry.RETRY_RECONNECT,
  refresh: v1.Retry.RETRY_REFRESH,
} as const;

export const configSources = {
  default: v1.ConfigSource.CONFIG_SOURCE_DEFAULT,
  node: v1.ConfigSource.CONFIG_SOURCE_NODE,
  topic: v1.ConfigSource.CONFIG_SOURCE_TOPIC,
} as const;

export const partitionHealths = {
  healthy: v1.PartitionHealth.PARTITION_HEALTH_HEALTHY,
  'under-replicated': v1.PartitionHealth.PARTITION_HEALTH_UNDER_REPLICATED,
  'under-min-isr': v1.PartitionHealth.PARTITION_HEALTH_UNDER_MIN_ISR,
  offline: v1.PartitionHealth.PARTITION_HEALTH_OFFLINE,
} as const;

const errorCodes = Object.fromEntries(Object.entries(errors).map(([name, { code }]) => [name, code]));

/** Builds a lookup from an enum value to its name. The lookup returns undefined for values that this version does not know. */
function nameLookup<Name extends string>(table: Readonly<Record<Name, number>>): (value: number) => Name | undefined {
  const names = new Map((Object.entries(table) as [Name, number][]).map(([name, value]) => [value, name]));
  return (value) => names.get(value);
}

export const acksNameOf = nameLookup(acks);
export const durabilityNameOf = nameLookup(durabilities);
export const isolationNameOf = nameLookup(isolations);
export const retryNameOf = nameLookup(retries);
export const partitionHealthOf = nameLookup(partitionHealths);
export const errorNameOf = nameLookup(errorCodes as Readonly<Record<ErrorName, number>>);

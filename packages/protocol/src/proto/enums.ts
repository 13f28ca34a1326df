import type { ErrorName } from '../errors.js';
import { errors } from '../errors.js';

// Maps the protocol's enum values to the names used in the code. Unknown values from a newer peer have no name.
// The values are written out, so that browsers do not load the generated code. A test compares them with it.

export const acks = { all: 0, leader: 1, none: 2 } as const;
export type Acks = keyof typeof acks;

export const durabilities = {
  none: 0,
  buffered: 1,
  fsync: 2,
} as const;
export type AckedDurability = keyof typeof durabilities;

export const isolations = {
  read_committed: 0,
  read_uncommitted: 1,
} as const;

export const retries = {
  never: 0,
  later: 1,
  reconnect: 2,
  refresh: 3,
} as const;

export const configSources = {
  default: 0,
  node: 1,
  topic: 2,
} as const;

export const partitionHealths = {
  healthy: 0,
  'under-replicated': 1,
  'under-min-isr': 2,
  offline: 3,
} as const;

/** Builds a lookup from an enum value to its name. The lookup returns undefined for values that this version does not know. */
function nameLookup<Name extends string>(table: Readonly<Record<Name, number>>): (value: number) => Name | undefined {
  const names = new Map((Object.entries(table) as [Name, number][]).map(([name, value]) => [value, name]));
  return (value) => names.get(value);
}

export const acksNameOf = /* @__PURE__ */ nameLookup(acks);
export const durabilityNameOf = /* @__PURE__ */ nameLookup(durabilities);
export const isolationNameOf = /* @__PURE__ */ nameLookup(isolations);
export const retryNameOf = /* @__PURE__ */ nameLookup(retries);
export const partitionHealthOf = /* @__PURE__ */ nameLookup(partitionHealths);
export const errorNameOf = (code: number) => (Object.keys(errors) as ErrorName[]).find((name) => errors[name].code === code);

import type { StoreQueries } from '../contract.js';
import type { ErrorPolicy } from '../errors.js';
import type { AnySerde, KeyCodec } from '../serde.js';

// The topics, stores and policies that a topology declares.

/** The name of a topic. For an internal topic, `topicNameOf` puts the application id in front of it. */
export interface TopicName {
  readonly name: string;
  readonly isInternal: boolean;
}

export interface Formats {
  readonly key: AnySerde;
  readonly value: AnySerde;
}

export interface Source extends Formats {
  readonly topic: TopicName;
  readonly timestamp?: ((value: unknown, key: unknown, recordTimestamp: number) => number) | undefined;
  /** How far in the future an event time may be. Absent for a repartition topic, whose records were checked at their source. */
  readonly maxAheadMs?: number;
}

export interface StoreDefinition extends Formats {
  readonly name: string;
  readonly queries?: (keys: KeyCodec) => StoreQueries;
}

/** An entry is stored as its timestamp (a big-endian double), a byte that is 1 if a value follows, and the value. */
export const entryHeaderSize = 9;

export interface GlobalDefinition extends Formats {
  readonly name: string;
  readonly topic: string;
}

export interface ErrorPolicies {
  readonly deserialize: ErrorPolicy;
  readonly process: ErrorPolicy;
}

export function topicNameOf({ name, isInternal }: TopicName, applicationId: string): string {
  return isInternal ? `${applicationId}-${name}` : name;
}

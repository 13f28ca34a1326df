// Transforms change or drop one record at a time. Predicates choose the records that a transform applies to.

import type { ConfigOf, Fields } from './config.js';
import type { Logger } from './connector.js';
import type { PartitionOffset, SourceRecord } from './records.js';

/** A record between a connector and its converters. Only a sink's records have an origin. */
export interface TransformRecord extends SourceRecord {
  readonly origin?: PartitionOffset;
}

/** Returns a changed copy, or null to drop the record. If it throws, the record is a bad record. */
export type Transform = (record: TransformRecord) => TransformRecord | null;
export type Predicate = (record: TransformRecord) => boolean;

interface Definition<Declared extends Fields, Instance> {
  readonly name: string;
  readonly aliases?: readonly string[];
  readonly config: Declared;
  /** May throw to reject a combination of settings. */
  create(config: ConfigOf<Declared>, context: { readonly log: Logger }): Instance;
}

export interface TransformPlugin<Declared extends Fields = Fields> extends Definition<Declared, Transform> {
  readonly kind: 'transformation';
  /** True if the transform never looks inside keys and values. Raw JSON then stays unparsed. */
  readonly ignoresData?: boolean;
  /**
   * Settings of the connector whose default is not safe with this transform, each with advice on how to choose. A connector that
   * has such a setting must give it a value.
   */
  readonly explicitSettings?: Readonly<Record<string, string>>;
}

export interface PredicatePlugin<Declared extends Fields = Fields> extends Definition<Declared, Predicate> {
  readonly kind: 'predicate';
}

export function defineTransform<Declared extends Fields>(
  definition: Omit<TransformPlugin<Declared>, 'kind'>,
): TransformPlugin<Declared> {
  return { ...definition, kind: 'transformation' };
}

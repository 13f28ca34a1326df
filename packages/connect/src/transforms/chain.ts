// Combines the transforms of a connector's configuration into one function. A source may yield raw JSON, which is parsed only
// when it reaches a step that looks inside keys or values (`needsData`).

import { isRawJson } from '../api/records.js';
import type { Predicate, Transform, TransformRecord } from '../api/transform.js';
import { plainValue } from '../data/json.js';
import { messageOf } from '../errors.js';

export interface TransformStep {
  readonly name: string;
  readonly apply: Transform;
  readonly predicate: Predicate | undefined;
  readonly negate: boolean;
  readonly needsData: boolean;
}

/** Applies the steps in order, until one drops the record. */
export function chainOf(steps: readonly TransformStep[]): Transform {
  return (original) => {
    let record: TransformRecord | null = original;
    for (const step of steps) {
      record = applyStep(step, record);
      if (record === null) break;
    }
    return record;
  };
}

function applyStep(
  { name, apply, predicate, negate, needsData }: TransformStep,
  record: TransformRecord,
): TransformRecord | null {
  if (predicate !== undefined && predicate(record) === negate) return record;
  try {
    return apply(needsData ? withPlainData(record) : record);
  } catch (error) {
    throw new Error(`transform ${name}: ${messageOf(error)}`);
  }
}

export function withPlainData(record: TransformRecord): TransformRecord {
  if (!isRawJson(record.key) && !isRawJson(record.value)) return record;
  return { ...record, key: plainValue(record.key, record.keySchema), value: plainValue(record.value, record.valueSchema) };
}

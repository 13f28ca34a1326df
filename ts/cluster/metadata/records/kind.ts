import type { FieldReader, FieldWriter } from './fields.js';

/** The codec of one record kind. A kind's number and layout must stay readable forever, so a new meaning needs a new kind. */
export interface Kind<T> {
  readonly kind: number;
  encode(record: T, fields: FieldWriter): void;
  /** Throws `BadField` on invalid input. */
  decode(fields: FieldReader): T;
}

// PostgreSQL rejects a value that is too large for its column, but rounds or cuts one that is too precise without an error.

import type { Schema } from '../../../api/records.js';
import type { ColumnType } from '../catalog.js';
import { moneyScale, numericScaleOf, significantScale } from '../types/numbers.js';
import { timeToMicros } from '../types/temporal.js';

/** Tells whether the column would store something other than `text`. For an array, pass each element. */
export function losesPrecision(text: string, schema: Schema, { name, modifier }: ColumnType): boolean {
  switch (name) {
    case 'numeric':
      return modifier >= 0 && exceedsScale(text, numericScaleOf(modifier));
    case 'money':
      return exceedsScale(text, moneyScale);
    case 'int2':
    case 'int4':
    case 'int8':
      // The source's column may have become text, in which "007" and "7" differ.
      return schema.type === 'string' && !/^(0|-?[1-9]\d*)$/.test(text);
    case 'float4':
      return schema.type !== 'float' && !Object.is(Math.fround(Number(text)), Number(text));
    case 'date':
      return timeToMicros(text) !== 0;
    case 'time':
    case 'timetz':
    case 'timestamp':
    case 'timestamptz':
    case 'interval':
      // The lower 16 bits hold the precision. They are all set if there is none.
      return significantScale(/\.\d+/.exec(text)?.[0] ?? '') > (modifier & 0xffff);
    case 'varchar':
      // PostgreSQL silently truncates a string only if the excess is spaces. The type modifier is the maximum length plus 4.
      return modifier >= 0 && text.endsWith(' ') && [...text].length > modifier - 4;
    default:
      return false;
  }
}

function exceedsScale(text: string, scale: number): boolean {
  const [mantissa = '', exponent = '0'] = text.split('e');
  if (significantScale(mantissa) - Number(exponent) > Math.max(scale, 0)) return true;
  // A negative scale rounds to tens, hundreds and so on.
  return scale < 0 && /[1-9]/.test((mantissa.split('.')[0] ?? '').slice(scale)) && exponent === '0';
}

import type { Incompatibility } from '../format.js';
import { admits, type Constraints, type LimitKeyword, limitKeywords } from './types.js';

/** Compares the keywords that contain no schemas. */
export function compareValues(reader: Constraints, writer: Constraints, path: string): Incompatibility[] {
  const found: Incompatibility[] = [];
  const add = (rule: string, description: string) => found.push({ rule, path, description });
  const { values, pattern } = reader;
  if (values !== undefined) {
    const missing = writer.values === undefined ? 'other values' : [...writer.values].find((value) => !values.has(value));
    if (missing !== undefined) add('ENUM_ARRAY_NARROWED', `the writer allows ${missing}, which the reader does not list`);
  }
  if (pattern !== undefined && pattern !== writer.pattern && admits(writer, 'string'))
    add(writer.pattern === undefined ? 'PATTERN_ADDED' : 'PATTERN_CHANGED', `only the reader requires the pattern ${pattern}`);
  if (reader.hasUniqueItems && !writer.hasUniqueItems && admits(writer, 'array'))
    add('UNIQUE_ITEMS_ADDED', 'only the reader requires unique items');
  for (const [keyword, limit] of reader.limits) {
    const { type, rule } = limitKeywords[keyword];
    const written = writer.limits.get(keyword);
    const change = tighteningOf(keyword, limit, written);
    if (change !== undefined && admits(writer, type))
      add(`${rule}_${change}`, `${keyword} is ${limit} for the reader, and ${written ?? 'not set'} for the writer`);
  }
  return found;
}

function tighteningOf(keyword: LimitKeyword, limit: number, written: number | undefined): string | undefined {
  if (written === undefined) return 'ADDED';
  const { bound } = limitKeywords[keyword];
  if (bound === 'upper') return limit < written ? 'DECREASED' : undefined;
  if (bound === 'lower') return limit > written ? 'INCREASED' : undefined;
  // Rounded, because 0.3 / 0.1 is not exactly 3.
  return written === limit || Number.isInteger(Number((written / limit).toPrecision(15))) ? undefined : 'CHANGED';
}

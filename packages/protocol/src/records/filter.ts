// Tests one record of a batch against a filter on keys and headers (../record-filter.ts). A filter lists its headers as *terms*,
// strings that each combine a name and a value. The header `author=ann/phone` gives two terms: one for its whole value, and one
// for `ann`, the part before the first slash.

import { type ByteString, byteString, filterLimits, hasKey, headerTerm, type RecordFilter } from '../record-filter.js';
import { headersAt } from './iterate.js';
import type { RecordScan } from './scan.js';

/** The headers of the scan's current record, in the form that filters use. */
function headerTermsAt(scan: RecordScan): ReadonlySet<string> {
  const { recordHeadersMax, headerSizeMax } = filterLimits;
  const terms = new Set<string>();
  for (const header of headersAt(scan, recordHeadersMax)) {
    if (header.value === null || Math.max(header.name.length, header.value.length) > headerSizeMax) continue;
    const name = byteString(header.name);
    const value = byteString(header.value);
    terms.add(headerTerm(name, value));
    const slashAt = value.indexOf('/');
    if (slashAt >= 0) terms.add(headerTerm(name, value.slice(0, slashAt) as ByteString, true));
  }
  return terms;
}

/** Whether the scan's current record, which has this key, matches the filter. */
export function matchesFilter({ keys, headers }: RecordFilter, key: ByteString | null, scan: RecordScan): boolean {
  if (keys !== undefined && !hasKey(keys, key)) return false;
  if (headers.length === 0) return true;
  const terms = headerTermsAt(scan);
  return headers.every((header) => terms.has(header));
}

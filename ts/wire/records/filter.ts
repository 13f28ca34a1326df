import { type ByteString, byteString, filterLimits, hasKey, headerTerm, type RecordFilter } from '../../model/record-filter.js';
import { headersAt } from './iterate.js';
import type { RecordScan } from './scan.js';

/** The headers of the scan's current record, in the form that filters use. */
export function headerTermsAt(scan: RecordScan): ReadonlySet<string> {
  const { recordHeadersMax, headerSizeMax } = filterLimits;
  const terms = new Set<string>();
  for (const { name, value } of headersAt(scan, recordHeadersMax)) {
    if (value !== null && Math.max(name.length, value.length) <= headerSizeMax)
      terms.add(headerTerm(byteString(name), byteString(value)));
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

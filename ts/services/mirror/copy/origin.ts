// Keeps records from circling between clusters that mirror each other. An *aggregate* is a mirror that produces another cluster's
// records again in this one (aggregate-sink.ts). Each such step, a *hop*, adds a header with the ID of the cluster that the
// record was read from, the source.
//
// Say a record is produced to A, and copied to B and then to C. In C it has `millrace.origin: A` and `millrace.via: B`. A mirror
// from C to A finds its own cluster among those, and leaves the record out.

import type { RecordHeader } from '@millrace/protocol/records/iterate';

/** The ID of the cluster to which the record was produced. */
const originHeader = 'millrace.origin';
/** One for each cluster that it has passed through since. */
const viaHeader = 'millrace.via';

export interface Hop {
  readonly sourceClusterId: string;
  readonly clusterId: string;
  /** Whether to copy only the records that were first produced to the source, and none that a mirror has brought there. */
  readonly directOnly?: boolean | undefined;
}

type Header = readonly [name: string, value: Uint8Array | string | null];

const decoder = new TextDecoder('utf-8', { ignoreBOM: true });

/** Returns the headers of the record's copy, or undefined if it must not be copied. */
export function headersAfterHop(headers: readonly RecordHeader[], hop: Hop): readonly Header[] | undefined {
  const named = headers.map(({ name, value }) => [decoder.decode(name), value] as const);
  const visited = named.filter(([name]) => name === originHeader || name === viaHeader).map(([, id]) => id && decoder.decode(id));
  if (visited.length === 0) return [...named, [originHeader, hop.sourceClusterId]];
  // The source itself can be in `visited`. A link, the other kind of mirror, copies records unchanged and adds no header, so it
  // can have taken the record back to a cluster that it had left.
  if (hop.directOnly || visited.includes(hop.clusterId) || visited.includes(hop.sourceClusterId)) return undefined;
  return [...named, [viaHeader, hop.sourceClusterId]];
}

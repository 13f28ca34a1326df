// The headers that record where an aggregated record has been. A record never enters a cluster twice, so it cannot loop.

import type { RecordHeader } from '@millrace/protocol/records/iterate';

/** The ID of the cluster to which the record was produced. */
const originHeader = 'millrace.origin';
/** One for each cluster that it has passed through since. */
const viaHeader = 'millrace.via';

export interface Hop {
  readonly sourceClusterId: string;
  readonly clusterId: string;
  readonly directOnly?: boolean | undefined;
}

type Header = readonly [name: string, value: Uint8Array | string | null];

const decoder = new TextDecoder('utf-8', { ignoreBOM: true });

/** Returns the headers of the record's copy, or undefined if it must not be copied. */
export function headersAfterHop(headers: readonly RecordHeader[], hop: Hop): readonly Header[] | undefined {
  const named = headers.map(({ name, value }) => [decoder.decode(name), value] as const);
  const visited = named.filter(([name]) => name === originHeader || name === viaHeader).map(([, id]) => id && decoder.decode(id));
  if (visited.length === 0) return [...named, [originHeader, hop.sourceClusterId]];
  // The source itself is among them if a link, which adds no header, has taken the record back there.
  if (hop.directOnly || visited.includes(hop.clusterId) || visited.includes(hop.sourceClusterId)) return undefined;
  return [...named, [viaHeader, hop.sourceClusterId]];
}

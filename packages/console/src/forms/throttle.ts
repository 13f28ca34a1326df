import { parseSize } from '@millrace/common/quantities';

// Parses the throttle that a user enters when draining a node or starting a rebalance. It limits the copying of replicas, in
// bytes per second, and is written like "20 MiB" or "20MiB/s".

/** The `throttle` field of a request, which an empty text leaves out. Throws if the text is not a size. */
export function throttleField(text: string): { readonly throttle?: number } {
  if (text.trim() === '') return {};
  const throttle = parseSize(text.replaceAll(' ', '').replace(/\/s$/, ''));
  if (throttle === undefined) throw new Error(`“${text}” is not a throttle. Enter bytes per second, such as 20 MiB.`);
  return { throttle };
}

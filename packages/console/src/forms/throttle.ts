import { parseSize } from '@millrace/common/quantities';

/** The `throttle` field of a request, which an empty text leaves out. Throws if the text is not a size. */
export function throttleField(text: string): { readonly throttle?: number } {
  if (text.trim() === '') return {};
  const throttle = parseSize(text.replaceAll(' ', '').replace(/\/s$/, ''));
  if (throttle === undefined) throw new Error(`“${text}” is not a throttle. Enter bytes per second, such as 20 MiB.`);
  return { throttle };
}

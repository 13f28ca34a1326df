const lengthMax = 200;

/**
 * Truncates a client-supplied name and copies it. Without the copy, V8's sliced string would keep the whole source string
 * alive.
 */
export function clientName(text: string): string {
  return Buffer.from(text.slice(0, lengthMax)).toString();
}

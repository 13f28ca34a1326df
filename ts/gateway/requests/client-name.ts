/** Cuts the middle out of a long error message. A message may quote a name from a request, and that can be megabytes long. */
export function abbreviate(message: string, lengthMax = 4000): string {
  if (message.length <= lengthMax) return message;
  return `${message.slice(0, lengthMax / 2)}…${message.slice(-lengthMax / 2)}`;
}

const lengthMax = 200;

/**
 * Truncates a client-supplied name and copies it. Without the copy, V8's sliced string would keep the whole source string
 * alive.
 */
export function clientName(text: string): string {
  return Buffer.from(text.slice(0, lengthMax)).toString();
}

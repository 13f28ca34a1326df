/** Cuts the middle out of a long error message. A message may quote a name from a request, and that can be megabytes long. */
export function abbreviate(message: string, lengthMax = 4000): string {
  if (message.length <= lengthMax) return message;
  return `${message.slice(0, lengthMax / 2)}…${message.slice(-lengthMax / 2)}`;
}

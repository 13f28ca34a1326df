/** Marks the response of a node that has claimed its gateway port, but does not serve clients yet. */
export const startingHeader = 'millrace-starting';

/** The response to every HTTP request during that time. */
export function startingResponse(reason: string): string {
  const headers = ['content-type: text/plain; charset=utf-8', 'connection: close', 'retry-after: 1', `${startingHeader}: true`];
  return ['HTTP/1.1 503 Service Unavailable', ...headers, '', `${reason}\n`].join('\r\n');
}

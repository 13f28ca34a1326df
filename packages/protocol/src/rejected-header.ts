/**
 * The HTTP response header by which a gateway marks a request that it rejected for its Host or Origin header. The value is
 * `host` or `origin`. Clients use it to tell this from a 403 of a proxy or another web server.
 */
export const rejectedHeader = 'millrace-rejected';

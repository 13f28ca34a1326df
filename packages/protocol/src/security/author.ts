// The author of a record is the visitor that wrote it. The node that a visitor is connected to names it in two headers of each
// record, in place of any that the visitor has sent. The records of trusted clients are stored as they are.

import type { Principal } from './principal.js';

export const authorHeaderNames = { author: 'millrace.author', authorIssuer: 'millrace.author.issuer' } as const;

export interface Authorship {
  /**
   * The visitor that wrote the record: the subject of its token, or `token:` and the token's hash if it has no subject. A visitor
   * cannot forge or omit it. Absent in a trusted client's record, unless that client has copied a visitor's headers.
   */
  readonly author?: string;
  /**
   * Tells equal subjects of different issuers apart. It is `Visitor:SET` for the users of a rule set's issuer, and otherwise the
   * user that issued the token, such as `User:backend`.
   */
  readonly authorIssuer?: string;
}

export function authorOf({ name, subject, tokenId }: Principal): Required<Authorship> {
  return { author: subject ?? `token:${tokenId}`, authorIssuer: name };
}

/** The names and values of the headers that a node adds to this visitor's records. */
export function authorHeadersOf(visitor: Principal): readonly (readonly [string, string])[] {
  const { author, authorIssuer } = authorOf(visitor);
  return [
    [authorHeaderNames.author, author],
    [authorHeaderNames.authorIssuer, authorIssuer],
  ];
}

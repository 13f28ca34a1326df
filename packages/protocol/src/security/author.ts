// Tells a consumer which end user wrote a record, in a way that the user cannot forge.
//
// A *visitor* is a client that logs in with a limited token, typically a web page. It is the *author* of the records that it
// writes. The node that it is connected to names it in two headers of each record, in place of any such headers that the visitor
// has sent (ts/gateway/authorization/visitor-writes.ts). The SDK turns them into the record's `author` and `authorIssuer`. All
// other clients are *trusted*, and their records are stored as they are.
//
// Say the user `backend` issues a token with the subject `ann`. Her records get `millrace.author: ann` and
// `millrace.author.issuer: User:backend`. Tokens can also come from an identity provider that a *rule set* (a named entry in the
// cluster's login configuration) accepts. If that set is `shop`, the issuer header is `Visitor:shop`.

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

/** A member's in-memory state. It is not stored, so replaying the log creates it anew. Times are monotonic. */
export interface Session {
  deadlineMs: number;
  /** The step of a rebalance that the member owes. Only classic members join and sync. */
  owed: { readonly step: 'revoke' | 'join' | 'sync'; readonly deadlineMs: number } | undefined;
  /** The highest epoch that the member has sent. A request with a lower one was delayed on its way. */
  confirmedEpoch: number;
  /** The member's pending `awaitChange` request. */
  poll: { readonly requestId: number; readonly memberEpoch: number; readonly deadlineMs: number } | undefined;
}

export function newSession(): Session {
  return { deadlineMs: Number.POSITIVE_INFINITY, owed: undefined, confirmedEpoch: 0, poll: undefined };
}

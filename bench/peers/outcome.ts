/** A peer that is ready to be measured, or a one-line reason why it is unavailable on this machine. */
export type Peer<T> = { readonly value: T } | { readonly unavailable: string };

export function isAvailable<T>(peer: Peer<T>): peer is { readonly value: T } {
  return 'value' in peer;
}

/** Returns the `unavailable` field of a measurement: the reasons why peers are missing, if any are. */
export function missingPeersOf(peers: readonly Peer<unknown>[]): { readonly unavailable?: string } {
  const unavailable = peers.flatMap((peer) => (isAvailable(peer) ? [] : [peer.unavailable]));
  return unavailable.length === 0 ? {} : { unavailable: unavailable.join('; ') };
}

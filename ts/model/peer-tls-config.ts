// The broker settings for mutual TLS between nodes.

/** The DNS name that marks a certificate as a node's. It is never resolved, and no public authority issues it. */
export const defaultPeerName = 'peer.millrace.internal';

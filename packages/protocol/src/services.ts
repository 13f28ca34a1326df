// Timeouts and limits that the SDK and the broker must agree on. A *request server* is an SDK client that consumes requests from
// a topic and responds to them. A *queue worker* consumes from a share group. Both are group members that send heartbeats, and
// lose their work to other members when their session times out.

/** The bounds of the session timeout that an SDK member chooses, and its default for request servers and queue workers. */
export const sessionTimeouts = { minMs: 3_000, defaultMs: 4_000, maxMs: 60_000 } as const;

/** With the default session timeout, a client can therefore block its event loop for almost 3 s. */
export const heartbeatsPerSession = 4;

/** How long a topic still counts as served after its last server has gone. That covers a restart of the only server. */
export const serverGraceMs = 10_000;

export const progressPartitionsMax = 1_000;

// The broker settings that say when a node, a follower or a disk counts as failed, and the timeouts that follow from them.
// Safety depends on none of them, and nodes with different values work together.

const timeout = { kind: 'count', value: 'MS', max: 600_000 } as const;

export const failureTimeoutSettings = {
  'broker.session.timeout.ms': {
    ...timeout,
    default: 3000,
    // An idle link sends a ping every second.
    min: 2000,
    help: 'How long a node may be silent before the controller moves its leaderships, and other nodes close their connections to it. The timeouts for connecting to a node follow from it.',
  },
  'controller.quorum.election.timeout.ms': {
    ...timeout,
    default: 1500,
    // The controller sends a heartbeat every 200 ms.
    min: 500,
    help: 'How long the controller may be silent before the voters elect another. At most broker.session.timeout.ms.',
  },
  'replica.lag.time.max.ms': {
    ...timeout,
    default: 5000,
    min: 1000,
    help: 'How long a follower may stay behind before it leaves the in-sync replicas. An acks=all write waits for twice this time at most.',
  },
  'replica.stall.time.max.ms': {
    ...timeout,
    default: 0,
    min: 0,
    help: 'How long a follower may make no progress while another is ahead, before it leaves the in-sync replicas. A majority of the replicas and min.insync.replicas always stay. 0 turns this off. A low value shortens the pauses of producers, but partitions are more often offline after a power cut.',
  },
  'disk.stall.timeout.ms': {
    ...timeout,
    default: 5000,
    min: 1000,
    help: 'How long one synced write may take before a node of a cluster hands its partitions to other nodes and disconnects its clients.',
  },
} as const;

type Config = Readonly<Record<keyof typeof failureTimeoutSettings, number>>;

export type FailureTimeouts = Readonly<ReturnType<typeof failureTimeoutsOf>>;

export function failureTimeoutsOf(config: Partial<Config>) {
  const setting = (name: keyof Config) => config[name] ?? failureTimeoutSettings[name].default;
  const sessionMs = setting('broker.session.timeout.ms');
  const electionMs = setting('controller.quorum.election.timeout.ms');
  return {
    sessionMs,
    electionMs,
    diskStallMs: setting('disk.stall.timeout.ms'),
    /** For connecting to a node. Short, because the kernel's own retries of a lost SYN back off for minutes. */
    dialMs: Math.round((2 * sessionMs) / 3),
    /** Used for two timeouts between nodes: for the handshake, and for an idle connection that proxies client requests. */
    peerMs: Math.round((5 * sessionMs) / 3),
    /** How long a request waits for a controller to be elected before it fails: two election timeouts and a margin. */
    controllerWaitMs: 2 * electionMs + 2000,
  };
}

export const defaultFailureTimeouts = failureTimeoutsOf({});

export function failureTimeoutsConflict(config: Config): string | undefined {
  const { electionMs, sessionMs } = failureTimeoutsOf(config);
  if (electionMs <= sessionMs) return undefined;
  return `controller.quorum.election.timeout.ms (${electionMs}) must not exceed broker.session.timeout.ms (${sessionMs}), after which the link to the controller closes; raise that too`;
}

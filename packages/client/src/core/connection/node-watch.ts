import type { Clock, Random } from '@millrace/common/clock';
import type { Welcome } from '@millrace/protocol/proto/generated/messages';

// Pings the node of an open connection, and decides when to look for another. The client leaves only for a node that has welcomed
// it and is better, so the same rules hold for a list of addresses and for the one address of a load balancer.
//
// Silence alone does not show that a node is frozen: a large message may be crossing a slow link, or the client's own event loop
// may have been blocked. The client therefore dials the same address first, and accepts no other node for a second. It stays if
// its own node welcomes it, or if any message arrives. Otherwise it moves, and the next node may send the same large message. Each
// move from a new connection therefore doubles that second, until the message gets through.
//
// A node that is cut off from its cluster is left only for one that is not. When the whole cluster has no controller, clients stay
// where they are.

type NodeStatus = Pick<Welcome, 'isIsolated' | 'hasUnreachableLeader'>;

/** A node that cannot reach one leader is treated like one that cannot reach the controller. */
const isCutOff = ({ isIsolated, hasUnreachableLeader }: NodeStatus) => isIsolated || hasUnreachableLeader;

export interface NodeWatchPorts {
  readonly clock: Clock;
  readonly random: Random;
  /** The node is considered dead if it sends nothing for this long after a ping. */
  readonly pingTimeoutMs: number;
  /** A crowded node asks for fewer pings and more patience with this. */
  paceMs(): number;
  ping(): void;
  /** `trouble` may have changed. */
  onChange(): void;
  /** Pushes may be missing since `sinceMs`, on the monotonic clock. */
  onStall(sinceMs: number): void;
  onDead(): void;
}

/** A silence of this length causes a ping. It exceeds the interval of heartbeats, so a connection that gets them pings rarely. */
const quietMs = 1_200;
/** A busy connection pings this often, to learn whether its node is cut off. */
const busyMs = 5_000;
/** After a ping, these times without any message start a check of the node, and report a stall. */
const unanswered = { checkMs: 800, stallMs: 2_000 };
/** The pause before the next check, if the node has passed one. */
const recheckMs = 5_000;
/** Every node is isolated for a moment when the controller dies, so a shorter isolation is no stall. */
const isolatedMsMin = 5_000;

export class NodeWatch {
  /** Whether the node has been isolated for a while. */
  isIsolated = false;
  readonly #ports: NodeWatchPorts;
  readonly #welcome: Welcome;
  #lastMessageMs: number;
  #lastPingMs: number;
  #isSuspected = false;
  #isSilent = false;
  #isCutOff = false;
  /** When the first of the consecutive reports arrived that the node is cut off, or that it is isolated. */
  #cutOffSinceMs: number | undefined;
  #isolatedSinceMs: number | undefined;
  #cancelPing: (() => void) | undefined;
  /** Cancel the timers that run while no message has arrived since a ping. */
  #waits: (() => void)[] = [];

  constructor(ports: NodeWatchPorts, welcome: Welcome) {
    this.#ports = ports;
    this.#welcome = welcome;
    this.#lastMessageMs = ports.clock.monotonicMs();
    this.#lastPingMs = this.#lastMessageMs;
  }

  /** Why the client should look for another node. */
  get trouble(): 'silent' | 'cut-off' | undefined {
    return this.#isSilent ? 'silent' : this.#isCutOff ? 'cut-off' : undefined;
  }

  onMessage(nowMs: number): void {
    this.#lastMessageMs = nowMs;
    if (this.#waits.length === 0) return;
    this.#endWaits();
    this.#isSilent = false;
    this.#schedulePing();
    this.#ports.onChange();
  }

  /** Takes the Welcome, which starts the watch, and then each Pong. */
  onStatus(status: NodeStatus): void {
    const nowMs = this.#ports.clock.monotonicMs();
    const [cutOffSinceMs, isolatedSinceMs] = [this.#cutOffSinceMs ?? nowMs, this.#isolatedSinceMs ?? nowMs];
    this.#cutOffSinceMs = isCutOff(status) ? cutOffSinceMs : undefined;
    this.#isolatedSinceMs = status.isIsolated ? isolatedSinceMs : undefined;
    // A crowd must not start to move at the first report, which many failovers cause.
    this.#isCutOff = isCutOff(status) && nowMs - cutOffSinceMs >= this.#ports.paceMs() / 4;
    this.isIsolated = status.isIsolated && nowMs - isolatedSinceMs >= isolatedMsMin;
    this.#schedulePing();
    this.#ports.onChange();
    if (this.isIsolated) this.#ports.onStall(isolatedSinceMs);
  }

  /** Whether to move to the node that has sent this Welcome on another connection. */
  isBetter(other: Welcome): boolean {
    if (other.nodeId !== this.#welcome.nodeId) return this.#isSilent || (this.#isCutOff && !isCutOff(other));
    if (this.#isSilent) this.#checkAfter(Math.max(recheckMs, this.#ports.paceMs()));
    this.#isSilent = false;
    this.onStatus(other);
    return false;
  }

  /** Pings as soon as that does not follow another ping too closely. */
  suspect(): void {
    if (this.#isSuspected) return;
    this.#isSuspected = true;
    this.#schedulePing();
  }

  ping(timeoutMs?: number): void {
    const { clock, random, paceMs, pingTimeoutMs, onStall, onDead } = this.#ports;
    this.#lastPingMs = clock.monotonicMs();
    this.#isSuspected = false;
    if (this.#waits.length === 0) {
      this.#checkAfter(unanswered.checkMs + (random() * paceMs()) / 3);
      this.#waits.push(clock.after(Math.max(unanswered.stallMs, paceMs() / 3), () => onStall(this.#lastMessageMs)));
      this.#waits.push(clock.after(pingTimeoutMs, onDead));
    }
    if (timeoutMs !== undefined) this.#waits.push(clock.after(timeoutMs, onDead));
    this.#schedulePing();
    this.#ports.ping();
  }

  stop(): void {
    this.#cancelPing?.();
    this.#endWaits();
  }

  #checkAfter(delayMs: number): void {
    const check = () => {
      this.#isSilent = true;
      this.#ports.onChange();
    };
    this.#waits.push(this.#ports.clock.after(delayMs, check));
  }

  #endWaits(): void {
    for (const cancel of this.#waits.splice(0)) cancel();
  }

  get #nextPingMs(): number {
    const paceMs = this.#ports.paceMs();
    const usualMs = this.#cutOffSinceMs === undefined ? Math.max(busyMs, paceMs) : Math.max(quietMs, paceMs / 3);
    // The node must get three pings within its idle timeout.
    const latestMs = this.#lastPingMs + Math.min(usualMs, (this.#welcome.limits?.idleMsMax || Number.POSITIVE_INFINITY) / 3);
    if (this.#waits.length > 0) return latestMs;
    return Math.min(latestMs, this.#isSuspected ? this.#lastPingMs + quietMs : this.#lastMessageMs + Math.max(quietMs, paceMs));
  }

  /** Messages do not move the timer. It checks again when it fires. */
  #schedulePing(): void {
    const { clock } = this.#ports;
    this.#cancelPing?.();
    this.#cancelPing = clock.after(Math.max(0, this.#nextPingMs - clock.monotonicMs()), () =>
      clock.monotonicMs() >= this.#nextPingMs ? this.ping() : this.#schedulePing(),
    );
  }
}

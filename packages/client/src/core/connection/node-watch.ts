// Pings the node of an open connection, and decides when the client should look for another node. `Connection` (connection.ts)
// creates one watch for each WebSocket, and searches (dialer.ts) for as long as the watch reports `trouble`. The client moves
// only after a better node has accepted its login with a Welcome message. So the same rules work for a list of addresses and for
// the one address of a load balancer.
//
// There are two kinds of trouble:
//
// - The node is *silent* if no message follows a ping. That does not prove that it is frozen: a large message may be crossing a
//   slow network, or the client's own event loop may have been blocked. So the client runs a *check*: it opens a second
//   connection to the same address, and accepts no other node for a grace period of 1 s. It stays if its own node sends Welcome
//   there, or if any message arrives on the first connection. Otherwise it moves. The next node may send the same large message,
//   so `Connection` doubles the grace period each time that it leaves a young connection this way.
// - The node is *cut off* if it reports that it is *isolated* (it knows no controller, or has been fenced), or that it cannot
//   reach a partition leader. The client leaves it only for a node that is not cut off. So when the whole cluster has no
//   controller, clients stay where they are.
//
// Say a node freezes after a message at 0 s. The client pings at 1.2 s, and starts a check at 2 s. From 3 s on, it may move to
// another node. If there is still no message `pingTimeoutMs` after the ping, the connection is closed.

import type { Clock, Random } from '@millrace/common/clock';
import type { Welcome } from '@millrace/protocol/proto/generated/messages';

type NodeStatus = Pick<Welcome, 'isIsolated' | 'hasUnreachableLeader'>;

/** A node that cannot reach one leader is treated like one that cannot reach the controller. */
const isCutOff = ({ isIsolated, hasUnreachableLeader }: NodeStatus) => isIsolated || hasUnreachableLeader;

export interface NodeWatchPorts {
  readonly clock: Clock;
  readonly random: Random;
  /** The node is considered dead if it sends nothing for this long after a ping. */
  readonly pingTimeoutMs: number;
  /** A node with very many web clients asks them to slow down by this time, which stretches most delays here. It is usually 0. */
  paceMs(): number;
  ping(): void;
  /** `trouble` may have changed. */
  onChange(): void;
  onDead(): void;
}

/**
 * The client pings after this long without a message. It exceeds the 1 s between the heartbeats that a node sends for live
 * tables, so a connection that gets those pings rarely.
 */
const quietMs = 1_200;
/** A busy connection pings this often, to learn whether its node is cut off. */
const busyMs = 5_000;
/** If no message follows a ping for this long, the node counts as silent. */
const silentMs = 800;
/** The pause before the next check, if the node has passed one. */
const recheckMs = 5_000;

export class NodeWatch {
  readonly #ports: NodeWatchPorts;
  readonly #welcome: Welcome;
  #lastMessageMs: number;
  #lastPingMs: number;
  #isSuspected = false;
  #isSilent = false;
  #isCutOff = false;
  /** When the first of the consecutive reports arrived that the node is cut off. */
  #cutOffSinceMs: number | undefined;
  #cancelPing: (() => void) | undefined;
  /** The cancel functions of the timers that wait for a message after a ping. Empty once a message has arrived. */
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

  /** Handles the status that the node reports: first in its Welcome, which starts the watch, and then in each Pong. */
  onStatus(status: NodeStatus): void {
    const nowMs = this.#ports.clock.monotonicMs();
    const cutOffSinceMs = this.#cutOffSinceMs ?? nowMs;
    this.#cutOffSinceMs = isCutOff(status) ? cutOffSinceMs : undefined;
    // Many ordinary failovers make a node report this briefly. A node with very many clients must not lose them all for that, so
    // the reports must last for a quarter of `paceMs`.
    this.#isCutOff = isCutOff(status) && nowMs - cutOffSinceMs >= this.#ports.paceMs() / 4;
    this.#schedulePing();
    this.#ports.onChange();
  }

  /** Whether to move to the node that has sent this Welcome on another connection. */
  isBetter(other: Welcome): boolean {
    if (other.nodeId !== this.#welcome.nodeId) return this.#isSilent || (this.#isCutOff && !isCutOff(other));
    // The client's own node has responded on the second connection, so it has passed the check.
    if (this.#isSilent) this.#checkAfter(Math.max(recheckMs, this.#ports.paceMs()));
    this.#isSilent = false;
    this.onStatus(other);
    return false;
  }

  /** Called when an expected message is late. Pings early, but no sooner than `quietMs` after the last ping. */
  suspect(): void {
    if (this.#isSuspected) return;
    this.#isSuspected = true;
    this.#schedulePing();
  }

  ping(timeoutMs?: number): void {
    const { clock, random, paceMs, pingTimeoutMs, onDead } = this.#ports;
    this.#lastPingMs = clock.monotonicMs();
    this.#isSuspected = false;
    if (this.#waits.length === 0) {
      this.#checkAfter(silentMs + (random() * paceMs()) / 3);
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

  /** Sets the timer for the next ping. It is not reset for every message. Instead it recomputes the due time when it fires. */
  #schedulePing(): void {
    const { clock } = this.#ports;
    this.#cancelPing?.();
    this.#cancelPing = clock.after(Math.max(0, this.#nextPingMs - clock.monotonicMs()), () =>
      clock.monotonicMs() >= this.#nextPingMs ? this.ping() : this.#schedulePing(),
    );
  }
}

// Sends the batches of this gateway's clients to a leader on another node. They travel on a *replication link*, the native
// connection between two shards that also carries replication. All other calls use the *proxy connection* (leader-connection.ts),
// which also supplies the *window*: the batches and bytes that may be in flight.
//
// remote-shard.ts calls `append`. The result `full` means that the window is used up or the link is still being dialled. The
// caller then keeps the batch, and offers it again on `retryWaiting`.

import { failed, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import type { Appended } from '../../model/ports.js';
import type { ForwarderEvent, NativeForwarding } from '../../native/fast-path.js';
import type { PeerShard } from '../../native/replication.js';
import { leaderWaitMs } from '../partitions/leader-waits.js';
import type { Deadlines } from '../requests/deadlines.js';
import { type FastPathSockets, resultOf } from '../sockets/fast-path-results.js';
import type { AppendFields, ProxyLimits, Target } from './protocol.js';

/** What a thread needs to forward batches on its replication links. */
export interface Forwarding extends Pick<FastPathSockets, 'failureOf' | 'dialLink'> {
  readonly native: NativeForwarding;
  /** Schedules the tick that sends what has been queued. */
  readonly wake: () => void;
}

interface LeaderLinkPorts extends Forwarding {
  readonly deadlines: Deadlines;
  /** Offers the appends that were told `full` again. */
  readonly retryWaiting: () => void;
  readonly countLost: () => void;
}

type Done = (result: Result<Appended, Failure>) => void;

/** How long a former leader that is not fenced gets to report the outcome of the writes that it was sent. */
export const formerLeaderWaitMs = 250;

/** Shared by all instances, because a link can outlive one and still have its batches in flight. */
let lastRequestId = 0;

/**
 * Forwards TypeScript's batches to one shard of another node, on the replication link. Native code forwards the batches that it
 * handles by itself on the same one (native/src/fast_path/forwarder.rs). The first batch dials the link, unless it already
 * exists because this thread's shard replicates from that shard.
 */
export class LeaderLink {
  readonly #leader: PeerShard;
  readonly #ports: LeaderLinkPorts;
  readonly #pending = new Map<number, Done>();
  #link: number | undefined;
  /**
   * The leader sends a window on each new proxy connection. It can differ from the last, because it shrinks as the cluster
   * grows.
   */
  #window: ProxyLimits | undefined;
  #cancelDial: (() => void) | undefined;
  #isFailingWaiters = false;

  constructor(leader: PeerShard, ports: LeaderLinkPorts) {
    this.#leader = leader;
    this.#ports = ports;
  }

  get id(): number | undefined {
    return this.#link;
  }

  /** Returns the leader's shard if there is a link to it, and otherwise starts to dial. */
  connect(window: ProxyLimits): PeerShard | undefined {
    if (this.#link === undefined || window !== this.#window) this.#open(window);
    if (this.#link !== undefined) return this.#leader;
    this.#cancelDial ??= this.#dial();
    return undefined;
  }

  append(
    target: Target,
    fields: AppendFields,
    batch: Uint8Array,
    window: ProxyLimits,
    done: Done,
  ): 'accepted' | 'full' | 'disconnected' {
    if (this.#isFailingWaiters) return 'disconnected';
    const { native, wake } = this.#ports;
    this.connect(window);
    if (this.#link === undefined) return 'full';
    const context = (fields.transaction ?? fields.condition) === undefined ? '' : JSON.stringify(fields);
    if (!native.forward(this.#link, ++lastRequestId, target, context, batch)) return 'full';
    this.#pending.set(lastRequestId, done);
    wake();
    return 'accepted';
  }

  /**
   * Stops forwarding to these targets, each of which is a partition in one leader epoch. Their batches in flight fail after
   * `waitMs`, unless the former leader has responded.
   */
  removeTargets(targets: readonly Target[], waitMs: number): void {
    const { native, deadlines, wake } = this.#ports;
    const link = this.#link;
    if (link === undefined) return;
    const onDeadline = () => {
      native.abandonForwarded(link, targets);
      wake();
    };
    native.removeRemoteRoutes(link, targets);
    if (waitMs === 0) onDeadline();
    else deadlines.add(waitMs, { onDeadline });
  }

  onEvent({ kind, requestId, outcome }: ForwarderEvent): void {
    if (kind === 'lost') this.#ports.countLost();
    if (kind === 'result') this.#complete(requestId, resultOf(outcome, this.#ports.failureOf));
    else if (kind === 'space') this.#ports.retryWaiting();
    else this.disconnect();
  }

  /** Queued writes fail too. On the next link they could be stored although an earlier one was lost. */
  disconnect(): void {
    this.#link = undefined;
    this.#cancelDial?.();
    this.#isFailingWaiters = true;
    for (const requestId of this.#pending.keys()) this.#complete(requestId, failed({ error: 'leader-changed' }));
    this.#ports.retryWaiting();
    this.#isFailingWaiters = false;
  }

  #open(window: ProxyLimits): void {
    const { callsMax, appendSizeMax: sizeMax, batchSizeMax } = window;
    const link = this.#ports.native.openForwarding(this.#leader, { countMax: callsMax / 2, sizeMax }, batchSizeMax);
    this.#window = window;
    // `openForwarding` may return a newer link than the current one. That is not used until `onEvent` has reported the end of
    // the current one, and failed its batches.
    this.#link ??= link ?? undefined;
  }

  #complete(requestId: number, result: Result<Appended, Failure>): void {
    const done = this.#pending.get(requestId);
    this.#pending.delete(requestId);
    done?.(result);
  }

  /** Returns the function that stops dialling. */
  #dial(): () => void {
    const { deadlines, dialLink, retryWaiting } = this.#ports;
    const deadline = { onDeadline: () => this.disconnect() };
    const tick = deadlines.add(leaderWaitMs, deadline);
    const stopDialling = dialLink(this.#leader, () => {
      this.#cancelDial?.();
      retryWaiting();
    });
    return () => {
      this.#cancelDial = undefined;
      deadlines.remove(tick, deadline);
      stopDialling();
    };
  }
}

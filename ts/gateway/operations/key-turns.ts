// Reduces conflicts between clients that update the same key (decision 0192). An update reads a key, and writes it back on the
// condition that it has not changed. On a hot key, each successful write would fail all other updates, and the client nearest to
// the leader would always win.
//
// So an update can wait for a turn: a period of at most 8 s in which the other updates of that key wait. It does so only after a
// conflict, or if its read shows that another client has a turn. ../websocket/messages/state.ts calls `take` before the read, and
// `end` after the write. Turns are only advice. The write's condition keeps it correct, so a turn that is lost or that ends early
// costs only a retry.
//
// A node has several threads. Each has a gateway, which serves some of the clients, and a shard, which stores some of the
// partitions. Each also has one `KeyTurns`, with two levels of queues. A client first queues on its own thread (`#ofClients`).
// Only the first client of each thread queues on the thread of the partition's leader (`#ofThreads`). With 1,000 clients on 4
// threads, the leader's queue thus has at most 4 entries, and a node that dies delays a key by only one turn for each of its
// threads.
//
// A visitor is the holder of a limited token, typically a web page. It could block a key that it shares, by queueing a turn of 8
// s on each of its 16 connections and never writing. Two limits prevent that. Beyond either, its update still runs, but no other
// update waits for it.
//
// 1. A visitor's turn ends 2 s after it was requested, even if it has not started. So those 16 turns take 2 s together, and so do
//    the turns of a thousand visitors.
// 2. The time for which a visitor holds turns is charged to its token's subject, on all connections to this node. It may use a
//    tenth of the time, so after those 2 s it cannot keep the key slow.

import { ok, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import { type ByteString, byteString } from '@millrace/protocol/record-filter';
import { partitionOfKey } from '@millrace/protocol/records/murmur2';
import type { DebugLog, TopicRoute } from '../../model/ports.js';
import { type Leaders, remoteShard } from '../partitions/leaders.js';
import { callRemote, type TurnCall, type TurnHost } from '../partitions/remote-calls.js';
import type { RoutedPartition } from '../partitions/routing.js';
import type { QuotaEnforcer } from '../quotas/quota-enforcer.js';
import type { RequestQueue } from '../requests/queue.js';

type Done = (result: Result<unknown, Failure>) => void;

export interface KeyTurnsPorts {
  readonly leaders: Leaders;
  /** The `KeyTurns` of this node's threads, by shard number. */
  readonly hosts: readonly TurnHost[];
  /** The number of this thread. */
  readonly gateway: number;
  readonly quotaEnforcer: Pick<QuotaEnforcer, 'turnTimeOf'>;
  readonly log: DebugLog;
}

const turnMsMax = 8000;
const visitorDeadlineMs = 2000;

interface Turn {
  /** The connection, or in the leader's queue the name of the thread, that wants the turn. */
  readonly holder: unknown;
  /**
   * Called when the turn is first in its queue. It must call `hold`, now or later, with the function to call when the turn ends.
   * Until then the turn cannot be ended.
   */
  start(hold: (onEnd: () => void) => void): void;
  /** Lets a later request of the same holder use this turn. */
  share?(start: () => void): void;
}

/** A FIFO queue for each key that has a turn. */
class TurnQueues {
  readonly #queues = new Map<string, { readonly turns: Turn[]; onEnd?: (() => void) | undefined }>();

  add(key: string, turn: Turn): void {
    const queue = this.#queues.getOrInsertComputed(key, () => ({ turns: [] }));
    if (queue.turns.push(turn) === 1) this.#startFirst(key);
  }

  has(key: string): boolean {
    return this.#queues.has(key);
  }

  find(key: string, holder: unknown): Turn | undefined {
    return this.#queues.get(key)?.turns.find((turn) => turn.holder === holder);
  }

  /** Does nothing unless it is this holder's turn. */
  end(key: string, holder: unknown): void {
    const queue = this.#queues.get(key);
    if (queue?.onEnd === undefined || queue.turns[0]?.holder !== holder) return;
    queue.onEnd();
    queue.onEnd = undefined;
    queue.turns.shift();
    this.#startFirst(key);
  }

  #startFirst(key: string): void {
    const queue = this.#queues.get(key);
    if (queue?.turns[0] === undefined) return void this.#queues.delete(key);
    queue.turns[0].start((onEnd) => {
      queue.onEnd = onEnd;
    });
  }
}

const nameOf = ({ topicId }: TopicRoute, key: Uint8Array) => topicId + byteString(key);

export class KeyTurns implements TurnHost {
  readonly #ports: KeyTurnsPorts;
  readonly #ofClients = new TurnQueues();
  readonly #ofThreads = new TurnQueues();

  constructor(ports: KeyTurnsPorts) {
    this.#ports = ports;
  }

  /**
   * Calls `start` when the connection's turn begins, or without a turn at the leader if that cannot be reached. The turn lasts
   * for at most `wantedMs`.
   */
  take(topic: TopicRoute, key: Uint8Array, connection: RequestQueue, wantedMs: number, start: () => void): void {
    const { leaders, gateway } = this.#ports;
    const { clock, routing } = leaders;
    const call = { key: nameOf(topic, key), holder: `${routing.view.nodeId}/${gateway}` };
    // If the connection is already queued for this key, the client has given up on that request and is retrying. The retry shares
    // its place. If each retry added a turn, the queue would grow without end.
    const earlier = this.#ofClients.find(call.key, connection);
    if (earlier !== undefined) return void earlier.share?.(start);
    let waiting: (() => void)[] | undefined = [start];
    const share = (next: () => void) => (waiting === undefined ? queueMicrotask(next) : waiting.push(next));
    const end = () => this.#ofClients.end(call.key, connection);
    const askedMs = clock.monotonicMs();
    const allowedMs = () => Math.min(wantedMs, this.#limitMs(connection, clock.monotonicMs() - askedMs));
    const askLeader: Turn['start'] = (hold) => {
      const holdMs = allowedMs();
      const found = leaders.find(topic.name, partitionOfKey(key, topic.partitions.length));
      const host = found.ok && !connection.isClosed && holdMs > 0 ? this.hostOf(found.value) : undefined;
      const onTurn = () => {
        const startMs = clock.monotonicMs();
        const cancels = [clock.after(allowedMs(), end), connection.whenClosed(end)];
        hold(() => {
          for (const cancel of cancels) cancel();
          if (holdMs > 0) this.#charge(connection, topic, clock.monotonicMs() - startMs);
          host?.turn({ ...call, holdMs: 0 }, () => undefined);
        });
        const starts = waiting ?? [];
        waiting = undefined;
        for (const each of starts) each();
      };
      if (host === undefined) queueMicrotask(onTurn);
      else host.turn({ ...call, holdMs }, () => queueMicrotask(onTurn));
    };
    this.#ofClients.add(call.key, { holder: connection, start: askLeader, share });
  }

  /** The longest turn that the client may start now, after waiting for `waitedMs`. */
  #limitMs({ principal }: RequestQueue, waitedMs: number): number {
    if (principal.visitor === undefined) return turnMsMax;
    return this.#ports.quotaEnforcer.turnTimeOf(principal).debtMs > 0 ? 0 : Math.max(0, Math.ceil(visitorDeadlineMs - waitedMs));
  }

  #charge({ principal, sender }: RequestQueue, topic: TopicRoute, heldMs: number): void {
    if (principal.visitor === undefined) return;
    const time = this.#ports.quotaEnforcer.turnTimeOf(principal);
    time.charge(heldMs);
    if (time.debtMs === 0) return;
    const { name, subject, host: address } = principal;
    const text =
      'this visitor has held keys for its updates for more than a tenth of the time; other updates now do not wait for it';
    this.#ports.log.info({ principal: name, subject, address, topic: topic.name }, text, `turns of ${sender}`);
  }

  /** Ends the connection's turn, if it has one. */
  end(topic: TopicRoute, key: Uint8Array, connection: RequestQueue): void {
    this.#ofClients.end(nameOf(topic, key), connection);
  }

  /** Whether any client has a turn for the key. Call it on the thread of the partition's leader. */
  isTaken(topicId: string, key: ByteString): boolean {
    return this.#ofThreads.has(topicId + key);
  }

  /** Returns the owner of the leader's queue for a partition: this object, another thread's, or a proxy for another node. */
  hostOf(routed: RoutedPartition): TurnHost {
    const { shard } = routed.route;
    if (shard === remoteShard) return { turn: (call, done) => callRemote(routed, { method: 'turn', ...call }, done) };
    return (shard !== this.#ports.gateway && this.#ports.hosts[shard]) || this;
  }

  /**
   * Runs on the thread of the partition's leader. Queues a turn for the thread `holder`, and calls `done` when it starts. A
   * `holdMs` of 0 ends that thread's turn instead.
   */
  turn({ key, holder, holdMs }: TurnCall, done: Done): void {
    const end = () => this.#ofThreads.end(key, holder);
    const start: Turn['start'] = (hold) => {
      hold(this.#ports.leaders.clock.after(holdMs, end));
      done(ok(undefined));
    };
    if (holdMs > 0) return void this.#ofThreads.add(key, { holder, start });
    end();
    done(ok(undefined));
  }
}

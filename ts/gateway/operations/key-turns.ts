// Lets the clients that update one key take turns (decision 0192).
//
// Turns are only advice. The condition of each write keeps it correct, so a turn that is lost or that ends early costs a retry.
// Without turns, each update of a hot key would fail all others, and the client nearest to the leader would always win. An update
// takes a turn only after a conflict, or if its read shows that another client has one.
//
// A client first queues on its own gateway thread. Only the first of each thread queues at the partition's leader, so that queue
// is short, and a node that dies delays a key by one turn for each of its threads.
//
// A visitor could block a key that it shares, by queueing a turn of 8 s on each of its 16 connections and never writing. Two limits
// prevent that. Beyond either, its update still runs, but no other update waits for it.
//
// 1. A visitor's turn ends 2 s after it was requested, even if it has not started. So those 16 turns take 2 s together, and so do
//    the turns of a thousand visitors.
// 2. The time that a visitor holds is charged to its subject, on all connections to this node. It may use a tenth of the time, so
//    after those 2 s it cannot keep the key slow.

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
  /** This node's threads, indexed by shard. */
  readonly hosts: readonly TurnHost[];
  readonly gateway: number;
  readonly quotaEnforcer: Pick<QuotaEnforcer, 'turnTimeOf'>;
  readonly log: DebugLog;
}

const turnMsMax = 8000;
const visitorDeadlineMs = 2000;

interface Turn {
  readonly holder: unknown;
  /** `hold` must follow. It takes the function to call when the turn ends. */
  start(hold: (onEnd: () => void) => void): void;
  /** Lets a later request of the same holder use this turn. */
  share?(start: () => void): void;
}

/** A FIFO queue for each key that has a turn. */
class TurnQueues {
  readonly #queues = new Map<string, { readonly turns: Turn[]; onEnd?: (() => void) | undefined }>();

  add(key: string, turn: Turn): void {
    const queue = this.#queues.get(key) ?? { turns: [] };
    this.#queues.set(key, queue);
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

  /** Calls `start` when it is the connection's turn, or when the leader cannot say. The turn lasts for at most `wantedMs`. */
  take(topic: TopicRoute, key: Uint8Array, connection: RequestQueue, wantedMs: number, start: () => void): void {
    const { leaders, gateway } = this.#ports;
    const { clock, routing } = leaders;
    const call = { key: nameOf(topic, key), holder: `${routing.view.nodeId}/${gateway}` };
    // A request that the client has given up on keeps its place. If each retry added a turn, the queue would grow without end.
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

  /** Runs on the thread of the leader's shard. */
  isTaken(topicId: string, key: ByteString): boolean {
    return this.#ofThreads.has(topicId + key);
  }

  hostOf(routed: RoutedPartition): TurnHost {
    const { shard } = routed.route;
    if (shard === remoteShard) return { turn: (call, done) => callRemote(routed, { method: 'turn', ...call }, done) };
    return (shard !== this.#ports.gateway && this.#ports.hosts[shard]) || this;
  }

  /** Runs on the thread of the leader's shard. */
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

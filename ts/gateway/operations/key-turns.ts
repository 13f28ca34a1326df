// Lets the clients that update one key take turns (decision 0192).
//
// Turns are only advice. The condition of each write keeps it correct, so a turn that is lost or that ends early costs a retry.
// Without turns, each update of a hot key would fail all others, and the client nearest to the leader would always win.
//
// A client first queues on its own gateway thread. Only the first of each thread queues at the partition's leader, so that queue
// is short, and a node that dies delays a key by one turn for each of its threads.

import { ok, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import { byteString } from '@millrace/protocol/record-filter';
import { partitionOfKey } from '@millrace/protocol/records/murmur2';
import type { TopicRoute } from '../../model/ports.js';
import { type Leaders, remoteShard } from '../partitions/leaders.js';
import { callRemote, type TurnCall, type TurnHost } from '../partitions/remote-calls.js';
import type { RoutedPartition } from '../partitions/routing.js';
import type { RequestQueue } from '../requests/queue.js';

type Done = (result: Result<unknown, Failure>) => void;

export const turnMsMax = 8000;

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
  readonly #leaders: Leaders;
  readonly #hosts: readonly TurnHost[];
  readonly #gateway: number;
  readonly #ofClients = new TurnQueues();
  readonly #ofThreads = new TurnQueues();

  /** `hosts` are this node's threads, indexed by shard. */
  constructor(leaders: Leaders, hosts: readonly TurnHost[], gateway: number) {
    this.#leaders = leaders;
    this.#hosts = hosts;
    this.#gateway = gateway;
  }

  /** Calls `start` when it is the connection's turn, or when the leader cannot say. The turn lasts for at most `holdMs`. */
  take(topic: TopicRoute, key: Uint8Array, connection: RequestQueue, holdMs: number, start: () => void): void {
    const { clock, routing } = this.#leaders;
    const call = { key: nameOf(topic, key), holder: `${routing.view.nodeId}/${this.#gateway}`, holdMs };
    // A request that the client has given up on keeps its place. If each retry added a turn, the queue would grow without end.
    const earlier = this.#ofClients.find(call.key, connection);
    if (earlier !== undefined) return void earlier.share?.(start);
    let waiting: (() => void)[] | undefined = [start];
    const share = (next: () => void) => (waiting === undefined ? queueMicrotask(next) : waiting.push(next));
    const end = () => this.#ofClients.end(call.key, connection);
    const askLeader: Turn['start'] = (hold) => {
      const found = this.#leaders.find(topic.name, partitionOfKey(key, topic.partitions.length));
      const host = found.ok && !connection.isClosed ? this.hostOf(found.value) : undefined;
      const onTurn = () => {
        const cancels = [clock.after(holdMs, end), connection.whenClosed(end)];
        hold(() => {
          for (const cancel of cancels) cancel();
          host?.turn({ ...call, holdMs: 0 }, () => undefined);
        });
        const starts = waiting ?? [];
        waiting = undefined;
        for (const each of starts) each();
      };
      if (host === undefined) queueMicrotask(onTurn);
      else host.turn(call, () => queueMicrotask(onTurn));
    };
    this.#ofClients.add(call.key, { holder: connection, start: askLeader, share });
  }

  /** Ends the connection's turn, if it has one. */
  end(topic: TopicRoute, key: Uint8Array, connection: RequestQueue): void {
    this.#ofClients.end(nameOf(topic, key), connection);
  }

  hostOf(routed: RoutedPartition): TurnHost {
    const { shard } = routed.route;
    if (shard === remoteShard) return { turn: (call, done) => callRemote(routed, { method: 'turn', ...call }, done) };
    return (shard !== this.#gateway && this.#hosts[shard]) || this;
  }

  /** Runs on the thread of the leader's shard. */
  turn({ key, holder, holdMs }: TurnCall, done: Done): void {
    const end = () => this.#ofThreads.end(key, holder);
    const start: Turn['start'] = (hold) => {
      hold(this.#leaders.clock.after(holdMs, end));
      done(ok(undefined));
    };
    if (holdMs > 0) return void this.#ofThreads.add(key, { holder, start });
    end();
    done(ok(undefined));
  }
}

// Shares the threads of the key indexes among clients (decision 0175). A replica's *key index* lists where each key's records
// are. A *sender* is the key under which connections share limits, usually their user. A *visitor* is the holder of a limited
// token, typically a web page. A client is in *debt* when it has used more than its quota.
//
// A read is a series of steps, each of which does a bounded amount of work (native/src/key_index). The gateway that knows the
// client decides when its next step starts, so the same rules hold for a replica on another node.
//
// 1. Each step is charged to the client's `request_percentage`, and none starts while that is in debt.
// 2. A thread has only a few steps in flight to one shard, and senders are served round-robin. Visitors have a queue of their own, so
//    thousands of them delay a user, or the node's own reads, by a few steps.
// 3. A visitor has at most two steps in flight for each leader, which bounds its debt.

import type { Clock } from '@millrace/common/clock';
import { failed, ok, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import type { TopicId } from '@millrace/protocol/ids';
import { nodePrincipalName } from '@millrace/protocol/security/principal';
import type { DebugLog, KeyQuery, KeyRead } from '../../model/ports.js';
import { FairQueue } from '../../security/fair-queue.js';
import { inRequest, type RequestQueue, runningQueue } from '../requests/queue.js';
import { SerialTasks } from '../requests/serial-tasks.js';
import { remoteShard } from './leaders.js';
import type { RoutedPartition, Routing } from './routing.js';
import type { ShardCalls } from './shard-calls.js';

export interface KeyReadsPorts {
  readonly routing: Pick<Routing, 'view'>;
  readonly clock: Clock;
  readonly log: DebugLog;
  markReadByKey(topic: { readonly topicId: TopicId }): Promise<unknown>;
}

type Done<T = KeyRead | undefined> = (result: Result<T, Failure>) => void;
type Timed = { readonly durationMs: number } | undefined;

/** The queues in which senders wait for one kind of call to each shard. */
interface ShardQueues {
  readonly inFlightMax: number;
  readonly byShard: WeakMap<ShardCalls, { readonly visitors: FairQueue; readonly others: FairQueue }>;
}

const waitingMax = 16_384;
const waitingPerSenderMax = 4096;
/** The log names the heaviest client of a window once it has used this much time, or less if it is then over its quota. */
const heavy = { windowMs: 10_000, usedMs: 2000, throttledUsedMs: 50 };

export const overQuota: Failure = {
  error: 'overloaded',
  message: 'the client is over its request_percentage quota; retry later',
};
const tooMany: Failure = { error: 'overloaded', message: 'too many reads by key of this client are waiting; retry later' };

/** Reads by key indexes. The first read of a topic also has all its replicas indexed, so that they are ready for a failover. */
export class KeyReads {
  readonly #ports: KeyReadsPorts;
  readonly #marking = new Set<TopicId>();
  readonly #stepQueues: ShardQueues = { inFlightMax: 8, byShard: new WeakMap() };
  /**
   * For the calls of `atLeader`. More may be in flight, because most cost the leader little and spend their time on the
   * network.
   */
  readonly #questionQueues: ShardQueues = { inFlightMax: 64, byShard: new WeakMap() };
  readonly #visitorSteps = new SerialTasks(waitingPerSenderMax);
  /** The selects that wait for their sender's quota. */
  readonly #throttled = new SerialTasks(waitingPerSenderMax);
  /** The time that each sender has used in the current window. */
  #window = { endMs: 0, usedMs: new Map<string, number>(), usedMsMax: 0, isLogged: false };

  constructor(ports: KeyReadsPorts) {
    this.#ports = ports;
  }

  /** Takes steps until there is a result, and waits for the quota in between. It is part of the request that is running. */
  select(routed: RoutedPartition, query: KeyQuery, done: Done): void {
    const queue = runningQueue();
    const retry = inRequest((next: () => void) =>
      this.step(routed, query, (result) => {
        next();
        onStep(result);
      }),
    );
    const onStep: Done = (result) => {
      if (result.ok && result.value?.isUnfinished === true) this.step(routed, query, onStep);
      else if (result.ok || result.error !== overQuota || queue === undefined) done(result);
      else if (!this.#throttled.add(queue.sender, (next) => this.#ports.clock.after(queue.throttleMs, () => retry(next))))
        done(failed(tooMany));
    };
    this.step(routed, query, onStep);
  }

  /**
   * Makes one call of `ShardPort.select` once the client is first in the queue. Unlike `select`, it fails instead of waiting if
   * the client is over its quota. That suits a caller that holds something that other clients need.
   */
  step(routed: RoutedPartition, query: KeyQuery, done: Done): void {
    if (!this.#mayHaveIndex(routed.route.topicId)) return void done(ok(undefined));
    const { calls, route } = routed;
    const sender = runningQueue()?.sender ?? '';
    const select = (finish: Done) =>
      calls.call((port, respond) => port.select(route.handle, { ...query, sender }, respond), finish);
    this.#enqueue(routed, this.#stepQueues, select, done);
  }

  /** Like `step`, for a question to a key's leader, which may have to use the key index. */
  atLeader<T extends Timed>(routed: RoutedPartition, ask: (done: Done<T>) => void, done: Done<T>): void {
    this.#enqueue(routed, this.#questionQueues, ask, done);
  }

  #enqueue<T extends Timed>(routed: RoutedPartition, all: ShardQueues, start: (done: Done<T>) => void, done: Done<T>): void {
    const queue = runningQueue();
    const { sender = '', principal } = queue ?? {};
    const { calls, route } = routed;
    const newQueue = () => new FairQueue(all.inFlightMax, waitingMax);
    const queues = all.byShard.getOrInsertComputed(calls, () => ({ visitors: newQueue(), others: newQueue() }));
    const call = inRequest((resolve: Done<T>) => this.#call(routed, start, queue, resolve));
    const finish = inRequest((result?: Result<T, Failure>) => done(result ?? failed(tooMany)));
    const run = (among: FairQueue) => among.run(sender, () => new Promise<Result<T, Failure>>(call)).then(finish);
    // Tasks with the same key run one at a time. `% 2` gives a visitor two keys for each leader, which is rule 3.
    const lane = `${route.leader} ${route.partition % 2} ${sender}`;
    if (principal?.visitor === undefined) void run(queues.others);
    else if (!this.#visitorSteps.add(lane, (next) => void run(queues.visitors).finally(next))) finish();
  }

  #mayHaveIndex(topicId: TopicId): boolean {
    const setting = this.#ports.routing.view.topicById(topicId)?.keyIndex;
    if (setting === undefined && !this.#marking.has(topicId)) {
      this.#marking.add(topicId);
      // After a failure, the next read tries again.
      void this.#ports.markReadByKey({ topicId }).then(() => this.#marking.delete(topicId));
    }
    return setting !== 'off';
  }

  #call<T extends Timed>(
    routed: RoutedPartition,
    start: (done: Done<T>) => void,
    queue: RequestQueue | undefined,
    done: Done<T>,
  ) {
    const finish: Done<T> = (result) => {
      if (result.ok && queue !== undefined) this.#charge(queue, routed.topic.name, result.value?.durationMs ?? 0);
      done(result);
    };
    if (queue?.isClosed === true) done(failed({ error: 'overloaded', message: 'the connection has closed' }));
    else if ((queue?.throttleMs ?? 0) > 0) done(failed(overQuota));
    else if (this.#hasLeft(routed)) done(failed({ error: 'not-leader' }));
    else start(finish);
  }

  /** Whether the replica has left its shard while the read waited. Its handle may then belong to another partition. */
  #hasLeft({ route: { topicId, partition, shard, handle } }: RoutedPartition): boolean {
    const now = this.#ports.routing.view.topicById(topicId)?.partitions[partition];
    return shard !== remoteShard && (now?.shard !== shard || (now.handle !== handle && now.followerHandle !== handle));
  }

  #charge(queue: RequestQueue, topic: string, durationMs: number): void {
    const { name: principal, subject, host: address } = queue.principal;
    if (principal === nodePrincipalName) return;
    queue.chargeTime(durationMs);
    const nowMs = this.#ports.clock.monotonicMs();
    if (nowMs >= this.#window.endMs)
      this.#window = { endMs: nowMs + heavy.windowMs, usedMs: new Map(), usedMsMax: 0, isLogged: false };
    const window = this.#window;
    const usedMs = (window.usedMs.get(queue.sender) ?? 0) + durationMs;
    window.usedMs.set(queue.sender, usedMs);
    window.usedMsMax = Math.max(window.usedMsMax, usedMs);
    if (window.isLogged || usedMs < window.usedMsMax) return;
    if (usedMs < (queue.throttleMs > 0 ? heavy.throttledUsedMs : heavy.usedMs)) return;
    window.isLogged = true;
    const text = 'this client has used the most time for reads by key in the last 10 s; its request_percentage limits them';
    const fields = { principal, subject, address, topic, usedMs: Math.round(usedMs) };
    this.#ports.log.info(fields, text, `reads by key of ${queue.sender}`);
  }
}

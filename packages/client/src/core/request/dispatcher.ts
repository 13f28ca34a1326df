// Decides when each request of a *server* starts. A server (server.ts) is an application that reads requests from a topic as a
// member of a consumer group, and runs at most `concurrency` handlers at once. It owns one dispatcher.
//
// Unlike a normal consumer, a server gives up a partition at once in a rebalance, while the partition's running requests finish
// here. To make that safe, each commit also lists the offsets that are still running (progress.ts). Say this server runs offset
// 7, and has read up to 10. The next owner starts at 10. It fetches and runs 7 only if this server stops committing, after which
// the coordinator reports 7 as *abandoned*.
//
// Requests come from two kinds of callers. A *visitor* is a client with a limited token, typically a web page, and all others are
// *trusted*. A trusted request waits until a handler is free, and nothing behind it is read meanwhile. Visitors' requests are
// read ahead into a fair queue (visitor-queue.ts), so that one visitor's flood does not block the requests behind it in the log.

import type { BatchRecord } from '@millrace/protocol/records/iterate';
import type { ConsumerRecord } from '../consumer/batch.js';
import { Consumer } from '../consumer/consumer.js';
import { fetchBatches } from '../consumer/fetch-batches.js';
import type { StartPosition } from '../consumer/positions.js';
import type { DecodedBatch } from '../consumer/push-reader.js';
import { type Context, withRetries } from '../context.js';
import type { Drain } from '../drain.js';
import { CorruptDataError, errorForName, type MillraceError, toMillraceError } from '../errors.js';
import { Membership } from '../group/membership.js';
import { OffsetLookup } from '../group/offset-lookup.js';
import { splitGroupOptions } from '../group/options.js';
import type { OwnedPartition } from '../group/owned-partition.js';
import { Yielder } from '../group/yielder.js';
import { type PartitionProgress, Progress, type RunningRequest } from './progress.js';
import { defaultTimeoutMs } from './serve-options.js';
import { VisitorQueue, visitorOf } from './visitor-queue.js';

export interface DispatcherSettings {
  readonly topic: string;
  readonly group: string;
  readonly from: StartPosition;
  readonly concurrency: number;
  readonly sessionTimeoutMs: number;
}

export interface DispatcherHost {
  /** Resolves when the request is finished or abandoned. */
  serve(request: ConsumerRecord, running: RunningRequest): unknown;
  /** Replies with an error instead. It never rejects. */
  refuse(request: ConsumerRecord): Promise<void>;
  onStarted(): void;
  onError(error: unknown): void;
  /** An error that closes the server. */
  onFailed(error: unknown): void;
}

/**
 * After a crash, the requests that finished in this time run again. It is below the heartbeat interval, so commits replace
 * heartbeats.
 */
const commitIntervalMs = 850;
/** No further request starts while the running ones take this many bytes. */
const runningSizeMax = 128 << 20;
/** No further request is read while this many refusals are being sent. */
const refusalsMax = 1000;

export class Dispatcher {
  readonly #context: Context;
  readonly #concurrency: number;
  readonly #host: DispatcherHost;
  readonly #consumer: Consumer;
  readonly #membership: Membership;
  readonly #progress: Progress;
  readonly #yielder: Yielder;
  readonly #reading: Promise<void>;
  /** The running requests, each with its partition and the value of `#handledCount` when it started. */
  readonly #running = new Map<RunningRequest, readonly [PartitionProgress, number]>();
  /** How many handlers have ended in time. */
  #handledCount = 0;
  /** The partitions whose abandoned requests are being fetched. */
  readonly #recovering = new Set<PartitionProgress>();
  readonly #visitors: VisitorQueue;
  /** The visitors' requests that have not started, including those that are being refused. */
  readonly #waiting = new Set<RunningRequest>();
  #hasVisitors = false;
  #refusalsCount = 0;
  /** How many trusted requests wait for a free handler, and whether a visitor got the last one. The two kinds alternate. */
  #trustedWaitingCount = 0;
  #wasVisitorLast = false;
  #runningSize = 0;
  /** Resolved when a request ends, if anything waits for that. */
  #ended: PromiseWithResolvers<void> | undefined;
  /** The request that the consumer is returning. It is registered before the position moves, so no commit can pass it. */
  #delivered: readonly [PartitionProgress, RunningRequest] | undefined;
  #cancelTimer: () => void;

  constructor({ topic, concurrency, ...options }: DispatcherSettings, context: Context, host: DispatcherHost) {
    const { group, sessionTimeoutMs } = options;
    const offsets = new OffsetLookup(context, group, {});
    const commit = () => this.#commitAsMember();
    const callbacks = {
      onPartitionsAssigned: commit,
      onPartitionsRevoked: commit,
      onPartitionsLost: () => undefined,
    };
    const [settings, reading] = splitGroupOptions<Uint8Array | null, Uint8Array | null>({
      ...options,
      ...callbacks,
      topics: [topic],
      autoCommit: false,
    });
    this.#context = context;
    this.#concurrency = concurrency;
    this.#host = host;
    this.#visitors = new VisitorQueue(concurrency);
    this.#yielder = new Yielder(context);
    this.#progress = new Progress({ context, group, ownership: () => this.#membership.current }, sessionTimeoutMs);
    this.#consumer = new Consumer(context, reading, {
      group: {
        topics: [topic],
        admit: (batch) => this.#admit(batch),
        onDelivery: (reader, record) => {
          const progress = this.#progressOf(reader);
          this.#delivered = [progress, progress.start((record as BatchRecord).offset)];
        },
        onWaited: () => this.#yielder.noteYield(),
        onError: host.onError,
      },
    });
    this.#membership = new Membership({
      ...host,
      context,
      settings: { ...settings, outlivesLease: true },
      offsets: { committed: (added) => this.#progress.load(added), resolve: (...args) => offsets.resolve(...args) },
      startReading: (owned) => this.#resume(this.#progressOf(owned)),
      stopReading: (owned) => {
        const { reader } = owned;
        owned.stop();
        if (reader !== undefined) this.#consumer.removePartition(reader);
      },
      beforeRejoin: () => this.#progress.commit(),
      // The consumer recovers from retriable errors by itself.
      onStarted: () =>
        void this.#consumer
          .ready()
          .then(host.onStarted, (error: MillraceError) => (error.retriable ? host.onStarted() : host.onFailed(error))),
    });
    this.#reading = this.#read().catch(host.onFailed);
    this.#cancelTimer = context.clock.after(commitIntervalMs, this.#tick);
  }

  /** Leaves the group at once, and then waits for the running requests. */
  async close(drain: Drain): Promise<void> {
    const { closeTimeoutMs, connection } = this.#context;
    const left = this.#membership.close(0).then(() => this.#consumer.close());
    const finish = async () => {
      await this.#reading;
      while (this.#running.size + this.#waiting.size > 0) await this.#nextEnd();
    };
    const reason = await drain.wait(finish());
    if (reason !== undefined)
      for (const running of [...this.#running.keys(), ...this.#waiting, this.#delivered?.[1]]) running?.abandon(reason);
    this.#cancelTimer();
    const commit = async () => {
      await left;
      await this.#progress.commit();
      // Only abandoned requests are left, and the next owners need not wait for them.
      this.#progress.timeoutMs = 0;
      await this.#progress.commit();
    };
    await drain.finish(
      withRetries(this.#context, closeTimeoutMs, commit).catch(
        (error: unknown) => connection.isClosed || this.#host.onError(error),
      ),
    );
  }

  #progressOf({ partition }: Pick<OwnedPartition, 'partition'>): PartitionProgress {
    return this.#progress.partitions.get(partition) as PartitionProgress;
  }

  async #read(): Promise<void> {
    for (const requests = this.#consumer[Symbol.asyncIterator](); ; this.#delivered = undefined) {
      for (let wait = this.#waitToRead(); wait !== undefined; wait = this.#waitToRead()) await wait;
      try {
        const { done, value } = await requests.next();
        if (done || this.#delivered === undefined) return;
        await this.#start(value, ...this.#delivered);
      } catch (error) {
        if (!(error instanceof CorruptDataError)) throw error;
        this.#delivered?.[0].finish(this.#delivered[1]);
        this.#host.onError(error);
      }
    }
  }

  /** Resolves once a trusted client's request has started, or a visitor's has been queued. */
  async #start(request: ConsumerRecord, progress: PartitionProgress, running: RunningRequest): Promise<void> {
    // With one request at a time, a partition keeps its order.
    const visitor = this.#concurrency === 1 ? undefined : visitorOf(request);
    if (visitor !== undefined) this.#enqueue(visitor, request, progress, running);
    else {
      this.#trustedWaitingCount++;
      while (this.#isFull) await this.#nextEnd();
      this.#trustedWaitingCount--;
      this.#wasVisitorLast = false;
      void this.#run(request, progress, running);
    }
    this.#startVisitors();
  }

  #enqueue(visitor: string, request: ConsumerRecord, progress: PartitionProgress, running: RunningRequest): void {
    const run = () => {
      this.#waiting.delete(running);
      return this.#run(request, progress, running);
    };
    this.#hasVisitors = true;
    this.#waiting.add(running);
    if (this.#visitors.add(visitor, { size: request.value?.length ?? 0, run })) return;
    this.#refusalsCount++;
    void this.#host.refuse(request).then(() => {
      this.#refusalsCount--;
      this.#waiting.delete(running);
      progress.finish(running);
      this.#signalEnd();
    });
  }

  readonly #startVisitors = (): void => {
    const mayStart = () => !this.#isFull && !(this.#trustedWaitingCount > 0 && this.#wasVisitorLast);
    while (!this.#visitors.isEmpty && mayStart() && this.#visitors.startNext(this.#startVisitors)) this.#wasVisitorLast = true;
  };

  /**
   * Returns what to wait for before reading a request, or undefined. Until it has seen a visitor, a server reads only when a
   * handler is free.
   */
  #waitToRead(): Promise<void> | undefined {
    const hasNoRoom = this.#hasVisitors ? this.#visitors.isFull || this.#refusalsCount >= refusalsMax : this.#isFull;
    if (hasNoRoom) return this.#nextEnd();
    return this.#membership.current?.member.renewLeaseBelow(0) ?? this.#yielder.yieldIfDue();
  }

  /**
   * Holds a batch back until the membership is confirmed. A server that was frozen may have lost its partitions, and find
   * requests in its socket that other servers have answered since.
   */
  async #admit({ partition, end }: DecodedBatch): Promise<void> {
    const ownership = this.#membership.current;
    const owned = this.#progress.partitions.get(partition.partition)?.owned;
    if (owned?.reader === partition) ownership?.endIfRecreated(owned, end);
    for (let wait = ownership?.member.renewLeaseBelow(0); wait; wait = ownership?.member.renewLeaseBelow(0)) await wait;
  }

  get #isFull(): boolean {
    return this.#running.size >= this.#concurrency || this.#runningSize >= runningSizeMax;
  }

  #nextEnd(): Promise<void> {
    this.#ended ??= Promise.withResolvers<void>();
    return this.#ended.promise;
  }

  /** Call this when a handler returns. Several that block the event loop can run before any timer does. */
  onHandlerEnded(isInTime: boolean): void {
    if (isInTime) this.#handledCount++;
    this.#membership.current?.member.keepAlive();
  }

  async #run(request: ConsumerRecord, progress: PartitionProgress, running: RunningRequest): Promise<void> {
    const size = request.value?.length ?? 0;
    this.#running.set(running, [progress, this.#handledCount]);
    this.#runningSize += size;
    try {
      if (running.abandonedFor === undefined) await this.#host.serve(request, running);
      if (running.abandonedFor === undefined) progress.finish(running);
    } catch (error) {
      this.#host.onFailed(error);
    }
    this.#running.delete(running);
    this.#runningSize -= size;
    this.#startVisitors();
    this.#signalEnd();
  }

  #signalEnd(): void {
    this.#ended?.resolve();
    this.#ended = undefined;
  }

  /**
   * Counts running requests as finished once their deadline has passed, because no server would start them again. The group's
   * offset can then move on. That requires that another handler has ended in time since they started. So a server whose handlers
   * all hang still shows a growing lag, and with `concurrency: 1` the next owner of a partition does not overtake them.
   */
  #giveUpOverdue(): void {
    for (const [running, [progress, handledCount]] of this.#running) {
      if (running.onGivenUp === undefined || handledCount === this.#handledCount) continue;
      running.onGivenUp();
      running.onGivenUp = undefined;
      progress.finish(running);
    }
  }

  readonly #tick = (): void => {
    this.#cancelTimer = this.#context.clock.after(commitIntervalMs, this.#tick);
    this.#membership.current?.member.keepAlive();
    this.#giveUpOverdue();
    this.#progress.commit().then(
      () => {
        for (const progress of this.#progress.partitions.values()) this.#resume(progress);
      },
      // The membership reports a lost connection.
      (error: unknown) => this.#context.connection.welcome && this.#host.onError(error),
    );
  };

  /** A partition must not move before its progress is committed. If that fails, the server commits before it joins again. */
  async #commitAsMember(): Promise<void> {
    const member = this.#membership.current?.member;
    await member?.withRetries(() => this.#progress.commit()).catch((error: unknown) => member.end(toMillraceError(error)));
  }

  /** Starts to read a partition, and to recover the requests that other servers have abandoned there. */
  #resume(progress: PartitionProgress): void {
    const { owned } = progress;
    // With one request at a time, a partition keeps its order even across servers.
    if (owned.phase === 'starting' && !(this.#concurrency === 1 && progress.hasInherited)) {
      owned.phase = 'reading';
      owned.reader = this.#consumer.addPartition(owned.topic, owned.partition, owned.at, false);
    }
    if (progress.abandoned.size === 0 || owned.phase === 'loading' || this.#recovering.has(progress)) return;
    this.#recovering.add(progress);
    this.#recover(progress)
      .catch(this.#host.onError)
      .finally(() => this.#recovering.delete(progress));
  }

  async #recover(progress: PartitionProgress): Promise<void> {
    const { owned } = progress;
    const { topic, partition } = owned;
    const isWanted = (offset: number) => progress.owned === owned && progress.isOwned && progress.abandoned.has(offset);
    const skip = (offset: number, error: unknown) => {
      progress.finish(progress.start(offset));
      this.#host.onError(error);
    };
    for (const offset of progress.abandoned) {
      if (!isWanted(offset)) continue;
      try {
        const context = { ...this.#context, requestTimeoutMs: defaultTimeoutMs };
        const query = { topic, partition, maxBytes: 64 << 10 };
        const { reply, batches } = await fetchBatches(context, query, owned.positionAt(offset));
        let isFound = false;
        for (const { records } of batches)
          for (const request of records?.raw() ?? []) {
            isFound ||= request.offset === offset;
            if (!isWanted(request.offset)) continue;
            for (let wait = this.#waitToRead(); wait !== undefined; wait = this.#waitToRead()) await wait;
            if (isWanted(request.offset)) await this.#start(request, progress, progress.start(request.offset));
          }
        if (!isFound && (reply.diverged || (batches.at(-1)?.end.offset ?? reply.nextOffset) > offset))
          skip(
            offset,
            errorForName('offset-out-of-range', `the unfinished request at offset ${offset} of ${topic}-${partition} is gone`),
          );
      } catch (error) {
        if (!(error instanceof CorruptDataError)) throw error;
        if (isWanted(offset)) skip(offset, error);
      }
    }
  }
}

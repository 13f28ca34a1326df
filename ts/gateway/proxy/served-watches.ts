// The leader's side of *watches*, by which a gateway of another node learns of new records for its subscribers and waiting
// fetches. Whenever a watched partition's offsets advance, the leader sends a *tail*: a message with the new offsets, and if
// possible the new batches. served-gateway.ts has one instance for each connection.

import type { Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import { partitionIdKey } from '@millrace/protocol/ids';
import type { PartitionOffsets, ReadResult, Tail } from '../../model/ports.js';
import { hasAdvanced, offsetsOf } from '../partitions/isolation.js';
import type { RoutedPartition } from '../partitions/routing.js';
import type { TailFollower, Tails } from '../partitions/tails.js';
import type { Channel } from './channel.js';
import { type ReadHeader, readSizeMax, type ToGateway } from './protocol.js';

interface Watch extends TailFollower {
  readonly id: number;
  readonly routed: RoutedPartition;
  /** Responds to the `watch` call. Cleared once it has. */
  respond: ((result: Result<PartitionOffsets, Failure>) => void) | undefined;
  /** The newest offsets known here. */
  known: PartitionOffsets | undefined;
}

/**
 * The partitions that one gateway of another node watches. Tails carry their batches while the connection keeps up. When it
 * does not, only each partition's newest offsets are kept, and the gateway reads by offset once it has them.
 */
export class ServedWatches {
  readonly #tails: Tails;
  readonly #channel: Channel<ToGateway>;
  readonly #unsentSizeMax: number;
  readonly #byId = new Map<number, Watch>();
  readonly #byPartition = new Map<string, Watch>();
  readonly #postponed = new Set<Watch>();

  constructor(tails: Tails, channel: Channel<ToGateway>, unsentSizeMax: number) {
    this.#tails = tails;
    this.#channel = channel;
    this.#unsentSizeMax = unsentSizeMax;
  }

  /** Replaces any earlier watch of the partition or with this ID, so that their number is bounded by that of partitions. */
  add(id: number, routed: RoutedPartition, respond: Watch['respond']): void {
    this.#end(this.#byId.get(id), { error: 'not-leader' });
    this.#end(this.#byPartition.get(partitionIdKey(routed.route)), { error: 'not-leader' });
    const watch: Watch = {
      id,
      routed,
      respond,
      known: undefined,
      onOpened: (result) => (result.ok ? this.#onOpened(watch, result.value) : this.#end(watch, result.error)),
      onTail: (tail) => this.#onTail(watch, tail),
    };
    this.#byId.set(id, watch);
    this.#byPartition.set(partitionIdKey(routed.route), watch);
    this.#tails.follow(routed, watch);
  }

  remove(id: number): void {
    const watch = this.#byId.get(id);
    if (watch !== undefined && watch.respond === undefined) this.#forget(watch);
  }

  sendPostponed(): void {
    for (const watch of this.#postponed) {
      if (this.#channel.unsentSize > this.#unsentSizeMax) return;
      this.#postponed.delete(watch);
      if (watch.known !== undefined) this.#channel.send({ kind: 'tail', id: watch.id, value: watch.known });
    }
  }

  close(): void {
    for (const watch of [...this.#byId.values()]) this.#forget(watch);
  }

  #onOpened(watch: Watch, ends: PartitionOffsets): void {
    const { respond } = watch;
    watch.respond = undefined;
    watch.known = offsetsOf(ends);
    respond?.({ ok: true, value: watch.known });
  }

  #onTail(watch: Watch, tail: Tail): void {
    const { batches } = tail;
    if (watch.known === undefined || !hasAdvanced(tail, watch.known)) return;
    const isNext = batches?.base === watch.known.highWatermark;
    watch.known = offsetsOf(tail);
    const { id, known } = watch;
    if (this.#postponed.has(watch) || this.#channel.unsentSize > this.#unsentSizeMax) this.#postponed.add(watch);
    else if (isNext && batches.size <= readSizeMax)
      this.#channel.send({ kind: 'tail', id, value: readHeaderOf(tail) }, batches.parts);
    else this.#channel.send({ kind: 'tail', id, value: known });
  }

  #end(watch: Watch | undefined, failure: Failure): void {
    if (watch === undefined || this.#byId.get(watch.id) !== watch) return;
    this.#forget(watch);
    if (watch.respond === undefined) this.#channel.send({ kind: 'ended', id: watch.id, failure });
    else watch.respond({ ok: false, error: failure });
  }

  #forget(watch: Watch): void {
    this.#byId.delete(watch.id);
    this.#byPartition.delete(partitionIdKey(watch.routed.route));
    this.#postponed.delete(watch);
    this.#tails.unfollow(watch.routed, watch);
  }
}

export function readHeaderOf(read: ReadResult & Pick<Tail, 'isCommitted'>): ReadHeader {
  const { batches } = read;
  return { ...read, batches: batches && { base: batches.base, next: batches.next, leaderEpoch: batches.leaderEpoch } };
}

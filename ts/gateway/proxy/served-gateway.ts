// Serves the calls that one gateway thread of another node makes for its WebSocket and REST clients, on partitions that this node
// leads. protocol.ts describes the messages, and server.ts creates one instance for each connection.
//
// This end first sends a *window*: the calls and bytes that the gateway may have in flight. The window cannot bound every
// response, so a call for records or for a coordinator's state fails with a retriable error while too much is unsent. A *watch*
// is a call that stays open, and reports a partition's new offsets (served-watches.ts).

import { failed, ok, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import { filterLimits } from '@millrace/protocol/record-filter';
import type { FetchedShare, ShareCall, ShareHost } from '../../model/groups/share-records.js';
import type { KeyRead, ReadResult, ShardPort, SubmitStatus } from '../../model/ports.js';
import type { PeerSocket } from '../../rpc/peer/transport.js';
import type { GroupOffsets } from '../operations/group-offsets.js';
import type { GroupRouting } from '../operations/group-routing.js';
import type { KeyTurns } from '../operations/key-turns.js';
import { listOpenHere, writeMarker } from '../operations/partition-transactions.js';
import type { TransactionRouting } from '../operations/transaction-routing.js';
import type { EndLookups } from '../partitions/ends.js';
import type { KeyAnswer } from '../partitions/remote-calls.js';
import type { RoutedPartition } from '../partitions/routing.js';
import type { Tails } from '../partitions/tails.js';
import type { KeyOwner } from '../tables/key-owner.js';
import { Channel, type ChannelPorts, idleMsMax } from './channel.js';
import { forOtherNode, type LeaderPorts, whenLeading } from './leader-calls.js';
import { type Call, type Header, headerSizeMax, isToLeader, type ProxyLimits, type ToGateway } from './protocol.js';
import { readHeaderOf, ServedWatches } from './served-watches.js';
import { splitFetched } from './share-calls.js';

export interface ServedGatewayPorts extends ChannelPorts, LeaderPorts {
  readonly coordinators: TransactionRouting;
  readonly groupRouting: GroupRouting;
  readonly groupOffsets: GroupOffsets;
  readonly shares: { hostOf(routed: RoutedPartition): ShareHost };
  readonly turns: Pick<KeyTurns, 'hostOf'>;
  readonly keys: Pick<KeyOwner, 'ask'>;
  readonly tails: Tails;
  readonly ends: Pick<EndLookups, 'serve'>;
  onException(fields: Readonly<Record<string, unknown>>, error: unknown): void;
  onStarted(connection: ServedGateway): void;
  onClosed(connection: ServedGateway): void;
}

const unread: Failure = { error: 'overloaded', message: 'the connection to the leader has too much unread data' };
const tooLarge: Failure = {
  error: 'limit-exceeded',
  message: "the response is too large to pass between nodes; send the request to the coordinator's node",
};

const noBatch = new Uint8Array(0);

const keyReadHeaderOf = (read: KeyRead | undefined) =>
  read && { ...read, batches: read.batches && { ...read.batches, parts: undefined } };
let connectionsCount = 0;

/** The leader's end of one proxy connection. Starts each partition's calls in the order in which they arrive. */
export class ServedGateway {
  readonly nodeId: number;
  /** The gateway's number on its node, once it has sent `start`. */
  gateway: number | undefined;
  readonly #name = `proxy ${++connectionsCount}`;
  readonly #window: ProxyLimits;
  readonly #ports: ServedGatewayPorts;
  readonly #channel: Channel<ToGateway>;
  readonly #watches: ServedWatches;
  #callsCount = 0;
  #isClosed = false;

  constructor(socket: PeerSocket, nodeId: number, window: ProxyLimits, ports: ServedGatewayPorts) {
    this.nodeId = nodeId;
    this.#window = window;
    this.#ports = ports;
    const frameSizeMax = window.batchSizeMax + headerSizeMax;
    // Batches are held back well below this limit, so only a gateway that ignores its responses reaches it.
    const unsentSizeMax = 4 * window.readSizeMax + frameSizeMax + filterLimits.recordSizeMax;
    this.#channel = new Channel(socket, { frameSizeMax, unsentSizeMax }, ports, {
      onMessage: (header, batch) => this.#guard(header, () => this.#onMessage(header, batch)),
      onFrame: () => this.#channel.resume(),
      onDrain: () => this.#watches.sendPostponed(),
      onClose: (reason) => this.#onClosed(reason),
    });
    this.#watches = new ServedWatches(ports.tails, this.#channel, window.readSizeMax);
  }

  close(reason: string): void {
    this.#channel.close(reason);
  }

  /**
   * Closes the connection if handling a call throws. The call might never get a response, and closing makes it fail on the other
   * node.
   */
  #guard({ method }: { readonly method?: unknown }, handle: () => boolean): boolean {
    try {
      return handle();
    } catch (error) {
      this.#ports.onException({ nodeId: this.nodeId, method }, error);
      this.close('a call failed with an exception');
      return true;
    }
  }

  #onMessage(header: Header, batch: Uint8Array): boolean {
    if (batch.length > 0 || !isToLeader(header) || (header.kind === 'start') !== (this.gateway === undefined)) return false;
    // Watches postpone their reports while too much is unsent. Those are sent on a drain, and also here, because a busy
    // connection may never drain completely.
    this.#watches.sendPostponed();
    if (header.kind === 'call') return this.#onCall(header);
    if (header.kind === 'unwatch') this.#watches.remove(header.id);
    // The gateway closes an idle connection after `idleMsMax`. This end waits twice as long, in case the gateway is gone.
    else if (header.kind === 'idle') this.#channel.pause(2 * idleMsMax);
    else {
      this.gateway = header.gateway;
      this.#ports.onStarted(this);
      this.#channel.send({ kind: 'window', window: this.#window });
    }
    return true;
  }

  #onCall(call: Call): boolean {
    if (this.#callsCount >= this.#window.callsMax) return false;
    this.#callsCount += 1;
    this.#ports.count.request('served');
    // This call concerns every partition that the node leads, so it skips `whenLeading`, which waits until this node leads the
    // one partition that a call names.
    if (call.method === 'ends') {
      this.#ports.ends.serve(call.queries, (ends) => this.#respond(call, ok(ends)));
      return true;
    }
    whenLeading(this.#ports, this.#name, call.target, noBatch, (found) => {
      if (this.#isClosed) return;
      this.#guard(call, () => {
        if (found.ok) this.#start(call, found.value);
        else this.#respond(call, found);
        return true;
      });
    });
    return true;
  }

  #start(call: Call, routed: RoutedPartition): void {
    const { handle } = routed.route;
    const respond = (result: Result<unknown, Failure>) => this.#respond(call, result);
    const respondIfSendable = (result: Result<unknown, Failure>) => respond(this.#ifSendable(result));
    const forward = (start: (port: ShardPort, done: typeof respond) => SubmitStatus) => routed.calls.call(start, respond);
    if (call.method === 'watch') this.#watches.add(call.id, routed, respond);
    else if (call.method === 'writeMarker') writeMarker(routed, call.marker, respond);
    else if (call.method === 'coordinate')
      this.#ports.coordinators.send(call.call, call.call.operation === 'list' ? respondIfSendable : respond);
    else if (call.method === 'share') this.#share(call, call.call, routed);
    else if (call.method === 'turn') this.#ports.turns.hostOf(routed).turn(call, respond);
    else if (call.method === 'readKey') this.#ports.keys.ask(routed, call, (result) => this.#onKeyRead(call, result));
    else if (call.method === 'openTransactions') listOpenHere(this.#ports.routing, respond);
    else if (call.method === 'groupOperation' || call.method === 'listGroups')
      this.#ports.groupRouting.serve(call, respondIfSendable);
    else if (call.method === 'commitOffsets' || call.method === 'fetchOffsets')
      this.#ports.groupOffsets.serve(call, respondIfSendable);
    else if (call.method === 'find') routed.calls.find(handle, call.timestampMs, call.isolation, respond);
    else if (call.method === 'epochEnd') forward((port, done) => port.epochEnd(handle, call.epoch, done));
    else if (call.method === 'describe') forward((port, done) => port.describe(handle, done));
    else if (call.method === 'raiseLogStart') forward((port, done) => port.raiseLogStart(handle, call.to, done));
    else if (call.method === 'producers') forward((port, done) => port.producers(handle, done));
    else this.#read(call, routed);
  }

  #read(call: Call, { calls, route: { handle } }: RoutedPartition): void {
    if (call.method === 'read')
      calls.call<ReadResult>(
        (port, done) => port.read(handle, call.offset, call.sizeMax, done, false, call.isolation),
        (result) => this.#onRead(call, result, readHeaderOf),
      );
    else if (call.method === 'select')
      calls.call<KeyRead | undefined>(
        (port, done) => port.select(handle, call.query, done),
        (result) => this.#onRead(call, result, keyReadHeaderOf),
      );
  }

  /**
   * The window does not bound the size of a coordinator's results. While too much is unsent, the result is replaced by an error
   * that makes the gateway repeat the call.
   */
  #ifSendable(result: Result<unknown, Failure>): Result<unknown, Failure> {
    if (!result.ok) return result;
    if (this.#channel.unsentSize > 3 * this.#window.readSizeMax) return failed({ ...unread, error: 'coordinator-not-available' });
    return Buffer.byteLength(JSON.stringify(result)) > 2 * headerSizeMax ? failed(tooLarge) : result;
  }

  /**
   * Serves a share group's call. Acquiring locks records for the member, so they must then be sent. The check for too much
   * unsent data therefore comes before the call, and not after it as for a read.
   */
  #share(call: Call, shareCall: ShareCall, routed: RoutedPartition): void {
    const acquires = shareCall.operation === 'acquire';
    if (acquires && this.#channel.unsentSize > 2 * this.#window.readSizeMax) {
      this.#respond(call, failed(unread));
      return;
    }
    this.#ports.shares.hostOf(routed).send(shareCall, (result) => {
      if (!acquires || !result.ok) return this.#respond(call, result);
      const { header, batches } = splitFetched(result.value as readonly FetchedShare[]);
      this.#respond(call, { ok: true, value: header }, batches);
    });
  }

  #onKeyRead(call: Call, result: Result<KeyAnswer, Failure>): void {
    const record = result.ok ? result.value.record : undefined;
    if (!result.ok || record?.batch === undefined) this.#respond(call, result);
    else if (this.#channel.unsentSize > 3 * this.#window.readSizeMax) this.#respond(call, failed(unread));
    else this.#respond(call, ok({ ...result.value, record: { ...record, batch: undefined } }), [record.batch]);
  }

  #onRead<T extends ReadResult | KeyRead | undefined>(
    call: Call,
    result: Result<T, Failure>,
    headerOf: (read: T) => unknown,
  ): void {
    if (!result.ok) this.#respond(call, result);
    // The window does not bound this, because a read returns at least one batch, however small its `sizeMax`.
    else if (this.#channel.unsentSize > 3 * this.#window.readSizeMax) this.#respond(call, failed(unread));
    else this.#respond(call, { ok: true, value: headerOf(result.value) }, result.value?.batches?.parts);
  }

  #respond({ id }: Call, result: Result<unknown, Failure>, batches?: readonly Uint8Array[]): void {
    this.#callsCount -= 1;
    if (result.ok) this.#channel.send({ kind: 'result', id, value: result.value }, batches);
    else this.#channel.send({ kind: 'failure', id, failure: forOtherNode(result.error) });
  }

  #onClosed(reason: string): void {
    this.#isClosed = true;
    this.#watches.close();
    this.#ports.log.debug({ nodeId: this.nodeId, reason }, 'a proxy connection from another node has closed');
    this.#ports.onClosed(this);
  }
}

// Keeps up one *proxy connection*, on which this gateway calls partitions that another node leads. remote-shard.ts tracks the
// calls themselves, and client.ts owns the connections.
//
//   down ──a request needs it──► connecting ──the leader sends its window──► up ──lost, or idle for 60 s──► down
//
// The *window* is the number of calls and bytes that may be in flight. After a failure, the next dial waits for 20 ms, and that
// doubles up to 1 s. `closed` is final: the other node was fenced or has restarted, or this one is stopping.

import { stackOfContained } from '@millrace/common/assert';
import type { ClusterNode } from '../../model/cluster.js';
import type { ClusterWatch } from '../../model/ports.js';
import { dialPeer } from '../../rpc/peer/dial.js';
import type { PeerSocket, PeerTls } from '../../rpc/peer/transport.js';
import type { CallLimits } from '../partitions/call-queue.js';
import { ShardCalls } from '../partitions/shard-calls.js';
import type { Deadlines } from '../requests/deadlines.js';
import { Channel, type ChannelPorts, heartbeatMs, idleMsMax } from './channel.js';
import { type Forwarding, LeaderLink } from './leader-link.js';
import { type Header, headerSizeMax, isToGateway, type ProxyLimits, type ToLeader } from './protocol.js';
import { RemoteShard } from './remote-shard.js';

export interface LeaderConnectionPorts extends ChannelPorts {
  /** The number of this gateway on its node. */
  readonly gateway: number;
  readonly cluster: ClusterWatch;
  readonly deadlines: Deadlines;
  /** Absent if nodes do not use TLS. */
  readonly peerTls?: PeerTls | undefined;
  readonly forwarding: Forwarding;
  onConnected(): void;
}

/**
 * A leader counts as unreachable once requests have found no connection for `afterMs`, and until none has asked for `forgetMs`.
 */
const unreachable = { afterMs: 5000, forgetMs: 30_000 };
const redialMs = { min: 20, max: 1000 };
/** A log may hold batches up to the largest `--message-size-max`, whatever this node's own setting is. */
const frameSizeMax = 2 ** 30 + headerSizeMax;

/**
 * The connection from this gateway to one shard, or storage thread, of another node, until that node restarts. It is dialled
 * when a request needs it.
 */
export class LeaderConnection {
  readonly node: ClusterNode;
  readonly port: RemoteShard;
  readonly link: LeaderLink;
  readonly calls: ShardCalls;
  readonly #shard: number;
  readonly #ports: LeaderConnectionPorts;
  #state: 'down' | 'connecting' | 'up' | 'closed' = 'down';
  #channel: Channel<ToLeader> | undefined;
  #redialAtMs = 0;
  #redialDelayMs = redialMs.min;
  #idleCount = 0;
  /** When the first and the last request found no connection, since the connection was last up. */
  #missed: { readonly firstMs: number; readonly lastMs: number } | undefined;

  constructor(node: ClusterNode, shard: number, queueLimits: CallLimits, ports: LeaderConnectionPorts) {
    this.node = node;
    const { forwarding, deadlines, count } = ports;
    const linkPorts = { deadlines, retryWaiting: () => this.port.retryWaiting(), countLost: () => count.lost() };
    this.link = new LeaderLink({ nodeId: node.nodeId, shard }, { ...forwarding, ...linkPorts });
    this.port = new RemoteShard(this.link);
    this.calls = new ShardCalls(this.port, queueLimits, (error) =>
      ports.log.error?.(
        { nodeId: node.nodeId, error: stackOfContained(error) },
        'a call to another node failed because of a bug',
      ),
    );
    this.#shard = shard;
    this.#ports = ports;
  }

  /** Whether calls can be sent. If not, starts to connect, unless the last attempt was too recent. */
  ensureConnected(): boolean {
    this.#onUse();
    if (this.#state === 'up') return true;
    const nowMs = this.#ports.clock.monotonicMs();
    this.#missed = { firstMs: this.#recentMisses()?.firstMs ?? nowMs, lastMs: nowMs };
    if (this.#state === 'down' && nowMs >= this.#redialAtMs) void this.#dial();
    return false;
  }

  get isUnreachable(): boolean {
    const missed = this.#recentMisses();
    return missed !== undefined && missed.lastMs - missed.firstMs >= unreachable.afterMs;
  }

  #recentMisses() {
    const missed = this.#missed;
    return missed !== undefined && this.#ports.clock.monotonicMs() < missed.lastMs + unreachable.forgetMs ? missed : undefined;
  }

  close(reason: string): void {
    this.#state = 'closed';
    this.#channel?.close(reason);
    this.port.closeLink();
  }

  async #dial(): Promise<void> {
    this.#state = 'connecting';
    const { clusterId, nodeId, nodes } = this.#ports.cluster.view;
    const from = { clusterId, nodeId, brokerEpoch: nodes.find((node) => node.nodeId === nodeId)?.brokerEpoch ?? 0 };
    const plane = { kind: 'proxy', shard: this.#shard } as const;
    const { peerTls, timeouts } = this.#ports;
    const dialed = await dialPeer(this.node.peer ?? '', { from, to: this.node.nodeId, plane }, peerTls, timeouts.dialMs);
    if (!dialed.ok) this.#onClosed(dialed.error.message);
    else if (this.#state !== 'connecting') dialed.value.socket.destroy();
    else this.#start(dialed.value.socket);
  }

  #start(socket: PeerSocket): void {
    // The window bounds what this end sends.
    const limits = { frameSizeMax, unsentSizeMax: Number.POSITIVE_INFINITY };
    this.#channel = new Channel(socket, limits, this.#ports, {
      onMessage: (header, batches) => this.#onMessage(header, batches),
      onHeartbeat: () => this.#onHeartbeat(),
      onClose: (reason) => this.#onClosed(reason),
    });
    this.#send({ kind: 'start', gateway: this.#ports.gateway });
  }

  #send(message: ToLeader): void {
    if (message.kind === 'call') this.#ports.count.request('sent');
    this.#onUse();
    this.#channel?.send(message);
  }

  #onMessage(header: Header, batches: Uint8Array): boolean {
    if (!isToGateway(header, batches.length)) return false;
    if (header.kind !== 'window') return this.#state === 'up' && this.port.onMessage(header, batches);
    if (this.#state !== 'connecting') return false;
    this.#onWindow(header.window);
    return true;
  }

  #onWindow(window: ProxyLimits): void {
    this.#state = 'up';
    this.#missed = undefined;
    this.#redialDelayMs = redialMs.min;
    this.port.onConnected({ window, send: (message) => this.#send(message) });
    this.#ports.onConnected();
  }

  #onUse(): void {
    this.#idleCount = 0;
    this.#channel?.resume();
  }

  #onHeartbeat(): void {
    this.#idleCount = this.port.isInUse ? 0 : this.#idleCount + 1;
    if (this.#idleCount * heartbeatMs >= idleMsMax) this.#channel?.close('the connection is idle');
    else if (this.#idleCount > 1 && this.#state === 'up' && this.#channel?.isSilent === false) {
      this.#channel.send({ kind: 'idle' });
      this.#channel.pause(idleMsMax);
    }
  }

  #onClosed(reason: string): void {
    const { clock, count, log } = this.#ports;
    const fields = { nodeId: this.node.nodeId, shard: this.#shard, reason };
    if (this.#state === 'up' && this.port.isInUse) {
      count.lost();
      log.info(fields, 'lost a proxy connection to another node; its requests wait for a leader');
    } else log.debug(fields, 'no proxy connection to another node');
    this.#channel = undefined;
    if (this.#state !== 'closed') this.#state = 'down';
    this.#redialAtMs = clock.monotonicMs() + this.#redialDelayMs;
    this.#redialDelayMs = Math.min(2 * this.#redialDelayMs, redialMs.max);
    this.port.onDisconnected();
  }
}

import type { Clock } from '@millrace/common/clock';
import type { Hello, Welcome } from '@millrace/protocol/proto/generated/messages';
import type { Draft } from '@millrace/protocol/proto/messages';
import { closedNormally, type Dial, type MessageCodec } from './transport.js';

// Decides when to leave a node whose connection is still open, for a client that has several addresses. The client leaves only
// after another node has proved better in a probe, which is a handshake on a separate, short-lived connection.
//
// Silence alone does not show that a node is frozen: a large message may be crossing a slow link, or the client's own event loop
// may have been blocked. The client therefore probes the same node first. A node that is merely behind a slow link completes that
// probe before any other node, which is probed a second later. If the probe is stuck behind the large message too, the client
// moves, and the next node sends the same message. Each move from a new connection therefore doubles the wait, until the message
// gets through.
//
// An isolated node is left only for one that is not isolated. When the whole cluster has no controller, clients stay where they
// are.

type NodeStatus = Pick<Welcome, 'isIsolated' | 'hasUnreachableLeader'> & { readonly paceMs?: number };

/** A node that cannot reach one leader is treated like one that cannot reach the controller. */
const isCutOff = ({ isIsolated, hasUnreachableLeader }: NodeStatus) => isIsolated || hasUnreachableLeader;

export interface NodeCheckPorts {
  readonly dial: Dial;
  readonly messages: MessageCodec;
  readonly clock: Clock;
  readonly hello: () => Draft<Hello>;
  readonly urls: readonly string[];
  readonly currentUrl: string;
  readonly clusterId: string;
  /** How many reports of silence pass before other nodes are probed. */
  readonly silentCountMax: number;
  leave(toUrl: string, reason: string, nextSilentCountMax: number): void;
}

const probeTimeoutMs = 5_000;
/** While a condition lasts, probes are repeated only on every fifth report, so that they do not add to a cluster's trouble. */
const probeEvery = 5;
/** A connection counts as new for this long. */
const newConnectionMs = 30_000;

/** Watches one open connection. The connection reports silence and pongs about once per second. */
export class NodeCheck {
  readonly #ports: NodeCheckPorts;
  /** Functions that end the probes in progress, by URL. */
  readonly #probes = new Map<string, () => void>();
  /** Consecutive reports of silence. Negative after the node has completed a probe, which delays the next one. */
  #silentCount = 0;
  #isolatedCount = 0;
  readonly #openedMs: number;

  constructor(ports: NodeCheckPorts) {
    this.#ports = ports;
    this.#openedMs = ports.clock.monotonicMs();
  }

  onMessage(): void {
    this.#silentCount = 0;
  }

  /** Nothing has arrived since a ping was sent at least a second ago. */
  onSilence(): void {
    this.#silentCount++;
    if (this.#silentCount === 1) this.#probe(this.#ports.currentUrl);
    else if (this.#silentCount > this.#ports.silentCountMax) this.#probeOthers();
  }

  onStatus(status: NodeStatus): void {
    const isIsolated = isCutOff(status);
    this.#isolatedCount = isIsolated ? this.#isolatedCount + 1 : 0;
    // A crowd must not probe at the first sign of isolation, which many failovers show.
    if (status.paceMs && this.#isolatedCount === 1) return;
    if (isIsolated && (this.#isolatedCount < probeEvery || this.#isolatedCount % probeEvery === 0)) this.#probeOthers();
  }

  close(): void {
    for (const end of [...this.#probes.values()]) end();
  }

  #probeOthers(): void {
    for (const url of this.#ports.urls) if (url !== this.#ports.currentUrl) this.#probe(url);
  }

  #probe(url: string): void {
    if (this.#probes.has(url)) return;
    const { dial, messages, clock, hello } = this.#ports;
    const isActive = () => this.#probes.get(url) === end;
    const end = () => {
      if (!isActive()) return;
      this.#probes.delete(url);
      cancel();
      transport.close(closedNormally, 'probe complete');
    };
    const cancel = clock.after(probeTimeoutMs, end);
    const transport = dial(url, {
      onOpen: () => transport.send(messages.encode({ requestId: 1, hello: hello() })),
      onMessage: (bytes) => {
        if (!isActive()) return;
        end();
        const decoded = messages.decode(bytes);
        if (decoded.ok && decoded.value.body === 'welcome') this.#onWelcome(url, decoded.value.welcome);
      },
      onClose: end,
    });
    this.#probes.set(url, end);
  }

  #onWelcome(url: string, welcome: Welcome): void {
    const ports = this.#ports;
    if (welcome.clusterId !== ports.clusterId) return;
    if (url === ports.currentUrl) {
      if (this.#silentCount > 0) this.#silentCount = 1 - probeEvery;
      this.onStatus(welcome);
    } else if (this.#silentCount > ports.silentCountMax) {
      const isNew = ports.clock.monotonicMs() - this.#openedMs < newConnectionMs;
      ports.leave(url, 'the node stopped responding', isNew ? 2 * ports.silentCountMax : 1);
    } else if (this.#isolatedCount > 0 && !isCutOff(welcome))
      ports.leave(url, 'the node is cut off from the rest of the cluster', 1);
  }
}

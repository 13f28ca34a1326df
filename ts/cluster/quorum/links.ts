// The connections between the nodes' control planes, which carry Raft messages and requests, and double as the failure detector.
// The controller fences a node when this file reports it as dead (its port refuses connections) or silent (no frame for a session
// timeout). link.ts implements one connection.
//
// A *target* is an address that this node keeps dialling. A *run* is one life of a node's process. A *member* holds a copy of the
// metadata log, as a Raft voter or as a non-voting *learner*. A link is *proven* once large packets have crossed it in both
// directions. Time is counted in ticks of 100 ms.

import type { Clock } from '@millrace/common/clock';
import { type FailingLink, noNode } from '../../model/cluster.js';
import type { HandshakeFailure } from '../../rpc/peer/handshake.js';
import type { Hello, Rejection, Welcome } from '../../rpc/peer/hello.js';
import type { NodeImage } from '../metadata/image.js';
import { withDeadline } from '../node/with-deadline.js';
import { ControlLink, type ControlLinkEvents, type NodeCall } from './link.js';
import { nodeOf } from './members.js';
import { type ControlNetwork, type OpenChannel, ticksIn } from './network.js';
import {
  areFellowMembers,
  type ClusterKnowledge,
  duplicateNodeId,
  introduce,
  type RunIdentity,
  rejectionOf,
  runOf,
} from './run-identity.js';

/** The first retry is quick, because a dying process may still accept the connection that follows its last one. */
const retryMinMs = 10;
const retryMaxMs = 250;
/** A link that has delivered a frame within 1.5 s proves that its run is alive. A watched one pings every second. */
const aliveTicksMax = 15;
/** Every second, a node pings this many of the links that it has dialled, round-robin. With three nodes, that is all of them. */
const routinePings = { count: 2, ticks: 10 };
/**
 * The most connections that a starting node opens to its peers at once. With a hundred concurrent TLS handshakes, a busy node
 * would finish none before its timeout.
 */
const firstDialsMax = 8;
const linksMax = 2048;

export interface ControlLinksEvents extends Omit<ControlLinkEvents, 'onActive' | 'onClose'> {
  knowledge(): ClusterKnowledge;
  /** A link has opened or closed, or an address has started or stopped refusing connections. */
  onChange(): void;
}

/** The other nodes, by whether the link that this node has dialled works. */
export interface LinkReport {
  readonly reached: readonly number[];
  readonly failing: readonly FailingLink[];
}

/** An address that this node keeps a link to. */
interface Target {
  readonly address: string;
  /** `noNode` for the `--join` address. */
  nodeId: number;
  /** The link that was dialled. */
  link?: ControlLink | undefined;
  /** Set while a dial or the delay before one is running. */
  isBusy: boolean;
  retryMs: number;
  /** No dial starts before this tick. See `#postpone`. */
  dueTick: number;
  /** Whether any dial has ended. Until then, nothing is known about the link. */
  wasDialed: boolean;
  /** Why the last dial failed. Cleared when a link to the node opens. */
  failure?: HandshakeFailure | undefined;
  /** The last dial succeeded, but the padded pings did not pass. */
  dropsLargePackets?: boolean;
}

/**
 * This node's control links. It dials every target, accepts links from other nodes, and knows which nodes are alive, silent
 * or dead. Two nodes have two links, because replication and forwarding need connections to open in both directions.
 *
 * An idle node sends about the same number of frames in a cluster of any size. Raft's heartbeats test the links to the controller,
 * and the voters watch each other. Any other link is pinged round-robin, or as soon as there is a reason to doubt it.
 */
export class ControlLinks {
  /** A node that has been silent for this long is fenced, and its link is closed and dialled again. */
  readonly silentTicksMax: number;
  readonly #network: ControlNetwork | undefined;
  readonly #clock: Clock;
  readonly #events: ControlLinksEvents;
  readonly #targets = new Map<string, Target>();
  /** The targets that have no proven link. */
  readonly #unlinked = new Set<Target>();
  readonly #links = new Set<ControlLink>();
  /** The same links by node ID. */
  readonly #byNode = new Map<number, readonly ControlLink[]>();
  /** The peers whose links are checked on each timer tick. Idle links are left out, so a tick does not visit every node. */
  readonly #activeNodes = new Set<number>();
  /** For each node that had a link as a member, the tick of its last frame on a link that is now closed. */
  readonly #lastHeardTicks = new Map<number, number>();
  #ticks = 0;
  #routinePingsCount = 0;
  #firstDialsCount = 0;
  #isClosed = false;

  constructor(network: ControlNetwork | undefined, clock: Clock, silentTicksMax: number, events: ControlLinksEvents) {
    this.silentTicksMax = silentTicksMax;
    this.#network = network;
    this.#clock = clock;
    this.#events = events;
  }

  get all(): readonly ControlLink[] {
    return [...this.#links];
  }

  /** One link to each other member of this node's cluster. */
  get toMembers(): readonly ControlLink[] {
    const { own } = this.#events.knowledge();
    const isFirst = (link: ControlLink) =>
      this.#linksTo(link.peer.nodeId).find(({ peer }) => peer.memberId === link.peer.memberId && areFellowMembers(own, peer)) ===
      link;
    return this.all.filter(isFirst);
  }

  isToMember(link: ControlLink): boolean {
    return this.#links.has(link) && areFellowMembers(this.#events.knowledge().own, link.peer);
  }

  toMember(memberId: number): ControlLink | undefined {
    return this.#memberLinksTo(nodeOf(memberId)).find(({ peer }) => peer.memberId === memberId);
  }

  toNode(nodeId: number): ControlLink | undefined {
    return this.#memberLinksTo(nodeId)[0];
  }

  /** Like `ControlLink.request`, but also calls `done` with `undefined` if the request cannot be sent. */
  request<Q, R>(nodeId: number, call: NodeCall<Q, R>, body: NoInfer<Q>, done: (response: R | undefined) => void): void {
    if (this.toNode(nodeId)?.request(call, body, done) !== true) done(undefined);
  }

  ask<Q, R>(nodeId: number, call: NodeCall<Q, R>, body: NoInfer<Q>): Promise<R | undefined> {
    return new Promise((resolve) => this.request(nodeId, call, body, resolve));
  }

  /**
   * Sends a request to every connected member, and calls back once all have responded or failed, or after `waitMs`. Responses
   * that arrive after that are still added to the map.
   */
  askMembers<Q, R>(call: NodeCall<Q, R>, body: NoInfer<Q>, waitMs: number, done: (responses: Map<ControlLink, R>) => void): void {
    const waiting = new Set(this.toMembers);
    const responses = new Map<ControlLink, R>();
    const finish = withDeadline(this.#clock, waitMs, () => done(responses));
    if (waiting.size === 0) finish();
    for (const link of [...waiting]) {
      const onResponse = (response?: R) => {
        if (response !== undefined) responses.set(link, response);
        if (waiting.delete(link) && waiting.size === 0) finish();
      };
      if (!link.request(call, body, onResponse)) onResponse();
    }
  }

  /** Ticks since the node's last frame, or `undefined` if it has never had a link as a member. */
  silentTicksOf(nodeId: number): number | undefined {
    const lastHeardTick = this.#lastHeardTicks.get(nodeId);
    const open = this.#memberLinksTo(nodeId).flatMap((link) => (link.isProven ? link.silentTicks : []));
    const all = lastHeardTick === undefined ? open : [...open, this.#ticks - lastHeardTick];
    return all.length === 0 ? undefined : Math.min(...all);
  }

  /** Ticks since the last frame on any link of one run. A later run's frames say nothing about it. */
  silentTicksOfRun({ nodeId, runId }: RunIdentity): number {
    return Math.min(...this.#linksTo(nodeId).flatMap((link) => (link.peer.runId === runId ? link.silentTicks : [])));
  }

  get ticks(): number {
    return this.#ticks;
  }

  /**
   * Whether a run has certainly ended: its address refuses connections, or a later run of the node has taken its place.
   * Load cannot imitate either, because the kernel accepts connections for a stalled process.
   */
  isProcessDead({ nodeId, runId, peer }: Pick<NodeImage, 'nodeId' | 'runId' | 'peer'>): boolean {
    if (this.#linksTo(nodeId).some((link) => link.peer.runId === runId)) return false;
    const target = this.#targets.get(peer ?? '');
    const hasSuccessor = target?.link !== undefined || this.toNode(nodeId) !== undefined;
    return hasSuccessor || target?.failure?.code === 'refused';
  }

  /** The targets without a link, each with the reason. */
  get failures(): readonly (HandshakeFailure & { readonly address: string; readonly nodeId: number })[] {
    return [...this.#unlinked].flatMap(({ address, nodeId, failure }) => (failure ? [{ address, nodeId, ...failure }] : []));
  }

  get report(): LinkReport {
    const { own, image, voters } = this.#events.knowledge();
    // A learner's quiet link to a fenced node may have outlasted that node.
    const isKnown = (nodeId: number) => voters.includes(own.memberId) || image.nodes.get(nodeId)?.state !== 'fenced';
    const targets = [...this.#targets.values()].filter(({ nodeId }) => nodeId !== noNode && isKnown(nodeId));
    const works = ({ link }: Target) => link?.isProven === true && link.silentTicks < (2 * this.silentTicksMax) / 3;
    const reached = new Set(targets.filter(works).map(({ nodeId }) => nodeId));
    const failing = targets
      .filter(({ nodeId, wasDialed }) => wasDialed && !reached.has(nodeId))
      .map(({ nodeId: to, dropsLargePackets = false }) => ({ to, dropsLargePackets }));
    return { reached: [...reached], failing };
  }

  /** Sets the addresses to keep links to, each with the node that is expected there. */
  setTargets(wanted: ReadonlyMap<string, number>): void {
    const { own, image } = this.#events.knowledge();
    for (const [address, target] of this.#targets) {
      if (wanted.has(address)) continue;
      this.#targets.delete(address);
      this.#unlinked.delete(target);
    }
    for (const [address, nodeId] of wanted) {
      const known = this.#targets.get(address);
      const target = known ?? { address, nodeId, isBusy: false, retryMs: retryMinMs, dueTick: 0, wasDialed: false };
      target.nodeId = nodeId;
      if (known !== undefined) continue;
      this.#targets.set(address, target);
      this.#unlinked.add(target);
      if (image.nodes.get(own.nodeId)?.runId === own.runId && !this.#byNode.has(nodeId)) this.#postpone(target);
    }
    // The metadata may give a reason to watch any of them.
    for (const nodeId of this.#byNode.keys()) this.#activeNodes.add(nodeId);
    this.#dialAll();
  }

  greet(hello: Hello): Omit<Welcome, 'version'> | Rejection {
    const { own } = this.#events.knowledge();
    const run = runOf(hello);
    if (run === undefined) return { rejected: 'malformed', message: 'the handshake is malformed' };
    if (this.#links.size >= linksMax || this.#isClosed)
      return { rejected: 'busy', message: `node ${own.nodeId} accepts no more links` };
    return this.#rejectionOf(run) ?? introduce(own);
  }

  /** Takes over a connection that `greet` has just welcomed. */
  accept(hello: Hello, open: OpenChannel): void {
    const run = runOf(hello);
    if (run !== undefined) this.#add(run, open);
  }

  /**
   * Whether another run with this run's node ID is alive and a member. A quiet link can outlast its run, so this also tests the
   * links, for the caller's next attempt.
   */
  isDuplicate({ nodeId, runId }: Pick<RunIdentity, 'nodeId' | 'runId'>): boolean {
    const others = this.#memberLinksTo(nodeId).filter((link) => link.peer.runId !== runId);
    for (const link of others) link.ping();
    return others.some((link) => link.silentTicks < aliveTicksMax);
  }

  /** Tests the links to a node now. */
  ping(nodeId: number): void {
    for (const link of this.#linksTo(nodeId)) link.ping();
  }

  /** Closes the links of runs that the metadata now rules out. They learn why when they dial again. */
  closeRejected(): void {
    for (const link of this.all) {
      const rejection = rejectionOf(link.peer, this.#events.knowledge());
      if (rejection !== undefined) link.close(rejection.message);
    }
  }

  /** Closes all links, so that new ones introduce this node under its new cluster ID or member ID. */
  reintroduce(): void {
    for (const target of this.#targets.values()) target.failure = undefined;
    for (const link of this.all) link.close('this node has joined a cluster');
  }

  tick(): void {
    this.#ticks += 1;
    const { own, image, voters } = this.#events.knowledge();
    for (const nodeId of this.#activeNodes) {
      const links = this.#linksTo(nodeId);
      const isVoter = links.some(({ peer }) => voters.includes(peer.memberId));
      // A node that is fenced may be overloaded, so only the voters keep testing it.
      const isWanted = voters.includes(own.memberId) && (isVoter || image.nodes.get(nodeId)?.state !== 'active');
      const isWatched = isWanted || !image.nodes.has(nodeId) || links.some(({ isOverdue }) => isOverdue);
      for (const link of links) link.tick(this.silentTicksMax, isWatched, isVoter);
      if (links.every(({ isQuiet }) => isQuiet && !isWatched)) this.#activeNodes.delete(nodeId);
    }
    if (this.#ticks % routinePings.ticks === 0) this.#pingRoundRobin();
    for (const target of this.#unlinked) {
      const { isProven = false, silentTicks = 0 } = target.link ?? {};
      if (isProven || silentTicks >= aliveTicksMax) target.dropsLargePackets = !isProven;
      if (isProven) this.#unlinked.delete(target);
    }
    this.#dialAll();
  }

  close(): void {
    this.#isClosed = true;
    for (const link of this.all) link.close('this node is shutting down');
  }

  #pingRoundRobin(): void {
    const targets = [...this.#targets.values()];
    for (let count = 0; count < routinePings.count; count++) targets[this.#routinePingsCount++ % targets.length]?.link?.ping();
  }

  #linksTo(nodeId: number): readonly ControlLink[] {
    return this.#byNode.get(nodeId) ?? [];
  }

  #memberLinksTo(nodeId: number): readonly ControlLink[] {
    return this.#linksTo(nodeId).filter((link) => this.isToMember(link));
  }

  #rejectionOf(run: RunIdentity): Rejection | undefined {
    return rejectionOf(run, this.#events.knowledge()) ?? (this.isDuplicate(run) ? duplicateNodeId(run.nodeId) : undefined);
  }

  #add(run: RunIdentity, open: OpenChannel, target?: Target): void {
    const { onRaftMessage, onRequest } = this.#events;
    const onActive = () => void this.#activeNodes.add(run.nodeId);
    const link = new ControlLink(run, open, { onRaftMessage, onRequest, onActive, onClose: () => this.#remove(link) });
    onActive();
    this.#links.add(link);
    this.#byNode.set(run.nodeId, [...this.#linksTo(run.nodeId), link]);
    if (target !== undefined) target.link = link;
    for (const each of this.#unlinked)
      if (each === target || each.nodeId === run.nodeId) Object.assign(each, { failure: undefined, dueTick: 0 });
    this.#events.onChange();
  }

  #remove(link: ControlLink): void {
    const { nodeId } = link.peer;
    if (this.isToMember(link) && link.isProven)
      this.#lastHeardTicks.set(nodeId, Math.max(this.#lastHeardTicks.get(nodeId) ?? 0, this.#ticks - link.silentTicks));
    this.#links.delete(link);
    const remaining = this.#linksTo(nodeId).filter((other) => other !== link);
    if (remaining.length === 0) this.#byNode.delete(nodeId);
    else this.#byNode.set(nodeId, remaining);
    for (const target of this.#targets.values()) {
      if (target.link !== link) continue;
      target.link = undefined;
      this.#unlinked.add(target);
    }
    if (this.#isClosed) return;
    this.#dialAll();
    this.#events.onChange();
  }

  #dialAll(): void {
    for (const target of this.#unlinked) this.#dial(target);
  }

  #dial(target: Target): void {
    const { address, nodeId } = target;
    const hasLink = target.link !== undefined;
    if (hasLink) target.retryMs = retryMinMs;
    if (hasLink || target.isBusy || this.#isClosed || this.#targets.get(address) !== target) return;
    const isPaced = !target.wasDialed && !this.#byNode.has(nodeId) && this.#isLearner(nodeId);
    if (this.#ticks < target.dueTick || (isPaced && this.#firstDialsCount >= firstDialsMax)) return;
    if (isPaced) this.#firstDialsCount += 1;
    target.isBusy = true;
    const startTick = this.#ticks;
    const { own } = this.#events.knowledge();
    this.#network?.dial(address, { ...introduce(own), to: nodeId, plane: { kind: 'control' } }, (result) => {
      if (isPaced) this.#firstDialsCount -= 1;
      target.wasDialed = true;
      // Every dial is followed by a delay, so that a link which closes at once is not dialled in a tight loop.
      this.#clock.after(target.retryMs, () => {
        target.isBusy = false;
        this.#dial(target);
      });
      const wasSlow = this.#ticks > startTick + ticksIn(retryMaxMs);
      // A restarted node is rejected as a duplicate while its previous run still looks alive, and exits if that lasts a few
      // seconds. So its next dial must not be postponed.
      const mayWait = !result.ok && result.error.code !== 'duplicate-node-id';
      if (mayWait && (wasSlow || target.retryMs === retryMaxMs)) this.#postpone(target);
      target.retryMs = Math.min(2 * target.retryMs, retryMaxMs);
      if (result.ok) this.#onDialed(target, own, result.value.open, result.value.welcome);
      else this.#onDialFailed(target, own, result.error);
      if (isPaced) this.#dialAll();
    });
  }

  #isLearner(nodeId: number): boolean {
    const { image, voters } = this.#events.knowledge();
    return image.nodes.has(nodeId) && !voters.some((member) => nodeOf(member) === nodeId);
  }

  /**
   * Puts off the next dial of a learner, by about 7 s among 100 nodes. Otherwise the loss of a rack would cost every node a hundred
   * dials a second, and a new node would get a hundred at once. This delays no link: a node that starts dials the others at its own
   * pace, and each dials back at once.
   */
  #postpone(target: Target): void {
    if (this.#isLearner(target.nodeId)) target.dueTick = this.#ticks + ticksIn(retryMaxMs) * Math.floor(this.#targets.size / 4);
  }

  #onDialed(target: Target, dialedAs: RunIdentity, open: OpenChannel, welcome: Welcome): void {
    const run = runOf(welcome);
    const rejection = run === undefined ? { message: 'its handshake is malformed' } : this.#rejectionOf(run);
    if (run !== undefined && rejection === undefined && this.#isCurrent(dialedAs)) {
      this.#add(run, open, target);
      return;
    }
    open({ onFrame: () => undefined, onClose: () => undefined }).close('the link is not wanted');
    if (rejection !== undefined) this.#onDialFailed(target, dialedAs, { code: 'unacceptable', message: rejection.message });
  }

  #onDialFailed(target: Target, dialedAs: RunIdentity, failure: HandshakeFailure): void {
    target.dropsLargePackets = false;
    if (!this.#isCurrent(dialedAs) || this.toNode(target.nodeId) !== undefined) return;
    const isNew = target.failure?.code !== failure.code;
    target.failure = failure;
    if (isNew) this.#events.onChange();
  }

  /** Whether this node is still what it said it was when it dialled. */
  #isCurrent({ clusterId, memberId }: RunIdentity): boolean {
    const { own } = this.#events.knowledge();
    return !this.#isClosed && own.clusterId === clusterId && own.memberId === memberId;
  }
}

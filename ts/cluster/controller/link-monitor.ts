import type { FailingLink } from '../../model/cluster.js';
import { hasFeature } from '../../model/metadata-features.js';
import { array, boolean, count, object, typed } from '../../rpc/schema.js';
import { setFailingLinks } from '../commands/node-state.js';
import type { ControlLinks, LinkReport } from '../quorum/links.js';
import { nodeOf } from '../quorum/members.js';
import type { MetadataReplica } from '../raft/metadata-replica.js';
import type { Controller } from './controller.js';
import { LinkHistory } from './link-history.js';

const failingLink = typed<FailingLink>({ to: count, dropsLargePackets: boolean });
export const linksCall = {
  name: 'links',
  request: object({}),
  response: typed<LinkReport>({ reached: array(count), failing: array(failingLink) }),
};

export interface LinkMonitorPorts {
  readonly replica: MetadataReplica;
  readonly links: ControlLinks;
  readonly controller: Controller;
  onRecovered(): void;
}

/**
 * On the controller, asks every node which others it reaches, three times per session timeout. It records the failing links in the
 * metadata, where the partition rules keep leaders away from them (decision 0177).
 */
export class LinkMonitor {
  readonly #ports: LinkMonitorPorts;
  #history: LinkHistory | undefined;
  /** The responses of the round in progress. */
  #round: Map<number, LinkReport> | undefined;
  #isSubmitted = false;
  #settledState = '';

  constructor(ports: LinkMonitorPorts) {
    this.#ports = ports;
  }

  tick(): void {
    const { replica, links } = this.#ports;
    if (!replica.raft.isActiveLeader || !hasFeature(replica.image, 'avoiding failing links')) {
      [this.#history, this.#round] = [undefined, undefined];
    } else if (links.ticks % Math.ceil(links.silentTicksMax / 3) === 0) {
      this.#endRound();
      const round = new Map([[nodeOf(replica.raft.state.member), links.report]]);
      this.#round = round;
      for (const link of links.toMembers) link.request(linksCall, {}, (report) => report && round.set(link.peer.nodeId, report));
    } else if (this.#round !== undefined && this.#round.size > links.toMembers.length) this.#endRound();
  }

  #endRound(): void {
    const { replica, controller, onRecovered } = this.#ports;
    const [round, nodes] = [this.#round, [...replica.image.nodes.values()]];
    if (round === undefined) return;
    this.#round = undefined;
    this.#history ??= new LinkHistory(nodes);
    const failing = this.#history.addRound(round);
    if (this.#isSubmitted || (failing.size === 0 && nodes.every(({ failingLinks }) => failingLinks === undefined))) return;
    this.#yieldToBetterVoter(round);
    // This repeats whenever the image changes, for new partitions and for nodes that are unfenced.
    const state = `${replica.raft.appliedIndex} ${JSON.stringify([...failing])}`;
    if (state === this.#settledState) return;
    this.#isSubmitted = true;
    controller.submit(
      (image) => setFailingLinks(image, failing),
      ({ result }) => {
        this.#isSubmitted = false;
        if (result.ok) this.#settledState = state;
        if (result.ok && result.value) onRecovered();
      },
    );
  }

  /** The controller fences the nodes that it cannot reach, so the voter that reaches the most should have that role. */
  #yieldToBetterVoter(round: ReadonlyMap<number, LinkReport>): void {
    const { raft, image } = this.#ports.replica;
    const linksOf = (member: number) => {
      const { state, failingLinks = [] } = image.nodes.get(nodeOf(member)) ?? {};
      const reachedCount = round.get(nodeOf(member))?.reached.length ?? 0;
      return { member, isActive: state === 'active', failingCount: failingLinks.length, reachedCount };
    };
    const own = linksOf(raft.state.member);
    const [best] = raft
      .progress()
      .flatMap(({ member, isVoter, logEnd }) => (isVoter && logEnd >= raft.state.commitIndex ? linksOf(member) : []))
      .filter((other) => other.isActive && other.failingCount < own.failingCount && other.reachedCount > own.reachedCount)
      .sort((a, b) => b.reachedCount - a.reachedCount);
    if (best !== undefined) raft.transferLeadership(best.member);
  }
}

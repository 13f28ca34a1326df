// Detects partial network failures. Say nodes 2 and 3 both reach the controller, but not each other. Neither is fenced, yet a
// partition that node 2 leads cannot replicate to node 3. So the controller polls all nodes in *rounds* about their *links*, the
// connections that they have dialled to other nodes. link-history.ts smooths the answers.

import type { FailingLink } from '../../model/cluster.js';
import { array, boolean, count, object, typed } from '../../rpc/schema.js';
import { setFailingLinks } from '../commands/node-state.js';
import type { Image } from '../metadata/image.js';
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
 * On the controller, asks every node which others it reaches, three times per session timeout. It records the failing links in
 * the metadata, where the partition rules keep leaders away from them (decision 0177).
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
    if (!replica.raft.isActiveLeader) {
      this.#history = undefined;
      this.#round = undefined;
    } else if (links.ticks % Math.ceil(links.silentTicksMax / 3) === 0) {
      this.#endRound();
      const round = new Map([[nodeOf(replica.raft.state.member), links.report]]);
      this.#round = round;
      for (const link of links.toMembers) link.request(linksCall, {}, (report) => report && round.set(link.peer.nodeId, report));
    } else if (this.#round !== undefined && this.#round.size > links.toMembers.length) this.#endRound();
  }

  #endRound(): void {
    const { replica, controller, onRecovered } = this.#ports;
    const round = this.#round;
    const nodes = [...replica.image.nodes.values()];
    if (round === undefined) return;
    this.#round = undefined;
    this.#history ??= new LinkHistory(nodes);
    const failing = this.#history.addRound(round);
    if (this.#isSubmitted || (failing.size === 0 && nodes.every(({ failingLinks }) => failingLinks === undefined))) return;
    this.#yieldToBetterVoter(round);
    // The same failing links are submitted again after any change of the metadata, because they must also be applied to new
    // partitions and to nodes that are no longer fenced.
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

  #yieldToBetterVoter(round: ReadonlyMap<number, LinkReport>): void {
    const { raft, image } = this.#ports.replica;
    const voters = raft
      .progress()
      .flatMap(({ member, isVoter, logEnd }) => (isVoter && logEnd >= raft.state.commitIndex ? member : []));
    const better = betterController(raft.state.member, voters, image.nodes, round);
    if (better !== undefined) raft.transferLeadership(better);
  }
}

/**
 * The controller fences the nodes that it has no link to, whichever end dialled. The voter that is linked to the most nodes
 * should therefore have that role, and among those, the one whose own connections work best.
 */
export function betterController(
  controller: number,
  voters: readonly number[],
  nodes: Image['nodes'],
  round: ReadonlyMap<number, LinkReport>,
): number | undefined {
  const linksOf = (member: number) => {
    const nodeId = nodeOf(member);
    const { state, failingLinks: failing = [] } = nodes.get(nodeId) ?? {};
    const reached = round.get(nodeId)?.reached ?? [];
    const reachedBy = [...round].flatMap(([from, report]) => (report.reached.includes(nodeId) ? from : []));
    return { member, isActive: state === 'active', failing, reached, linked: new Set([...reached, ...reachedBy]) };
  };
  const own = linksOf(controller);
  // Only a recorded failure moves the role. The counts of one round also differ while a node starts or stops.
  const isBetter = ({ failing, reached, linked }: typeof own) =>
    (linked.size > own.linked.size && own.failing.some(({ to }) => linked.has(to) && !own.linked.has(to))) ||
    (linked.size >= own.linked.size && failing.length < own.failing.length && reached.length > own.reached.length);
  const better = voters.map(linksOf).filter((other) => other.isActive && isBetter(other));
  return better.sort((a, b) => b.linked.size - a.linked.size || b.reached.length - a.reached.length)[0]?.member;
}

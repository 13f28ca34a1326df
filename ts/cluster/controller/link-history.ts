// Turns noisy reports about connections between nodes into a stable list of failing links, which the controller keeps leaders
// away from. A *link* is the connection that one node dials to another. In each *round*, link-monitor.ts asks every node which of
// its links work.
//
// A link fails after 3 bad rounds in a row, and recovers after 10 good rounds in a row. If it soon fails again it needs 20 good
// rounds, then 40, and so on up to 300, so a flapping link cannot keep moving leaders back and forth.

import { appendTo } from '@millrace/common/collections';
import type { ClusterNode, FailingLink } from '../../model/cluster.js';
import type { LinkReport } from '../quorum/links.js';

/** A bad round adds this to a link's score, and a good one subtracts 1, so a link that comes and goes fails too. */
const badRoundScore = 4;
const failingScore = 3 * badRoundScore;
/** The good rounds after which a link has recovered. They double if it fails again within the maximum. */
const holdRounds = { min: 10, max: 300 };

interface Suspect {
  readonly from: number;
  link: FailingLink;
  isFailing: boolean;
  score: number;
  goodRounds: number;
  holdRounds: number;
}

/** Decides from rounds of reports which links are failing. It is quick to accuse a link and slow to trust it again. */
export class LinkHistory {
  readonly #suspects = new Map<string, Suspect>();

  /** Starts with the links that the previous controller has recorded. */
  constructor(nodes: Iterable<Pick<ClusterNode, 'nodeId' | 'failingLinks'>>) {
    for (const { nodeId, failingLinks = [] } of nodes) for (const link of failingLinks) fail(this.#suspect(nodeId, link));
  }

  /** Takes the reports of the nodes that responded, and returns the failing links of each node. */
  addRound(reports: ReadonlyMap<number, LinkReport>): ReadonlyMap<number, readonly FailingLink[]> {
    // A node that gives no sign of life to any other is down, which says nothing about links.
    const running = new Set(reports.keys());
    for (const { reached, failing } of reports.values())
      for (const nodeId of [...reached, ...failing.flatMap((link) => (link.dropsLargePackets ? link.to : []))])
        running.add(nodeId);
    const bad = new Set(
      [...reports].flatMap(([from, { failing }]) =>
        failing.flatMap((link) => (running.has(link.to) ? this.#suspect(from, link) : [])),
      ),
    );
    const byNode = new Map<number, FailingLink[]>();
    for (const [key, suspect] of this.#suspects) {
      update(suspect, bad.has(suspect));
      if (suspect.isFailing) appendTo(byNode, suspect.from, suspect.link);
      else if (suspect.goodRounds > suspect.holdRounds + holdRounds.max) this.#suspects.delete(key);
    }
    return byNode;
  }

  #suspect(from: number, link: FailingLink): Suspect {
    const key = `${from} ${link.to}`;
    const suspect = this.#suspects.get(key) ?? { from, link, isFailing: false, score: 0, goodRounds: 0, holdRounds: 0 };
    if (!suspect.isFailing || link.dropsLargePackets) suspect.link = link;
    this.#suspects.set(key, suspect);
    return suspect;
  }
}

function update(suspect: Suspect, isBad: boolean): void {
  suspect.goodRounds = isBad ? 0 : suspect.goodRounds + 1;
  suspect.score = Math.max(0, Math.min(failingScore, suspect.score + (isBad ? badRoundScore : -1)));
  if (suspect.isFailing) suspect.isFailing = suspect.goodRounds < suspect.holdRounds;
  else if (suspect.score === failingScore) fail(suspect);
}

function fail(suspect: Suspect): void {
  suspect.isFailing = true;
  suspect.holdRounds = Math.min(holdRounds.max, Math.max(holdRounds.min, 2 * suspect.holdRounds));
}

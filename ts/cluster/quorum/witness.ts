// Shortens a restarted voter's wait for absent voters.
//
// A disk may forget its last writes in a crash. Say nodes 1 and 2 have committed entry 41, node 1 goes down, and node 2
// restarts without that entry. If nodes 2 and 3 elected a controller now, the entry would be lost. So a voter that starts first
// waits for the absent voters (decision 0127). A *witness* is a voter that kept running. It can often rule out such a loss, and
// so end the wait (decision 0177).

import type { Clock } from '@millrace/common/clock';
import { boolean, count, object, optional, type TypeOf } from '../../rpc/schema.js';
import type { MetadataReplica } from '../raft/metadata-replica.js';
import type { ControlLink } from './link.js';
import type { ControlLinks } from './links.js';
import { nodeOf } from './members.js';
import type { RunIdentity } from './run-identity.js';

const witnessRequest = object({
  hasStoppedCleanly: boolean,
  /**
   * How long the restarted process has held the node's ports. It answers no handshake while it recovers its data, so the witness
   * cannot observe it then. But no other process of that node can have run in that time.
   */
  ageMs: optional(count),
});
type WitnessRequest = TypeOf<typeof witnessRequest>;
export const witnessCall = { name: 'witness', request: witnessRequest, response: boolean };

/**
 * If this node was paused for longer, it forgets what it has seen. Another voter could have restarted, committed entries and
 * crashed again meanwhile.
 */
const pauseMsMax = 1000;
/**
 * How many ticks of 100 ms a voter may go unobserved. It exceeds ten, because a healthy idle connection is silent for that long.
 */
const unobservedTicksMax = 15;

/** What this node has observed of one *run* of a voter, which is one life of its process. */
interface SeenRun {
  readonly run: RunIdentity;
  /** This node has every entry that was committed with the help of the run. */
  hasItsEntries: boolean;
  /**
   * Whether the run was already fenced when it was last connected. Seeing a dead run being fenced proves `hasItsEntries`, because
   * that entry follows all that the run helped to commit. An earlier fencing proves nothing.
   */
  readonly wasFenced: boolean;
  /** Ticks in which the run was neither heard nor known to be dead. */
  unobservedTicks: number;
  /** After the link closes: the time up to which this node is sure that the voter did not restart unnoticed. */
  observedUntilMs: number;
}

export class Witness {
  readonly #replica: MetadataReplica;
  readonly #links: ControlLinks;
  readonly #clock: Clock;
  /** The last two runs of each voter that this node had a link to, newest first. */
  readonly #runs = new Map<number, readonly SeenRun[]>();
  readonly #asked = new WeakSet<ControlLink>();
  #tickedMs = 0;

  constructor(replica: MetadataReplica, links: ControlLinks, clock: Clock) {
    this.#replica = replica;
    this.#links = links;
    this.#clock = clock;
  }

  tick(): void {
    const { raft, image } = this.#replica;
    if (this.#wasPaused) this.#runs.clear();
    this.#tickedMs = this.#clock.monotonicMs();
    const { voters } = raft;
    const present = voters.filter(
      (member) => image.nodes.get(nodeOf(member))?.state !== 'fenced' || this.#links.toMember(member)?.isProven,
    );
    const isNeededForCommits = present.includes(raft.state.member) && 2 * (present.length - 1) <= voters.length;
    for (const member of voters) this.#observe(member, isNeededForCommits);
  }

  /** Whether this node has every committed entry that the disk of the new run may have lost. */
  vouchesFor({ memberId, runId, startCount }: RunIdentity, { hasStoppedCleanly, ageMs = 0 }: WitnessRequest): boolean {
    const previous = this.#runs.get(memberId)?.find(({ run }) => run.runId !== runId);
    if (previous?.run.startCount !== startCount - 1 || this.#wasPaused) return false;
    // A run that never registered may have stopped cleanly after a crash of the one before it.
    if (this.#replica.image.nodes.get(nodeOf(memberId))?.runId !== previous.run.runId) return false;
    const startedMs = this.#clock.monotonicMs() - ageMs;
    const wasObserved = previous.unobservedTicks <= unobservedTicksMax || previous.observedUntilMs >= startedMs;
    return hasStoppedCleanly || (previous.hasItsEntries && wasObserved);
  }

  /** Asks the voters that have not been asked yet whether they vouch for this run. */
  ask(request: WitnessRequest, onVouched: (member: number) => void): void {
    for (const { member, isVoter } of this.#replica.raft.members) {
      const link = this.#links.toMember(member);
      if (!isVoter || link === undefined || this.#asked.has(link)) continue;
      this.#asked.add(link);
      link.request(witnessCall, request, (vouches) => vouches && onVouched(member));
    }
  }

  get #wasPaused(): boolean {
    return this.#clock.monotonicMs() - this.#tickedMs > pauseMsMax;
  }

  #observe(member: number, isNeededForCommits: boolean): void {
    const { raft, image } = this.#replica;
    const link = this.#links.toMember(member);
    const node = image.nodes.get(nodeOf(member));
    const runs = this.#runs.get(member) ?? [];
    const [seen] = runs;
    const hasLeader = raft.state.leader !== 0;
    if (link !== undefined) {
      const now = {
        run: link.peer,
        wasFenced: node?.state === 'fenced',
        hasItsEntries: hasLeader && isNeededForCommits,
        // One of the two links may be idle while the other carries heartbeats.
        unobservedTicks: this.#links.silentTicksOfRun(link.peer),
        observedUntilMs: Number.NEGATIVE_INFINITY,
      };
      this.#runs.set(member, [now, ...runs.filter(({ run }) => run.runId !== link.peer.runId).slice(0, 1)]);
    } else if (seen !== undefined) {
      if (node?.runId !== seen.run.runId || !this.#links.isProcessDead(node)) seen.unobservedTicks += 1;
      else seen.hasItsEntries ||= hasLeader && node.state === 'fenced' && !seen.wasFenced;
      if (seen.unobservedTicks <= unobservedTicksMax) seen.observedUntilMs = this.#tickedMs;
    }
  }
}

// Shortens the time without a controller. Raft starts an election only after a randomized timeout, but a node often knows sooner
// that the leader is gone, because its port refuses connections. The surviving voters then campaign in a fixed order, 30 ms
// apart, so that they rarely split the vote.
//
// A pre-vote that gets no majority is repeated on every tick (100 ms). Once the *quorum epoch* (Raft's term) rises, a real vote
// is under way, and this node backs off to let it finish.

import type { Clock } from '@millrace/common/clock';
import type { FailureTimeouts } from '../../model/config/failure-timeouts.js';
import type { RaftHost } from '../raft/host.js';
import { ticksIn } from './network.js';

/** The delay between the first attempts of two voters, which lets the first usually win unopposed. */
const rankDelayMs = 30;

/**
 * Starts elections sooner than Raft's timeout would, whenever this node knows no leader. That is harmless if there is one,
 * because the other voters then ignore the pre-vote.
 */
export class Campaigner {
  readonly #raft: RaftHost;
  readonly #clock: Clock;
  /** Ticks to wait once an election has reached the real vote, which needs a sync on each voter. It doubles with each. */
  readonly #votingTicksMin: number;
  readonly #votingTicksMax: number;
  /** A learner forgets a leader that has sent it no Raft message for this long. Raft's own timeout applies only to voters. */
  readonly #leaderSilenceTicksMax: number;
  #quorumEpoch: number | undefined;
  #ticksLeft = 0;
  #votingTicks: number;
  #leaderSilenceTicks = 0;

  constructor(raft: RaftHost, clock: Clock, { electionMs, diskStallMs }: FailureTimeouts) {
    this.#votingTicksMin = ticksIn(electionMs / 5);
    this.#votingTicksMax = ticksIn(Math.max(electionMs, diskStallMs));
    this.#votingTicks = this.#votingTicksMin;
    this.#leaderSilenceTicksMax = ticksIn((4 * electionMs) / 3);
    this.#raft = raft;
    this.#clock = clock;
  }

  /** Called when the leader's process is known to be dead. */
  onLeaderDead(): void {
    const { member, leader, quorumEpoch } = this.#raft.state;
    const survivors = this.#raft.members.filter((other) => other.isVoter && other.member !== leader);
    const rank = survivors.findIndex((other) => other.member === member);
    this.#raft.forgetLeader();
    this.#clock.after(Math.max(0, rank) * rankDelayMs, () => {
      if (this.#raft.state.leader === 0 && this.#raft.state.quorumEpoch === quorumEpoch) this.#raft.campaign();
    });
  }

  onRaftMessage(from: number): void {
    if (from === this.#raft.state.leader) this.#leaderSilenceTicks = 0;
  }

  tick(): void {
    this.#forgetSilentLeader();
    const { leader, quorumEpoch } = this.#raft.state;
    const hasVoted = quorumEpoch !== (this.#quorumEpoch ?? quorumEpoch);
    this.#quorumEpoch = quorumEpoch;
    if (leader !== 0) {
      this.#ticksLeft = 0;
      this.#votingTicks = this.#votingTicksMin;
    } else if (hasVoted) {
      this.#ticksLeft = this.#votingTicks;
      this.#votingTicks = Math.min(2 * this.#votingTicks, this.#votingTicksMax);
    } else if (this.#ticksLeft > 0) {
      // The wait grows while this node's disk is still writing. Its vote is sent only after that sync, and the other voters'
      // disks may be just as slow.
      this.#ticksLeft = Math.min(this.#ticksLeft + (this.#raft.isWriting ? 2 : -1), this.#votingTicksMax);
    } else {
      this.#raft.campaign();
    }
  }

  /** A leader that has lost its majority steps down without telling the learners, and its links stay open. */
  #forgetSilentLeader(): void {
    const { member, leader } = this.#raft.state;
    const isVoter = this.#raft.voters.includes(member);
    this.#leaderSilenceTicks = isVoter || leader === 0 ? 0 : this.#leaderSilenceTicks + 1;
    if (this.#leaderSilenceTicks >= this.#leaderSilenceTicksMax) this.#raft.forgetLeader();
  }
}

// The controller makes every change to the cluster's metadata (docs/internals/cluster.md#commands).
//
// Each decision must see all earlier ones, or two clients could both create the topic `orders`. So only one entry of the
// metadata log is in flight at a time. Commands that arrive while entry 41 is being committed wait in queue.ts, and then share
// entry 42. Fencing a dead node goes to the front of that queue, because its partitions have no working leader meanwhile.

import type { Clock } from '@millrace/common/clock';
import { failed, ok, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import type { PendingElection, QuorumDescription } from '../../model/cluster.js';
import type { Failure as LogFailure } from '../../native/failure.js';
import { type Decision, invalidRequest, type NodeRun } from '../commands/decision.js';
import { refusal } from '../commands/departures.js';
import type { ReportsOf } from '../commands/elect-longest-logs.js';
import { fenceNodes } from '../commands/node-state.js';
import type { Image } from '../metadata/image.js';
import { metadataVersionOf } from '../metadata/records/record.js';
import type { ControlLinks } from '../quorum/links.js';
import { newestMemberOf, nextMemberOf, nodeOf } from '../quorum/members.js';
import { tickMs } from '../quorum/network.js';
import { duplicateNodeId, type RunIdentity, removedNode } from '../quorum/run-identity.js';
import { chooseVoters } from '../quorum/voter-choice.js';
import {
  isAvailable,
  nextVoterChange,
  type QuorumState,
  rackSpreadingChoice,
  removalObstacle,
  voterStatus,
} from '../quorum/voters.js';
import type { RaftHost } from '../raft/host.js';
import type { MetadataReplica } from '../raft/metadata-replica.js';
import { CommandQueue, type QueuePorts } from './queue.js';
import { type Admission, type ControllerRequest, decide, type Joiner, type Offer } from './requests.js';
import type { ControllerSettings } from './settings.js';

/** A request's result, and the index in the metadata log up to which a node must apply entries to see it. */
export interface ControllerResponse<A = unknown> {
  readonly result: Result<A, Failure>;
  readonly index: number;
  /** The latest quorum epoch that the responding node knows. */
  readonly quorumEpoch: number;
}

export interface ControllerPorts extends Pick<QueuePorts, 'onException'> {
  readonly replica: MetadataReplica;
  readonly links: ControlLinks;
  readonly clock: Clock;
  readonly settings: ControllerSettings;
  readonly capacity: number;
  readonly reportsOf: ReportsOf;
  pendingElections(): readonly PendingElection[];
  own(): RunIdentity;
}

type Respond<A> = (response: ControllerResponse<A>) => void;

/** The request was not applied, and its sender may pass it to the next controller. */
const notController: Failure = { error: 'no-controller' };
const outcomeUnknown: Failure = { error: 'timed-out' };
const pauseMsMax = 500;
/**
 * Every node syncs and applies every entry, and a large cluster has many leaders that change their ISRs. After each entry, such changes
 * therefore gather for a time that grows with the nodes: not at all up to 10, and for 450 ms among 100. Any other command ends the wait.
 */
const gathering = { freeNodes: 10, msPerNode: 5 };

/**
 * The duties of the node that leads the metadata quorum: it decides requests in order and commits their records, fences
 * nodes that have died or gone silent, and admits new members. Every node has one, which rejects requests while another
 * node leads. It keeps no state that a successor would need.
 */
export class Controller {
  readonly #ports: ControllerPorts;
  readonly #raft: RaftHost;
  readonly #queue: CommandQueue;
  /** One entry is in flight at a time, so that each is decided on an image that contains all earlier ones. */
  #isInFlight = false;
  #isFencing = false;
  #isSpreadingVoters = false;
  /**
   * The monotonic time at which the pause after a slow batch of commands ends. The timer that sends Raft's heartbeats runs on
   * this thread and skips the ticks that it misses, so one slow batch after another would starve it.
   */
  #pauseEndMs = Number.NEGATIVE_INFINITY;
  #gatherEndMs = Number.NEGATIVE_INFINITY;
  #activeSince = { quorumEpoch: 0, ticks: 0 };
  #cancelDrain: (() => void) | undefined;

  constructor(ports: ControllerPorts) {
    this.#ports = ports;
    this.#raft = ports.replica.raft;
    this.#queue = new CommandQueue({ ...ports, metadataVersionOf });
  }

  handle(request: ControllerRequest, respond: Respond<unknown>): void {
    if (!this.#raft.isActiveLeader) this.#respond(respond, failed(notController));
    else if (request.name === 'admit') this.#admit(request.body, respond);
    else if (request.name === 'readIndex') this.#respond(respond, ok(undefined));
    else if (request.name === 'describeQuorum') this.#respond(respond, ok(this.#describeQuorum()));
    else if (request.name === 'chooseVoters')
      this.submit((image) => chooseVoters({ ...this.#quorumState, image }, request.body), respond, request.name);
    else
      this.submit(
        (image) =>
          this.#checkMember(image, request) ??
          this.#checkRemoval(image, request) ??
          decide(image, request, this.#ports.settings, this.#ports.reportsOf),
        respond,
        request.name,
      );
  }

  /** Queues a decision, and responds once its records are committed. */
  submit<A>(decide: (image: Image) => Decision<A>, respond: Respond<A>, name = 'maintenance'): void {
    const isQueued = this.#queue.add<A>({
      name,
      decide,
      reject: (failure) => this.#respond(respond, failed(failure)),
      accept: (response) => this.#respond(respond, ok(response)),
    });
    if (!isQueued) this.#respond(respond, failed({ error: 'overloaded' }));
    else if (name === 'alterIsr') this.#drainSoon();
    else this.#hurry();
  }

  /** Acts on the current state of the links and the quorum. Called on every tick, and when either has changed. */
  review(): void {
    if (!this.#raft.isActiveLeader) return;
    const { links } = this.#ports;
    const { quorumEpoch } = this.#raft.state;
    if (quorumEpoch !== this.#activeSince.quorumEpoch) this.#activeSince = { quorumEpoch, ticks: links.ticks };
    this.#fenceLostNodes();
    this.#changeMembers();
  }

  stop(): void {
    this.#cancelDrain?.();
    this.#queue.rejectAll({ error: 'shutting-down' });
  }

  /** The voters' node IDs, or `undefined` while an uncommitted entry may be changing them. */
  get settledVoters(): readonly number[] | undefined {
    if (this.#raft.state.lastIndex > this.#raft.appliedIndex) return undefined;
    return this.#raft.voters.map(nodeOf);
  }

  get #quorumState(): QuorumState {
    const { links, replica, own } = this.#ports;
    const { member: ownMember, commitIndex } = this.#raft.state;
    const quorumOf = (member: number) => (member === ownMember ? own() : links.toMember(member)?.peer)?.quorum;
    return { members: this.#raft.progress(), commitIndex, image: replica.image, controller: ownMember, quorumOf };
  }

  #changeMembers(): void {
    const state = this.#quorumState;
    const change = nextVoterChange(state);
    if (change === undefined) {
      this.#spreadVoters(state);
      return;
    }
    if (change.member !== this.#raft.state.member) {
      // If this fails, another change is in flight, and the review after it continues.
      this.#raft.proposeChange(change.kind, change.member, () => undefined);
      return;
    }
    // A leader cannot take its own vote away.
    const successor = state.members.find(
      (each) => each.isVoter && each.member !== change.member && each.logEnd >= state.commitIndex && isAvailable(state, each),
    );
    if (successor !== undefined) this.#raft.transferLeadership(successor.member);
  }

  /**
   * Starts moving votes if the voters could cover more racks. A swap briefly adds a voter, so the wanted number is recorded
   * first. Otherwise the next controller could find four voters instead of three, and grow the quorum to five.
   */
  #spreadVoters(state: QuorumState): void {
    if (this.#isSpreadingVoters || rackSpreadingChoice(state) === undefined) return;
    this.#isSpreadingVoters = true;
    this.submit(
      (image) => {
        const choice = rackSpreadingChoice({ ...this.#quorumState, image });
        return ok({ records: choice === undefined ? [] : [{ type: 'voters-chosen', choice }], response: undefined });
      },
      () => {
        this.#isSpreadingVoters = false;
      },
    );
  }

  /** A registration that was delayed until its node had joined again with another disk must not undo that. */
  #checkMember({ removedNodes }: Image, { name, body }: ControllerRequest): Decision<never> | undefined {
    if (name === 'registerNode' && removedNodes.has(body.nodeId)) return invalidRequest(removedNode(body.nodeId).message);
    if (name !== 'registerNode' || body.memberId === newestMemberOf(this.#raft.members, body.nodeId)) return undefined;
    return invalidRequest(`node ${body.nodeId} has since joined the cluster with another data directory`);
  }

  #checkRemoval(image: Image, { name, body }: ControllerRequest): Decision<never> | undefined {
    if (name !== 'setDeparture' || body.departure !== 'removing') return undefined;
    const obstacle = removalObstacle({ ...this.#quorumState, image }, body.nodeId);
    return obstacle === undefined ? undefined : failed(refusal(body.departure, body.nodeId, obstacle));
  }

  #respond<A>(respond: Respond<A>, result: Result<A, Failure>): void {
    respond({ result, index: this.#raft.appliedIndex, quorumEpoch: this.#raft.state.quorumEpoch });
  }

  /** Ends the wait for further changes of ISRs. */
  #hurry(): void {
    if (this.#isFencing || this.#gatherEndMs > this.#ports.clock.monotonicMs()) {
      this.#cancelDrain?.();
      this.#cancelDrain = undefined;
    }
    this.#gatherEndMs = Number.NEGATIVE_INFINITY;
    this.#drainSoon();
  }

  // Deferred, so that all requests that have already arrived share one entry and one sync.
  #drainSoon(): void {
    if (this.#isInFlight || this.#queue.isEmpty) return;
    const { clock } = this.#ports;
    const dueMs = this.#isFencing ? Number.NEGATIVE_INFINITY : Math.max(this.#pauseEndMs, this.#gatherEndMs);
    this.#cancelDrain ??= clock.after(Math.max(0, dueMs - clock.monotonicMs()), () => {
      this.#cancelDrain = undefined;
      this.#drain();
      this.#drainSoon();
    });
  }

  #drain(): void {
    if (!this.#raft.isActiveLeader) {
      this.#queue.rejectAll(notController);
      return;
    }
    const { clock, replica } = this.#ports;
    const startMs = clock.monotonicMs();
    const batch = this.#queue.takeBatch(replica.image);
    const endMs = clock.monotonicMs();
    if (endMs - startMs > tickMs / 2) this.#pauseEndMs = endMs + Math.min(endMs - startMs, pauseMsMax);
    const gatherMs = Math.min(pauseMsMax, gathering.msPerNode * (replica.image.nodes.size - gathering.freeNodes));
    if (this.#queue.isEmpty) this.#gatherEndMs = endMs + gatherMs;
    if (batch.content.length === 0) {
      batch.accept();
      return;
    }
    this.#isInFlight = true;
    const failure = this.#raft.propose(batch.content, (outcome) => {
      if (outcome === 'committed') batch.accept();
      else batch.reject(outcomeUnknown);
      this.#isInFlight = false;
      this.#drainSoon();
    });
    if (failure === undefined) return;
    this.#isInFlight = false;
    batch.reject(failureOfProposal(failure));
  }

  #fenceLostNodes(): void {
    if (this.#isFencing || this.#lostNodes(this.#ports.replica.image).length === 0) return;
    this.#isFencing = true;
    const done = () => {
      this.#isFencing = false;
    };
    this.#queue.addFirst({
      name: 'fenceNodes',
      decide: (image) => fenceNodes(image, this.#lostNodes(image)),
      accept: done,
      reject: done,
    });
    this.#hurry();
  }

  /**
   * The nodes to fence: those whose process has died, or that have been silent for a session timeout. This node's own previous
   * process is among them. Left in an ISR while the others are fenced, it would count as a replica that can commit, and the
   * others would stop being eligible to lead. A node that runs alone has no others, so it skips that.
   */
  #lostNodes({ nodes }: Image): readonly NodeRun[] {
    const { links, own } = this.#ports;
    // A new controller may have been cut off itself, so it gives the other nodes half a session to reconnect.
    const mayJudgeSilence = links.ticks >= this.#activeSince.ticks + links.silentTicksMax / 2;
    return [...nodes.values()].filter((node) => {
      if (node.state === 'fenced') return false;
      if (node.nodeId === own().nodeId) return node.runId !== own().runId && nodes.size > 1;
      return (
        links.isProcessDead(node) ||
        (mayJudgeSilence && (links.silentTicksOf(node.nodeId) ?? links.ticks) >= links.silentTicksMax)
      );
    });
  }

  #admit(joiner: Joiner, respond: Respond<Admission | Offer>): void {
    const { links, replica, own } = this.#ports;
    const { clusterId, nodes, removedNodes } = replica.image;
    const isRemoved = removedNodes.has(joiner.nodeId);
    if (isRemoved || joiner.nodeId === own().nodeId || links.isDuplicate(joiner)) {
      const { message } = (isRemoved ? removedNode : duplicateNodeId)(joiner.nodeId);
      this.#respond(respond, invalidRequest(message));
      return;
    }
    const memberId = nextMemberOf(this.#raft.members, joiner.nodeId);
    if (joiner.memberId !== memberId) {
      this.#respond(respond, ok({ offeredMemberId: memberId }));
      return;
    }
    const peers = [...nodes.values()].flatMap(({ nodeId, peer }) => (peer === undefined ? [] : [{ nodeId, address: peer }]));
    const failure =
      clusterId === undefined ||
      this.#raft.proposeChange('add-learner', memberId, (outcome) =>
        this.#respond(respond, outcome === 'committed' ? ok({ clusterId, memberId, peers }) : failed(outcomeUnknown)),
      );
    if (failure !== undefined) this.#respond(respond, failed(notController));
  }

  #describeQuorum(): QuorumDescription {
    const { member: ownMember, quorumEpoch, commitIndex } = this.#raft.state;
    const all = this.#raft.progress();
    const members = all
      .filter(({ member }) => member === newestMemberOf(all, nodeOf(member)))
      .map(({ member, isVoter, logEnd }) => {
        const silentTicks = member === ownMember ? 0 : this.#ports.links.silentTicksOf(nodeOf(member));
        return {
          nodeId: nodeOf(member),
          isVoter,
          logEnd,
          silentMs: silentTicks === undefined ? undefined : silentTicks * tickMs,
        };
      });
    members.sort((a, b) => a.nodeId - b.nodeId);
    const voters = voterStatus(this.#quorumState);
    const elections = this.#ports.pendingElections();
    return { controllerId: nodeOf(ownMember), quorumEpoch, commitIndex, members, voters, elections };
  }
}

/**
 * Raft refuses proposals while it hands over its leadership, and while too many are uncommitted. Both are temporary, so the
 * sender gets the error that makes it try again.
 */
function failureOfProposal({ code, message }: LogFailure): Failure {
  return code === 'not-leader' || code === 'busy' ? notController : { error: 'storage-failed', message };
}

import type { Clock } from '@millrace/common/clock';
import type { PartitionName } from '@millrace/protocol/ids';
import type { DriveReport } from '../../model/drives.js';
import type { IsrProposal } from '../../model/replication.js';
import type { NodeRegistration } from '../commands/register-node.js';
import type { ControllerClient } from '../controller/client.js';
import type { NodeImage } from '../metadata/image.js';
import type { ControlLinks } from '../quorum/links.js';
import { nodeOf } from '../quorum/members.js';
import type { RunIdentity } from '../quorum/run-identity.js';
import type { MetadataReplica } from '../raft/metadata-replica.js';
import { FailedReplicas } from './failed-replicas.js';
import { awaitOtherNodes } from './node-requests.js';
import { withDeadline } from './with-deadline.js';

/** What a node registers apart from its identity. */
export type NodeDescription = Omit<NodeRegistration, keyof RunIdentity | 'freshClusterId'>;

export interface RegistrationPorts {
  readonly replica: MetadataReplica;
  readonly client: ControllerClient;
  readonly links: ControlLinks;
  readonly clock: Clock;
  readonly description: NodeDescription;
  readonly freshClusterId: string;
  own(): RunIdentity;
  /** The controller will never accept this run. */
  onRejected(message: string): void;
}

/**
 * How long a clean stop waits to hand over its partitions, and then its leadership of the metadata quorum. If either times out,
 * the other nodes fail over as after a crash.
 */
const handoverWaitMs = 3000;
const transferWaitMs = 1000;
/**
 * Voters skip this many Raft terms when they stop waiting for an absent voter. Must equal `TERMS_SKIPPED` in
 * native/src/consensus/lost_entries.rs.
 */
const termsSkipped = 100;

/**
 * Keeps this node's entry in the metadata true. It compares the image with what the node knows about itself, and sends the
 * controller one request at a time to close the difference, so a lost request or response needs no special care.
 */
export class Registration {
  readonly failedReplicas = new FailedReplicas();
  /** The current state of a node's drives, if it has several. */
  drives: readonly DriveReport[] | undefined;
  readonly #ports: RegistrationPorts;
  readonly #quorumEpochAtStart: number;
  #isRequesting = false;
  #isStopping = false;
  /** Continues a clean stop once every entry of the metadata log is applied. The node then transfers its Raft leadership. */
  #onSettled: (() => void) | undefined;
  #onTransferred: (() => void) | undefined;

  constructor(ports: RegistrationPorts) {
    this.#ports = ports;
    this.drives = ports.description.drives;
    this.#quorumEpochAtStart = ports.replica.raft.state.quorumEpoch;
  }

  /** This run's entry, once the node has applied it. The image then contains everything that was committed before the run. */
  get node(): NodeImage | undefined {
    const { nodeId, runId, memberId } = this.#ports.own();
    const node = this.#ports.replica.image.nodes.get(nodeId);
    return node?.runId === runId && node.memberId === memberId ? node : undefined;
  }

  /** Called on every tick, and when the metadata or the controller has changed. */
  review(): void {
    const { client, replica } = this.#ports;
    if (replica.raft.state.lastIndex <= replica.raft.appliedIndex) this.#onSettled?.();
    if (client.controller !== 0 && !replica.raft.state.isLeader) this.#onTransferred?.();
    if (this.#isRequesting || this.#isStopping || client.controller === 0) return;
    const { node, drives = [] } = this;
    const isFull = this.failedReplicas.isDiskFull;
    if (node === undefined) this.#register();
    else if (node.state === 'fenced') client.call('unfenceNode', runOf(node), this.#beginRequest());
    // A full disk is reported before the replicas that it has made fail. If two nodes' disks fill together, the later one then
    // knows of the earlier one's.
    else if (isFull !== (node.isDiskFull ?? false)) client.call('setDiskFull', { ...runOf(node), isFull }, this.#beginRequest());
    else if (drives.some((drive) => isOutdated(node, drive)))
      client.call('reportDrives', { ...runOf(node), drives }, this.#beginRequest());
    else this.#reportFailedReplicas(node);
  }

  proposeIsrs(proposals: readonly IsrProposal[]): void {
    const { node } = this;
    const { client } = this.#ports;
    if (node !== undefined && client.controller !== 0) client.call('alterIsr', { ...runOf(node), proposals }, () => undefined);
  }

  recordDrive({ topicId, partition }: PartitionName, leaderEpoch: number, drive: number): void {
    const { node } = this;
    const { client } = this.#ports;
    if (node !== undefined && client.controller !== 0)
      client.call('recordDrive', { ...runOf(node), topicId, partition, leaderEpoch, drive }, () => undefined);
  }

  /** Hands this node's partition leaderships to other nodes, and then its leadership of the quorum. */
  handOver(done: () => void): void {
    const { client, links, clock } = this.#ports;
    const { node } = this;
    this.#isStopping = true;
    if (node === undefined || links.toMembers.length === 0) {
      done();
      return;
    }
    const transfer = () => this.#transferLeadership(withDeadline(clock, transferWaitMs, done));
    const next = withDeadline(clock, handoverWaitMs, () => {
      // A leader that steps down does not learn whether its last entry commits, so that entry's commands would fail.
      this.#onSettled = withDeadline(clock, transferWaitMs, transfer);
      this.review();
    });
    client.call('stopNode', runOf(node), ({ result, index }) => (result.ok ? awaitOtherNodes(links, index, next) : next()));
  }

  /** Passes the leadership of the quorum on. Returns whether the controller knows of all failed replicas. */
  resign(): boolean {
    this.review();
    if (this.#isRequesting || this.#isStopping || this.#ports.client.controller === 0) return false;
    this.#transferLeadership(() => undefined);
    return true;
  }

  #transferLeadership(done: () => void): void {
    const { replica, links } = this.#ports;
    const { raft, image } = replica;
    const isAvailable = (member: number) =>
      links.toMember(member) !== undefined && image.nodes.get(nodeOf(member))?.state === 'active';
    const voters = raft.isActiveLeader ? raft.progress().filter(({ member, isVoter }) => isVoter && isAvailable(member)) : [];
    const [successor] = voters.sort((a, b) => b.logEnd - a.logEnd);
    if (successor === undefined) {
      done();
      return;
    }
    this.#onTransferred = done;
    raft.transferLeadership(successor.member);
  }

  #register(): void {
    const { client, replica, own, description, freshClusterId, onRejected } = this.#ports;
    const { clusterId: _, quorum: __, ...run } = own();
    const mayHaveLostMetadata = replica.raft.state.quorumEpoch - this.#quorumEpochAtStart >= termsSkipped;
    const endRequest = this.#beginRequest();
    client.call(
      'registerNode',
      { ...description, drives: this.drives, ...run, freshClusterId, mayHaveLostMetadata },
      ({ result }) => {
        endRequest();
        const isFinal = !result.ok && !['no-controller', 'timed-out', 'overloaded', 'shutting-down'].includes(result.error.error);
        if (isFinal && own().memberId === run.memberId) onRejected(result.error.message ?? result.error.error);
      },
    );
  }

  #reportFailedReplicas(node: NodeImage): void {
    for (const report of this.failedReplicas.takeReports(this.#ports.replica.image, node)) {
      const endRequest = this.#beginRequest();
      this.#ports.client.call('failReplicas', { ...runOf(node), ...report }, ({ result }) => {
        if (!result.ok) this.failedReplicas.forgetReport();
        endRequest();
      });
    }
  }

  /** Returns the function that ends the request. */
  #beginRequest(): () => void {
    this.#isRequesting = true;
    return () => {
      this.#isRequesting = false;
    };
  }
}

/** Whether the metadata has another state for the drive, or free space that is off by more than a twentieth of its size. */
function isOutdated({ drives = [] }: NodeImage, { id, state, freeSize, totalSize }: DriveReport): boolean {
  return drives.some(
    (known) => known.id === id && (known.state !== state || Math.abs(known.freeSize - freeSize) > totalSize / 20),
  );
}

const runOf = ({ nodeId, brokerEpoch }: NodeImage) => ({ nodeId, brokerEpoch });

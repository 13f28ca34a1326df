// Recovery from a lost quorum. `millrace cluster recover` only leaves a request in one node's directory. The rest happens when
// the surviving nodes start, still as members of the old cluster:
//
//   1. A node that has the request passes it to its peers, and each responds with the end of its metadata log.
//   2. They wait until every node has responded, has shown an empty directory, or is known to be gone.
//   3. The node with the newest log replaces it with the snapshot of a new cluster (commands/recover-cluster.ts).
//   4. It tells the other survivors so when they dial again, and they join with their data (bootstrap.ts).
//
// Nothing changes on any disk before step 3, and its result does not depend on which nodes had the request. The snapshot comes
// after the last entry of every survivor, so to Raft the new log continues theirs. A survivor therefore keeps its old log, and
// with it the list of its topics, until the snapshot replaces it in one step.

import type { LogPosition } from '../../native/raft.js';
import { array, count, object, record, type TypeOf, text, typed } from '../../rpc/schema.js';
import {
  type HeldPartitions,
  heldPartitions,
  isMajority,
  lostVoters,
  recoverCluster,
  type Survivor,
  survivingCopy,
} from '../commands/recover-cluster.js';
import type { Image, PartitionImage, TopicImage } from '../metadata/image.js';
import type { ClusterLogLine } from '../node/cluster-log.js';
import type { MetadataReplica } from '../raft/metadata-replica.js';
import type { ControlLink } from './link.js';
import type { ControlLinks } from './links.js';
import type { RunIdentity } from './run-identity.js';

export const recoveryRequest = object({
  /** The cluster that has lost its quorum. A request for any other has no effect. */
  clusterId: text,
  /** The nodes that have lost their data, and that recovery does not wait for. */
  gone: array(count),
});
export type RecoveryRequest = TypeOf<typeof recoveryRequest>;

interface RecoveryResponse extends LogPosition {
  readonly held: HeldPartitions;
}

export const recoverCall = {
  name: 'recover',
  request: recoveryRequest,
  response: typed<RecoveryResponse>({ index: count, quorumEpoch: count, held: record(array(count)) }),
};

interface Participant extends RecoveryResponse, Pick<RunIdentity, 'nodeId' | 'memberId' | 'directoryId'> {}

export interface RecoveryPorts {
  readonly replica: MetadataReplica;
  readonly links: ControlLinks;
  readonly freshClusterId: string;
  own(): RunIdentity;
  isRegistered(): boolean;
  /** Called just before this node replaces its log. */
  onFounding(): void;
  onLog(line: ClusterLogLine): void;
}

/** The same nodes must be present for 2 s. That is time for a running node that counts as gone to be dialled several times. */
const settlingTicks = 20;
const namesMax = 1000;

export class QuorumRecovery {
  readonly #ports: RecoveryPorts;
  #request: RecoveryRequest | undefined;
  /** `refused` comes from a node that has been serving since before the quorum was lost. */
  #responses = new WeakMap<ControlLink, RecoveryResponse | 'asked' | 'refused'>();
  #stored: { readonly lastIndex: number; readonly image: Image; readonly response: RecoveryResponse } | undefined;
  #obstacle = '';
  #settled = { nodes: '', ticks: 0 };

  constructor(ports: RecoveryPorts, request: RecoveryRequest | undefined) {
    this.#ports = ports;
    this.#request = request;
  }

  /**
   * Whether recovery has been requested, and this node is still in the old cluster. Registering shows that the quorum is alive.
   */
  get isPending(): boolean {
    const request = this.#request;
    return request !== undefined && this.#mayServe(request) && request.clusterId === this.#ports.replica.image.clusterId;
  }

  /** What recovery is waiting for, for the operator. */
  get obstacle(): string | undefined {
    return this.isPending ? `recovery from a lost quorum ${this.#obstacle}` : undefined;
  }

  /** Takes on another node's request. */
  respond(request: RecoveryRequest): RecoveryResponse | Record<string, never> {
    if (!this.#mayServe(request)) return {};
    const known = this.#request?.clusterId === request.clusterId ? this.#request : undefined;
    const gone = [...new Set([...(known?.gone ?? []), ...request.gone])];
    if (gone.length !== known?.gone.length) {
      this.#request = { clusterId: request.clusterId, gone };
      this.#responses = new WeakMap();
    }
    return this.#readLog()?.response ?? {};
  }

  tick(): void {
    const request = this.#request;
    const stored = this.isPending ? this.#readLog() : undefined;
    if (request === undefined || stored === undefined) return;
    const { links, own } = this.#ports;
    const participants: Participant[] = [{ ...own(), ...stored.response }];
    for (const link of links.all.filter(({ peer }) => peer.clusterId === request.clusterId)) {
      const response = this.#responses.get(link) ?? this.#ask(link, request);
      if (typeof response === 'object' && !participants.some(({ nodeId }) => nodeId === link.peer.nodeId))
        participants.push({ ...link.peer, ...response });
    }
    participants.sort((a, b) => b.quorumEpoch - a.quorumEpoch || b.index - a.index || a.nodeId - b.nodeId);
    // A node that has not registered with its directory has no records in it.
    const survivors = participants.flatMap(({ nodeId, directoryId, held }) => {
      const node = stored.image.nodes.get(nodeId);
      return node?.directoryId === directoryId ? [{ node, held }] : [];
    });
    const obstacle = this.#obstacleTo(stored.image, request, participants);
    this.#obstacle = obstacle ?? (survivors.length === 0 ? 'has found no node with data' : 'is about to begin');
    const nodes = obstacle === undefined ? survivors.map(({ node }) => node.nodeId).join() : '';
    this.#settled = { nodes, ticks: nodes !== '' && nodes === this.#settled.nodes ? this.#settled.ticks + 1 : 0 };
    if (this.#settled.ticks >= settlingTicks && !this.#ports.replica.raft.isWriting) this.#found(stored.image, survivors);
  }

  #mayServe({ clusterId }: RecoveryRequest): boolean {
    return clusterId === this.#ports.own().clusterId && !this.#ports.isRegistered();
  }

  #readLog() {
    const { replica, own } = this.#ports;
    const { lastIndex } = replica.raft.state;
    if (this.#stored?.lastIndex === lastIndex) return this.#stored;
    const stored = replica.readStored();
    if (stored === undefined) return undefined;
    // The node may or may not have acted on the entries that it does not know to be committed.
    const response = { ...stored.position, held: heldPartitions([replica.image, stored.image], own().nodeId) };
    this.#stored = { lastIndex, image: stored.image, response };
    return this.#stored;
  }

  #ask(link: ControlLink, request: RecoveryRequest): 'asked' {
    const responses = this.#responses;
    responses.set(link, 'asked');
    link.request(recoverCall, request, (response) => responses.set(link, response ?? 'refused'));
    return 'asked';
  }

  /** Why this node may not found the new cluster now. `participants` has the newest log first. */
  #obstacleTo(image: Image, { clusterId, gone }: RecoveryRequest, participants: readonly Participant[]): string | undefined {
    const { links, own, replica } = this.#ports;
    const { members, state } = replica.raft;
    const old = links.all.filter(({ peer }) => peer.clusterId === clusterId);
    const intact = [own(), ...old.map(({ peer }) => peer)].map(({ memberId }) => memberId);
    if (state.leader !== 0 || isMajority(members, intact)) return 'is not needed, because a majority of the voters is running';
    const silent = old.find(({ peer }) => !participants.some(({ nodeId }) => nodeId === peer.nodeId));
    if (silent !== undefined)
      return this.#responses.get(silent) === 'refused'
        ? `cannot begin while node ${silent.peer.nodeId} serves clients; restart it`
        : `is waiting for a response from node ${silent.peer.nodeId}`;
    const blank = links.all.flatMap(({ peer }) => (peer.clusterId === '' ? [peer.nodeId] : []));
    const known = new Set([
      ...participants.map(({ nodeId }) => nodeId),
      ...blank,
      ...gone,
      ...lostVoters(image, members, intact),
    ]);
    const missing = [...image.nodes.keys()].filter((nodeId) => !known.has(nodeId)).sort((a, b) => a - b);
    if (missing.length > 0)
      return (
        `needs these nodes, which may hold the best copy of a partition: ${missing.join(', ')}. Start them. If their data is lost, ` +
        `stop this node, run millrace cluster recover --gone ${[...gone, ...missing].join()} on its directory, and start it again`
      );
    const newest = participants[0]?.nodeId;
    return newest === own().nodeId ? undefined : `is waiting for node ${newest}, which has the newest metadata; see its log`;
  }

  #found(image: Image, survivors: readonly Survivor[]): void {
    const { replica, freshClusterId, onFounding, onLog } = this.#ports;
    const nodeIds = survivors.map(({ node }) => node.nodeId);
    onFounding();
    if (!replica.foundWith(recoverCluster(image, survivors, freshClusterId))) return;
    const gone = [...image.nodes.keys()].filter((nodeId) => !nodeIds.includes(nodeId));
    const fields = { formerClusterId: image.clusterId, clusterId: freshClusterId, survivors: nodeIds, gone };
    onLog({ level: 'warn', fields, text: 'recovered from a lost quorum: the surviving nodes form a new cluster' });
    const copyOf = (topic: TopicImage, state: PartitionImage, partition: number) => {
      const { copy } = survivingCopy(image, topic, state, nodeIds);
      return copy === 'missing' && survivors.some(({ held }) => held[topic.topicId]?.includes(partition)) ? 'behind' : copy;
    };
    for (const [copy, text] of Object.entries(lossTexts)) {
      const names = [...image.topics.values()].flatMap((topic) =>
        topic.partitions.flatMap((state, partition) =>
          copyOf(topic, state, partition) === copy ? `${topic.name}-${partition}` : [],
        ),
      );
      if (names.length > 0) onLog({ level: 'warn', fields: { count: names.length, partitions: names.slice(0, namesMax) }, text });
    }
    replica.raft.campaign();
  }
}

const lossTexts = {
  unsynced: 'recovered partitions have lost their latest records if the surviving nodes lost power',
  behind: 'recovered partitions may have lost their latest records, because no surviving replica was in sync',
  missing: 'recovered partitions have no surviving replica, and start empty',
};

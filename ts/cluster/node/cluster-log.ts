import { stackOfContained } from '@millrace/common/assert';
import { noNode } from '../../model/cluster.js';
import { linkProblems } from '../../model/cluster-health.js';
import { policyDifferences } from '../../model/security/node-policies.js';
import type { Image, PartitionImage } from '../metadata/image.js';
import type { Delta } from '../metadata/reducer.js';
import type { ControlLinks } from '../quorum/links.js';

export interface ClusterLogLine {
  readonly level: 'info' | 'warn' | 'error';
  readonly fields: Readonly<Record<string, unknown>>;
  readonly text: string;
}

export interface ClusterLogEvents {
  onLog(line: ClusterLogLine): void;
  onIsolated(isIsolated: boolean): void;
}

/** A node that is not ready says why after 3 s, and then every 10 s. */
const firstReminderTicks = 30;
const reminderTicks = 100;

/** Tells the operator what happens in the cluster, once for each change. */
export class ClusterLog {
  readonly #events: ClusterLogEvents;
  readonly #isolatedTicks: number;
  /** The last failure that was logged for each address. */
  #failureCodes: ReadonlyMap<string, string> = new Map();
  #quorumEpoch = 0;
  #ticks = 0;
  #policyDifferences: readonly string[] = [];
  #ticksWithoutController = 0;
  #exceptionsCount = 0;

  /** The node counts as isolated after `isolatedTicks` without a controller, which must outlast an election. */
  constructor(events: ClusterLogEvents, isolatedTicks: number) {
    this.#isolatedTicks = isolatedTicks;
    this.#events = events;
  }

  get exceptionsCount(): number {
    return this.#exceptionsCount;
  }

  /** Logs the first 100 exceptions and then every 1,000th, because a client can repeat the failing command. */
  onException(command: string, error: unknown): void {
    const count = ++this.#exceptionsCount;
    if (count > 100 && count % 1000 !== 0) return;
    const fields = { command, count, error: stackOfContained(error) };
    this.#events.onLog({ level: 'error', fields, text: 'a command failed because of a bug, and changed nothing' });
  }

  onController(controllerId: number, quorumEpoch: number): void {
    if (controllerId === noNode || quorumEpoch === this.#quorumEpoch) return;
    this.#quorumEpoch = quorumEpoch;
    this.#events.onLog({ level: 'info', fields: { controllerId, quorumEpoch }, text: 'controller elected' });
  }

  onFoundingAlone(): void {
    const text =
      'founding a new cluster with this node as its only voter; to enter an existing one, empty the data directory and add --quorum or --join';
    this.#events.onLog({ level: 'warn', fields: {}, text });
  }

  onDelta(delta: Delta): void {
    if (delta.before.nodes !== delta.after.nodes) this.#logNodeChanges(delta);
    for (const line of partitionChangeLines(delta)) this.#events.onLog(line);
    if (delta.before.nodes !== delta.after.nodes || delta.before.nodeConfigs !== delta.after.nodeConfigs)
      this.logPolicyDifferences(delta.after);
  }

  logPolicyDifferences({ nodes, security, nodeConfigs }: Image): void {
    const differences = policyDifferences(
      security,
      nodeConfigs,
      [...nodes.keys()].sort((a, b) => a - b),
    );
    for (const difference of differences) {
      const text = `${difference}; give all nodes the same security settings`;
      if (!this.#policyDifferences.includes(difference)) this.#events.onLog({ level: 'warn', fields: {}, text });
    }
    this.#policyDifferences = differences;
  }

  #logNodeChanges({ before, after }: Delta): void {
    const known = new Set(linkProblems(before.nodes.values()));
    const problems = linkProblems(after.nodes.values());
    for (const text of problems) if (!known.has(text)) this.#events.onLog({ level: 'warn', fields: {}, text });
    if (known.size > 0 && problems.length === 0)
      this.#events.onLog({ level: 'info', fields: {}, text: 'no link between running nodes is failing any more' });
    for (const { nodeId, brokerEpoch, state } of after.nodes.values()) {
      const previous = before.nodes.get(nodeId);
      const fields = { nodeId, brokerEpoch };
      if (previous?.brokerEpoch !== brokerEpoch) this.#events.onLog({ level: 'info', fields, text: 'node registered' });
      else if (previous.state !== state) this.#events.onLog({ ...stateChange(previous.state, state), fields });
    }
  }

  /** `obstacle` is given while the node is waiting for other nodes. */
  tick(hasController: boolean, obstacle: string | undefined, failures: ControlLinks['failures']): void {
    this.#ticks += 1;
    if (obstacle !== undefined && this.#ticks % reminderTicks === firstReminderTicks) {
      const unreachable = failures.map(({ address, message }) => `${address}: ${message}`);
      this.#events.onLog({ level: 'warn', fields: { unreachable }, text: obstacle });
    }
    this.#logRejections(failures);
    const wasIsolated = this.#ticksWithoutController >= this.#isolatedTicks;
    this.#ticksWithoutController = hasController || obstacle !== undefined ? 0 : this.#ticksWithoutController + 1;
    if (wasIsolated !== this.#ticksWithoutController >= this.#isolatedTicks) this.#events.onIsolated(!wasIsolated);
  }

  /** A node that is down needs no line here, because the controller fences it. One that answers and disagrees does. */
  #logRejections(failures: ControlLinks['failures']): void {
    for (const { address, code, message } of failures) {
      if (code !== 'refused' && code !== 'unreachable' && this.#failureCodes.get(address) !== code)
        this.#events.onLog({ level: 'warn', fields: { address }, text: `cannot connect to another node: ${message}` });
    }
    this.#failureCodes = new Map(failures.map(({ address, code }) => [address, code]));
  }
}

function stateChange(from: string, to: string): Omit<ClusterLogLine, 'fields'> {
  if (to === 'active') return { level: 'info', text: 'node unfenced' };
  if (to === 'stopping') return { level: 'info', text: 'node is stopping and has handed over its partitions' };
  if (from === 'stopping') return { level: 'info', text: 'node stopped' };
  return { level: 'warn', text: 'node fenced: it has died or cannot be reached' };
}

interface ChangeKind {
  readonly level: 'info' | 'warn';
  readonly text: string;
  matches(before: PartitionImage, after: PartitionImage): boolean;
}

const namesMax = 10;

/** A change is reported as the first kind that matches. */
const changeKinds: readonly ChangeKind[] = [
  {
    level: 'warn',
    text: 'partitions are led by the longest log that was found, after a crash or a recovery',
    matches: (before, after) => isUncleanElection(before, after) && before.lastKnownElr.length > 0,
  },
  {
    level: 'warn',
    text: 'partitions have a new leader that may lack committed records, because no replica is known to have all of them',
    matches: isUncleanElection,
  },
  {
    level: 'warn',
    text: 'partitions are offline, and every complete replica has lost its data; see millrace cluster elect-leaders --unclean',
    matches: (before, after) => hasNoCandidate(after) && !hasNoCandidate(before),
  },
  {
    level: 'warn',
    text: 'partitions are offline until a replica with all committed records returns',
    matches: (before, after) => after.leader === noNode && before.leader !== noNode,
  },
  { level: 'info', text: 'reassignments have started', matches: (before, after) => !before.reassignment && !!after.reassignment },
  { level: 'info', text: 'reassignments have ended', matches: (before, after) => !!before.reassignment && !after.reassignment },
  { level: 'info', text: 'partitions have a new leader', matches: (before, after) => after.leader !== before.leader },
  { level: 'info', text: 'replicas have left the ISR', matches: (before, after) => after.isr.length < before.isr.length },
  { level: 'info', text: 'replicas have joined the ISR', matches: (before, after) => after.isr.length > before.isr.length },
];

/** One log line for each kind of change that a metadata entry has made. `nodeIds` are the nodes that have left or joined an ISR. */
function partitionChangeLines({ before, after, touched }: Delta) {
  const changes = new Map(changeKinds.map((kind) => [kind, { names: [] as string[], nodeIds: new Set<number>() }]));
  for (const topicId of touched) {
    const topic = after.topics.get(topicId);
    before.topics.get(topicId)?.partitions.forEach((previous, partition) => {
      const next = topic?.partitions[partition];
      if (next === undefined || next === previous) return;
      const kind = changeKinds.find(({ matches }) => matches(previous, next));
      const change = kind && changes.get(kind);
      change?.names.push(`${topic?.name}-${partition}`);
      for (const nodeId of new Set(previous.isr).symmetricDifference(new Set(next.isr))) change?.nodeIds.add(nodeId);
    });
  }
  return [...changes]
    .filter(([, { names }]) => names.length > 0)
    .map(([{ level, text }, { names, nodeIds }]) => {
      const fields = { count: names.length, partitions: names.slice(0, namesMax) };
      return { level, text, fields: nodeIds.size > 0 ? { ...fields, nodeIds: [...nodeIds] } : fields };
    });
}

function isUncleanElection(before: PartitionImage, after: PartitionImage): boolean {
  return after.uncleanEpoch > before.leaderEpoch && after.leader !== noNode;
}

function hasNoCandidate({ isr, elr, lastKnownElr }: PartitionImage): boolean {
  return isr.length + elr.length + lastKnownElr.length === 0;
}

// Builds the status of a mirror, which copies topics from another Kafka cluster, the *source*. service.ts calls it for `millrace
// mirror list` and `status`. Everything that it says about the source is looked up for each request, so it is never an old
// report.
//
// A *link* is a mirror that keeps the source's offsets, so that clients can *cut over*: move to this cluster. Its status also
// says whether that is safe now (cut-over.ts). A *promotion* ends a link and makes its topics writable. In the states `promoting`
// and `promoted`, the source is no longer asked. A partition is *pending* if the source has it but this cluster does not yet, and
// *stopped* if an error keeps it from being copied until an operator acts.

import { coalesced, unlessAborted } from '@millrace/common/async';
import type { Clock } from '@millrace/common/clock';
import type {
  CutOverReason,
  MirroredPartition,
  MirrorProblem,
  MirrorStatus,
  MirrorSummary,
} from '@millrace/protocol/admin/mirror';
import type { SourceMetadata } from '../../../kafka-client/cluster.js';
import type { MirrorPorts } from '../ports.js';
import type { Definition, MirrorStore } from '../store.js';
import { assessCutOver, type Comparison, orUnknown, type Progress } from './cut-over.js';
import { GroupSync } from './group-sync.js';
import { findHiddenTopics, findPending, lookedUp, lookUpProgress } from './progress.js';
import { canContinue } from './recovery.js';
import { SchemaSync } from './schema-sync.js';
import { compareAcls, compareQuotas, compareUsers } from './security-sync.js';

const lookUpTimeoutMs = 5_000;
const comparisonTimeoutMs = 20_000;
const partitionsShownMax = 1_000;
const problemsMax = 100;
/** More partitions than this with the same problem are shown as one. */
const repeatsMax = 3;

export function summaryOf(store: MirrorStore, mirror: Definition): MirrorSummary {
  const { name, mode, state, source, sourceClusterId, topics } = mirror;
  const partitions = store.partitionsOf(mirror);
  const stoppedCount = state === 'promoted' ? 0 : partitions.filter((each) => store.partition(each).stop !== undefined).length;
  return {
    name,
    mode,
    state,
    bootstrap: source.bootstrap,
    sourceClusterId,
    topics,
    partitionsCount: partitions.length,
    stoppedCount,
  };
}

const hasSource = ({ state }: Definition) => state !== 'promoting' && state !== 'promoted';

const lookUpMetadata = ({ clock, source }: MirrorPorts) => lookedUp(inTime(clock, lookUpTimeoutMs, () => source.metadata()));

/** Like `summaryOf`, and also counts the source's partitions that have no copy yet. */
export async function lookUpSummary(store: MirrorStore, mirror: Definition, portsOf: () => MirrorPorts): Promise<MirrorSummary> {
  if (!hasSource(mirror)) return { ...summaryOf(store, mirror), pendingCount: 0 };
  const ports = portsOf();
  const metadata = await lookUpMetadata(ports);
  const summary = summaryOf(store, mirror);
  if (!metadata.ok) return summary;
  const { pending, unlisted } = findPending(ports, metadata.value);
  const pendingCount = unlisted.length === 0 ? pending.length : undefined;
  return { ...summary, partitionsCount: summary.partitionsCount + pending.length, pendingCount };
}

/** Looks up one mirror's status. Only one lookup runs at a time, so that many requests do not multiply the source's load. */
export class StatusLookup {
  readonly #ports: MirrorPorts;
  readonly #groups: GroupSync;
  readonly #schemas: SchemaSync;
  readonly get = coalesced(() => this.#lookUp());

  constructor(ports: MirrorPorts) {
    this.#ports = ports;
    this.#groups = new GroupSync(ports);
    this.#schemas = new SchemaSync(ports);
  }

  async #lookUp(): Promise<MirrorStatus> {
    const ports = this.#ports;
    const { clock, store } = ports;
    const current = () => ({ ...ports.mirror, state: store.stateOf(ports.mirror) ?? ports.mirror.state });
    if (!hasSource(current())) return finalStatus(store, current(), problemsOf(ports));
    const within = <T>(lookUp: Promise<T>) => inTime(clock, lookUpTimeoutMs, () => lookUp);
    const listed = await lookUpMetadata(ports);
    const progress = await lookUpProgress(ports, listed, within);
    const isLink = ports.mirror.mode === 'link';
    const comparisons = isLink && listed.ok ? await this.#compare(listed.value, progress) : [];
    const problems = problemsOf(ports);
    // A promotion that has finished meanwhile has closed the connections to the source.
    if (!hasSource(current())) return finalStatus(store, current(), problems);
    const { partitions, pendingCount, lag } = progress;
    return {
      ...summaryOf(store, current()),
      partitionsCount: partitions.length,
      pendingCount,
      lag,
      cutOver: isLink ? assessCutOver(ports, progress, problems, comparisons) : undefined,
      partitions: mostUrgent(partitions),
      problems: condensed(problems),
    };
  }

  async #compare(metadata: SourceMetadata, progress: Progress): Promise<readonly Comparison[]> {
    const within: ComparisonLimit = (compare) => inTime(this.#ports.clock, comparisonTimeoutMs, compare);
    const comparing = within((signal) => this.#groups.compare(metadata, progress, signal));
    const groups = orUnknown('group-offsets', true, comparing);
    const settings = await compareSettings(this.#ports, this.#schemas, metadata, within);
    return [await groups, ...settings];
  }
}

/** The status of a mirror that no longer uses its source. */
export function finalStatus(store: MirrorStore, mirror: Definition, problems: readonly MirrorProblem[] = []): MirrorStatus {
  const shown = mirror.state === 'promoted' ? [] : condensed(problems);
  return { ...summaryOf(store, mirror), pendingCount: 0, partitions: [], problems: shown };
}

/** Applies the caller's time limit to a comparison. */
type ComparisonLimit = (compare: (signal?: AbortSignal) => Promise<Comparison>) => Promise<Comparison>;

/** Compares a link's ACLs, quotas, users and schemas with the source's, and looks for topics that its ACLs hide. */
export function compareSettings(
  ports: MirrorPorts,
  schemas: SchemaSync,
  metadata: SourceMetadata,
  within: ComparisonLimit = (compare) => compare(),
): Promise<readonly Comparison[]> {
  const { acls = false, quotas = false } = ports.mirror;
  const check = (reason: CutOverReason, isCopied: boolean, compare: Parameters<ComparisonLimit>[0]) =>
    orUnknown(reason, isCopied, within(compare));
  return Promise.all([
    check('partitions', false, () => findHiddenTopics(ports, metadata)),
    check('acls', acls, () => compareAcls(ports, metadata)),
    check('quotas', quotas, () => compareQuotas(ports, metadata)),
    check('users', false, () => compareUsers(ports, metadata)),
    check('schemas', true, (signal) => schemas.compare(metadata, signal)),
  ]);
}

/** Rejects after the timeout, and then aborts the signal so that the work stops. */
function inTime<T>(clock: Clock, timeoutMs: number, work: (signal: AbortSignal) => Promise<T>): Promise<T> {
  const controller = new AbortController();
  const cancel = clock.after(timeoutMs, () => controller.abort(new Error(`no result within ${timeoutMs / 1000} s`)));
  return unlessAborted(work(controller.signal), controller.signal).finally(cancel);
}

function mostUrgent(partitions: readonly MirroredPartition[]): readonly MirroredPartition[] {
  const urgency = ({ lag = Number.MAX_SAFE_INTEGER }: MirroredPartition) => lag;
  return partitions
    .toSorted((a, b) => Number(b.isStopped) - Number(a.isStopped) || urgency(b) - urgency(a))
    .slice(0, partitionsShownMax)
    .sort((a, b) => a.topic.localeCompare(b.topic) || a.partition - b.partition);
}

/** The stored problems of a mirror's partitions, and those that the live nodes report. */
export function problemsOf({ cluster, mirror, store }: MirrorPorts): readonly MirrorProblem[] {
  const accept = `to go on regardless, run millrace mirror resume ${mirror.name} --accept-loss`;
  const recopy = 'to copy the topic anew, delete it here';
  const stored = store.partitionsOf(mirror).flatMap((each): MirrorProblem[] => {
    const { topic, partition } = each;
    const { stop, warning } = store.partition(each);
    if (stop !== undefined)
      return [{ kind: 'stopped', topic, partition, message: `${stop.message}; ${canContinue(mirror, stop) ? accept : recopy}` }];
    return warning === undefined ? [] : [{ kind: 'warning', topic, partition, message: `${warning}; ${recopy}; ${accept}` }];
  });
  const live = cluster.view.nodes.filter(({ state }) => state !== 'fenced');
  return [...stored, ...live.flatMap(({ nodeId }) => store.report(mirror, nodeId).problems)];
}

/** Merges the repetitions of a passing problem, such as an unreachable source, and keeps the first 100. */
export function condensed(problems: readonly MirrorProblem[]): readonly MirrorProblem[] {
  const merged = [...Map.groupBy(problems, ({ message }) => message)].flatMap(([message, same]): readonly MirrorProblem[] => {
    const general = same.find(({ topic }) => topic === undefined);
    if (general !== undefined) return [general];
    const ofTopics = [...Map.groupBy(same, ({ topic }) => topic)];
    return ofTopics.flatMap(([topic, ofTopic]) =>
      ofTopic.length > repeatsMax && ofTopic[0]?.kind === 'retrying' ? [{ kind: 'retrying', topic, message }] : ofTopic,
    );
  });
  return merged.slice(0, problemsMax);
}

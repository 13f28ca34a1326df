// The part of a mirror that only one node runs. A mirror copies topics from another cluster, the source. A link keeps their
// offsets, so that clients can cut over to this cluster, and an aggregate produces the records again (../store.ts).
//
// Every few seconds, a round creates the missing topics and measures the lag. For a link it also copies group offsets, and
// decides whether a cut-over would be safe. "Settings" are the ACLs, quotas and schemas. A promotion ends a link and makes its
// topics writable. While it is `draining`, the rounds continue until one finds the cut-over safe, and promotion.ts does the rest.

import { ok } from '@millrace/common/result';
import { Semaphore } from '@millrace/common/semaphore';
import { type CutOver, copiesSettings, type MirrorProblem, type MirrorState } from '@millrace/protocol/admin/mirror';
import { messageOf } from '../errors.js';
import { PeriodicTask } from '../periodic-task.js';
import type { MirrorPorts } from '../ports.js';
import type { SourceActivity } from '../store.js';
import { assessCutOver, type Comparison, orUnknown, type Progress } from './cut-over.js';
import { GroupSync } from './group-sync.js';
import { ActivityWatch, lookUpProgress } from './progress.js';
import { endDraining, finishPromotion } from './promotion.js';
import { SchemaSync } from './schema-sync.js';
import { compareSettings, problemsOf } from './status.js';
import { TopicSync } from './topic-sync.js';

const syncIntervalMs = 3_000;
const drainIntervalMs = 1_000;
/** After reading the source's settings, the coordinator waits this many times as long as that took. */
const settingsPauseFactor = 5;
/** The longest such pause. It also applies if the mirror copies no settings, and so reads them only for the metrics. */
const settingsIntervalMsMax = 30_000;
/** The metrics treat the result of a round as unknown after this time. */
const resultLifetimeMs = 30_000;

/** What a round found. An aggregate has no `cutOver`, and neither has a link until its settings have been compared. */
interface RoundResult {
  readonly progress: Progress;
  readonly cutOver: CutOver | undefined;
  readonly atMs: number;
}

const toProblems = (error: unknown): readonly MirrorProblem[] => [{ kind: 'retrying', message: messageOf(error) }];

async function copyAll(comparisons: readonly Comparison[]): Promise<readonly MirrorProblem[]> {
  return (await Promise.all(comparisons.map((each) => each.copy?.().catch(toProblems) ?? []))).flat();
}

/** A mirror's cluster-wide work: topics, group offsets, settings and the promotion. It runs on the leader of `__mirrors`. */
export class Coordinator {
  /** Whether the source's topics are still receiving records. ../runner.ts stores it, for the status on every node. */
  activity: SourceActivity | undefined;
  readonly #ports: MirrorPorts;
  readonly #topics: TopicSync;
  readonly #groups: GroupSync;
  readonly #schemas: SchemaSync;
  readonly #watch = new ActivityWatch();
  readonly #sync: PeriodicTask;
  /** Copies ACLs, quotas and schemas. It is a task of its own, so that a large registry never delays group offsets. */
  readonly #settingsSync: PeriodicTask;
  /**
   * Finishes a promotion. An operator can force one without `draining`, typically because the source is gone. So it is a task of
   * its own, which never waits for a request to the source.
   */
  readonly #promotion: PeriodicTask;
  #problems: readonly MirrorProblem[] = [];
  #settingsProblems: readonly MirrorProblem[] = [];
  /** The last comparison of the settings. */
  #settings: readonly Comparison[] | undefined;
  readonly #settingsSyncs = new Semaphore(1);
  #settingsIntervalMs = syncIntervalMs;
  #result: RoundResult | undefined;

  constructor(ports: MirrorPorts) {
    const onError = (error: unknown) => {
      this.#problems = toProblems(error);
      this.#result = undefined;
    };
    this.#ports = ports;
    this.#topics = new TopicSync(ports);
    this.#groups = new GroupSync(ports);
    this.#schemas = new SchemaSync(ports);
    this.#sync = new PeriodicTask(ports.clock, () => this.#runRound(), onError);
    this.#settingsSync = new PeriodicTask(ports.clock, async () => void (await this.#syncSettings()), onError);
    this.#promotion = new PeriodicTask(ports.clock, () => finishPromotion(ports), onError);
  }

  get problems(): readonly MirrorProblem[] {
    return [...this.#problems, ...this.#settingsProblems];
  }

  /** Undefined if the last round has failed or is too long ago, or if the mirror is not copying. */
  get result(): RoundResult | undefined {
    const { clock, mirror, store } = this.#ports;
    const isFresh = this.#result !== undefined && clock.monotonicMs() - this.#result.atMs < resultLifetimeMs;
    return isFresh && store.isActive(mirror) ? this.#result : undefined;
  }

  tick(state: MirrorState): void {
    if (state === 'running' && this.#ports.mirror.mode === 'link') this.#settingsSync.startIfDue(this.#settingsIntervalMs);
    if (state === 'running') this.#sync.startIfDue(syncIntervalMs);
    else if (state === 'draining') this.#sync.startIfDue(drainIntervalMs);
    else if (state === 'promoting') this.#promotion.startIfDue(0);
    else {
      this.#problems = [];
      this.#settingsProblems = [];
      this.#settings = undefined;
      this.#result = undefined;
    }
  }

  async #runRound(): Promise<void> {
    const ports = this.#ports;
    const { clock, mirror, source, store } = ports;
    await store.sync();
    const isDraining = store.stateOf(mirror) === 'draining';
    const metadata = await source.metadata();
    const ofTopics = await this.#topics.run(metadata);
    // Normally the last result of `#settingsSync` is recent enough. This round may end the draining, though, so it then compares
    // the settings itself. The source's end offsets are read afterwards, so that they include what was written during that
    // comparison.
    const settings = isDraining ? await this.#syncSettings() : this.#settings;
    const startMs = clock.monotonicMs();
    const progress = await lookUpProgress(ports, ok(metadata));
    const activity = this.#watch.update(progress, startMs, clock.monotonicMs());
    const groups =
      mirror.mode === 'link' ? [await orUnknown('group-offsets', true, this.#groups.compare(metadata, progress))] : [];
    const ofGroups = await copyAll(groups);
    this.#problems = [...ofTopics, ...ofGroups];
    if (mirror.mode === 'link') this.activity = activity;
    const cutOver =
      settings && assessCutOver(ports, progress, [...this.#problems, ...problemsOf(ports)], [...groups, ...settings]);
    this.#result = { progress, cutOver, atMs: clock.monotonicMs() };
    if (isDraining && cutOver !== undefined) await this.#promoteIfSafe(cutOver, progress);
  }

  async #promoteIfSafe({ obstacles }: CutOver, { endsDigest }: Progress): Promise<void> {
    const ports = this.#ports;
    const reasons = obstacles.map(({ reason }) => reason);
    const ignored: readonly string[] = ports.store.mirror(ports.mirror.name)?.ignore ?? [];
    if (reasons.some((reason) => !ignored.includes(reason))) return;
    // Comparing the groups can take long, so the source's partitions and ends are looked up once more.
    const last = await lookUpProgress(ports, ok(await ports.source.metadata()));
    if (last.findings.length === 0 && last.endsDigest === endsDigest) await endDraining(ports, reasons);
  }

  /** Runs after any previous call has ended, so that an older reading of the source is never written last. */
  #syncSettings(): Promise<readonly Comparison[]> {
    const { clock, mirror, source } = this.#ports;
    return this.#settingsSyncs.run(async () => {
      const startMs = clock.monotonicMs();
      const settings = await compareSettings(this.#ports, this.#schemas, await source.metadata());
      const pauseMs = copiesSettings(mirror) ? settingsPauseFactor * (clock.monotonicMs() - startMs) : settingsIntervalMsMax;
      this.#settingsIntervalMs = Math.min(settingsIntervalMsMax, Math.max(syncIntervalMs, pauseMs));
      this.#settings = settings;
      this.#settingsProblems = await copyAll(settings);
      return settings;
    });
  }
}

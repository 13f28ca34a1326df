import { isDeepStrictEqual } from 'node:util';
import type { MirrorProblem, MirrorState } from '@millrace/protocol/admin/mirror';
import { messageOf } from '../errors.js';
import { PeriodicTask } from '../periodic-task.js';
import type { MirrorPorts } from '../ports.js';
import { GroupSync } from './group-sync.js';
import { checkDrained, endDraining, finishPromotion } from './promotion.js';
import { TopicSync } from './topic-sync.js';

const syncIntervalMs = 3_000;
/** The source must receive no records for this long before a planned promotion goes ahead. */
const drainIntervalMs = 1_000;

/** A mirror's cluster-wide work: topics, group offsets and the promotion. It runs on the leader of `__mirrors`. */
export class Coordinator {
  problems: readonly MirrorProblem[] = [];
  readonly #ports: MirrorPorts;
  readonly #topics: TopicSync;
  readonly #groups: GroupSync;
  readonly #sync: PeriodicTask;
  /** A task of its own, so that a forced promotion never waits for a request to a source that is gone. */
  readonly #promotion: PeriodicTask;
  /** The partitions' ends, if the last round found nothing in the way of a promotion. */
  #drainedEnds: ReadonlyMap<string, number> | undefined;

  constructor(ports: MirrorPorts) {
    const onError = (error: unknown) => {
      this.problems = [{ kind: 'retrying', message: messageOf(error) }];
    };
    this.#ports = ports;
    this.#topics = new TopicSync(ports);
    this.#groups = new GroupSync(ports);
    this.#sync = new PeriodicTask(ports.clock, () => this.#runRound(), onError);
    this.#promotion = new PeriodicTask(ports.clock, () => finishPromotion(ports), onError);
  }

  tick(state: MirrorState): void {
    if (state === 'running') this.#sync.startIfDue(syncIntervalMs);
    else if (state === 'draining') this.#sync.startIfDue(drainIntervalMs);
    else if (state === 'promoting') this.#promotion.startIfDue(0);
    else this.problems = [];
  }

  async #runRound(): Promise<void> {
    const { mirror, source, store } = this.#ports;
    const previousEnds = this.#drainedEnds;
    this.#drainedEnds = undefined;
    await store.sync();
    const isDraining = store.stateOf(mirror) === 'draining';
    const metadata = await source.metadata();
    const ofTopics = await this.#topics.run(metadata);
    const problems = mirror.mode === 'link' ? ofTopics.concat(await this.#groups.run(metadata, isDraining)) : ofTopics;
    const drained = isDraining ? await checkDrained(this.#ports, metadata) : undefined;
    this.problems = problems.concat(drained?.obstacles ?? []);
    if (drained === undefined || drained.obstacles.length > 0 || problems.some(({ kind }) => kind !== 'warning')) return;
    this.#drainedEnds = drained.ends;
    if (isDeepStrictEqual(previousEnds, drained.ends)) await endDraining(this.#ports);
  }
}

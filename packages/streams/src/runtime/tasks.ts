import type { Subtopology } from '../contract.js';
import { ActiveTask, type ActiveTaskHost } from './active-task.js';
import type { Input } from './assignment.js';
import { AssignmentChangedError } from './context.js';
import type { TaskStatus } from './metrics.js';
import { changelogsOf, Restorer, taskIdOf } from './restorer.js';

// Creates and closes the tasks of an instance (one process of a streams application) as its partitions change. An active task
// processes records. A standby task only follows the changelogs of a task that runs elsewhere, so that it can take over quickly.
//
// The stores of all active tasks share the memory that the option `cacheSize` allows. After a commit, if they use more than 80%
// of it, they shrink to 50%. The rest is room for the changes until the next commit.

const standbyIntervalMs = 500;

interface Standby {
  readonly restorer: Restorer;
  readonly stop: AbortController;
}

/** The active and standby tasks of an instance, and the cache that they share. A task is never both at once. */
export class Tasks {
  readonly active = new Map<string, ActiveTask>();
  readonly #standbys = new Map<string, Standby>();
  readonly #host: ActiveTaskHost;
  #areStandbysClosed = false;

  constructor(host: ActiveTaskHost) {
    this.#host = host;
  }

  get statuses(): readonly TaskStatus[] {
    const standbys = [...this.#standbys].map(([id, { restorer }]): TaskStatus => {
      return { id, state: 'standby', lag: restorer.remainingOffsets };
    });
    return [...[...this.active.values()].map(({ status }) => status), ...standbys];
  }

  get cacheSize(): number {
    let size = 0;
    for (const { stores } of this.active.values()) for (const store of stores.values()) size += store.size;
    return size;
  }

  /** Creates the tasks whose partitions are all assigned. */
  addAssigned(): void {
    const { assignment, context } = this.#host;
    for (const { topic, partition } of assignment.inputs) {
      if (partition >= context.topics.partitionCount(topic)) throw new AssignmentChangedError(`${topic} has new partitions`);
      const subtopology = context.plan.subtopologies.find(({ sourceTopics }) => sourceTopics.includes(topic)) as Subtopology;
      const id = taskIdOf(subtopology, partition);
      const inputs = subtopology.sourceTopics
        .filter((each) => partition < context.topics.partitionCount(each))
        .map((each) => assignment.find({ topic: each, partition }));
      if (this.active.has(id) || !inputs.every((input): input is Input => input?.isRevoked === false)) continue;
      this.#stopStandby(id);
      this.active.set(id, new ActiveTask(subtopology, partition, inputs, this.#host));
    }
  }

  startRestored(): void {
    for (const task of this.active.values()) if (!task.isRunning) task.startIfRestored(this.#cacheSpace);
  }

  closeActive(isClosed: (task: ActiveTask) => boolean): void {
    for (const task of [...this.active.values()].filter(isClosed)) {
      task.close();
      this.active.delete(task.id);
    }
  }

  /** Keeps copies of the state of the tasks with these partition numbers. */
  setStandbys(partitions: readonly number[]): void {
    if (this.#areStandbysClosed) return;
    const { context, onFailed } = this.#host;
    const wanted = new Set<string>();
    for (const subtopology of context.plan.subtopologies.filter(({ stores }) => stores.length > 0)) {
      for (const partition of partitions.filter((each) => each < context.topics.taskCount(subtopology))) {
        const id = taskIdOf(subtopology, partition);
        wanted.add(id);
        if (this.active.has(id) || this.#standbys.has(id)) continue;
        const stop = new AbortController();
        const restorer = new Restorer(context, id, changelogsOf(subtopology, partition), stop.signal);
        restorer.follow(standbyIntervalMs).catch(onFailed);
        this.#standbys.set(id, { restorer, stop });
      }
    }
    for (const id of this.#standbys.keys()) if (!wanted.has(id)) this.#stopStandby(id);
  }

  closeStandbys(): void {
    this.setStandbys([]);
    this.#areStandbysClosed = true;
  }

  /** Divides the cache among the stores after a commit. The largest stores shrink first, so that small ones stay fully cached. */
  balanceCache(): void {
    const { settings, metrics } = this.#host.context;
    const stores = [...this.active.values()].flatMap((task) => [...task.stores.values()]).sort((a, b) => a.size - b.size);
    if (this.cacheSize > 0.8 * settings.cacheSize) {
      let space = settings.cacheSize / 2;
      for (const [index, store] of stores.entries()) {
        store.shrinkTo(space / (stores.length - index));
        space -= store.size;
      }
    } else {
      const space = this.#cacheSpace / stores.length;
      for (const store of stores) store.loadIfSmall(store.size + space);
    }
    metrics.cacheSize.set(this.cacheSize);
  }

  get #cacheSpace(): number {
    return Math.max(0, this.#host.context.settings.cacheSize / 2 - this.cacheSize);
  }

  #stopStandby(id: string): void {
    this.#standbys.get(id)?.stop.abort();
    this.#standbys.delete(id);
  }
}

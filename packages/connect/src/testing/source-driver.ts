import type { RawConfig } from '../api/config.js';
import type { SourceRecord } from '../api/records.js';
import type { SourceBatch, SourceConnector, SourceOffset } from '../api/source.js';
import { offsetLookup, type StoredOffsets, sourcePartitionKey } from '../data/offsets.js';
import { withPlainData } from '../transforms/chain.js';
import { parseSettings, TaskObservations, type TestOptions, testContext } from './context.js';

interface RunningSource {
  readonly batches: AsyncIterator<SourceBatch>;
  readonly controller: AbortController;
  readonly commitListeners: ((offsets: readonly SourceOffset[]) => void)[];
  readonly uncommitted: Map<string, SourceOffset>;
}

/** Runs one task of a source. The test decides when its offsets are committed and when it restarts. */
export class SourceTestDriver {
  readonly observed = new TaskObservations();
  readonly #connector: SourceConnector;
  readonly #settings: RawConfig;
  readonly #options: TestOptions;
  /** The committed offsets. They are kept as JSON text, as in a topic, so that a test notices values that JSON cannot hold. */
  readonly #committed = new Map<string, string>();
  #task: RunningSource | undefined;

  constructor(connector: SourceConnector, settings: RawConfig, options: TestOptions = {}) {
    this.#connector = connector;
    this.#settings = settings;
    this.#options = options;
  }

  get committedOffsets(): StoredOffsets {
    return [...this.#committed.values()].map((text) => JSON.parse(text));
  }

  /**
   * Reads one batch, and more until it has `count` records or the source ends. It starts the task if that is not running.
   * At a record that has a `problem`, it stops the task and throws.
   */
  async read(count = 1): Promise<readonly SourceRecord[]> {
    this.#task ??= await this.#start();
    const { batches, uncommitted } = this.#task;
    const records: SourceRecord[] = [];
    do {
      const next = await batches.next();
      if (next.done) break;
      for (const record of next.value.records) {
        if (record.problem !== undefined) {
          await this.stop();
          throw new Error(record.problem);
        }
        records.push(withPlainData(record));
      }
      for (const offset of next.value.offsets) uncommitted.set(sourcePartitionKey(offset.partition), offset);
    } while (records.length < count);
    return records;
  }

  /** Commits the offsets of all batches that have been read. */
  commit(): void {
    if (this.#task === undefined) return;
    const { uncommitted, commitListeners } = this.#task;
    for (const [key, entry] of uncommitted) {
      if (entry.offset === null) this.#committed.delete(key);
      else this.#committed.set(key, JSON.stringify(entry));
    }
    for (const listener of commitListeners) listener([...uncommitted.values()]);
    uncommitted.clear();
  }

  /** Stops the task and discards what is not committed, as a crash would. The next `read` resumes at the committed offsets. */
  async stop(): Promise<void> {
    const task = this.#task;
    this.#task = undefined;
    task?.controller.abort();
    await task?.batches.return?.();
  }

  async #start(): Promise<RunningSource> {
    const config = await parseSettings(this.#connector.config, this.#settings);
    const controller = new AbortController();
    const commitListeners: RunningSource['commitListeners'] = [];
    const batches = this.#connector.read({
      ...testContext(config, this.#options, controller.signal, this.observed),
      ...offsetLookup(this.committedOffsets),
      starting: (activity) => {
        this.observed.starting = activity;
      },
      onCommit: (listener) => void commitListeners.push(listener),
    });
    return { batches: batches[Symbol.asyncIterator](), controller, commitListeners, uncommitted: new Map() };
  }
}

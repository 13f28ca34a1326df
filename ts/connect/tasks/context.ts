import type { Client } from '../../sdk/node/index.js';
import type { ConfigOf, Fields } from '../api/config.js';
import type { Logger, TaskContext } from '../api/connector.js';
import type { ConfigEnvironment } from '../config/connector-config.js';
import type { ConfigStore, StoredConnector } from '../storage/config-store.js';
import type { OffsetStore } from '../storage/offset-store.js';
import type { StatusStore } from '../storage/status-store.js';
import type { TaskHealth } from './health.js';

/** What the parts of one worker share. */
export interface WorkerContext extends ConfigEnvironment {
  readonly workerId: string;
  readonly client: Client;
  readonly configs: ConfigStore;
  readonly offsets: OffsetStore;
  readonly statuses: StatusStore;
  readonly log: Logger;
  /** Whether the cluster requires logins. */
  isSecured(): boolean;
}

/** One run of a task, from its start until it fails or stops. */
export interface Attempt<Config> {
  readonly worker: WorkerContext;
  readonly stored: StoredConnector;
  readonly config: Config;
  readonly context: TaskContext<ConfigOf<Fields>>;
  readonly health: TaskHealth;
  /** The size of a source's batches. It outlasts the attempt, and shrinks when the task meets a topic with a lower limit. */
  readonly batching: { sizeMax: number };
  /** Reports the first failure, and aborts `context.signal`. */
  fail(error: unknown): void;
  /** Records that the task has read or written a topic. */
  useTopic(topic: string): void;
}

export interface TaskRunner {
  /** Resolves when the task has finished, or has stopped after its signal aborted. */
  run(): Promise<void>;
  /** Releases the producer or consumer, even if the connector's code is stuck. */
  destroy(): void;
}

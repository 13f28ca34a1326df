// Log compaction for the whole node. A *pass* reads one partition's closed segments, and writes new ones without the replaced
// records. scheduler.ts picks the partition, and native code runs the pass on a thread of pool.ts, so the data threads keep
// serving. This file connects the two, and sets each pass's limits on memory and disk space.

import type { Clock } from '@millrace/common/clock';
import type { PartitionName, TopicId } from '@millrace/protocol/ids';
import type { BrokerConfig } from '../../model/config/broker-config.js';
import { cleanerDefaults } from '../../model/config/sizing.js';
import { cancelCleaning, type PassLimits } from '../../native/cleaning.js';
import { diskSpace } from '../../native/system-files.js';
import { CleanerPool } from './pool.js';
import type { CleanerReporter } from './reporter.js';
import { type CleanedShard, CleanerScheduler } from './scheduler.js';

/** The node's log cleaner: the scheduler on the cluster thread, and the pool on which passes run. */
export class LogCleaner {
  readonly #pool: CleanerPool;
  readonly #scheduler: CleanerScheduler;

  /**
   * `onDriveOf` runs a pass, which it gives the replica's data directory. `onFailed` is called when a pass fails, because the log
   * may be damaged.
   */
  constructor(
    config: BrokerConfig,
    clock: Clock,
    shards: readonly CleanedShard[],
    reporter: CleanerReporter,
    onDriveOf: <T>(name: PartitionName, pass: (data: string) => Promise<T>) => Promise<T>,
    onFailed: (name: PartitionName) => void,
  ) {
    const threadsCount = settingOf(config, 'log.cleaner.threads');
    this.#pool = new CleanerPool(threadsCount);
    this.#scheduler = new CleanerScheduler(
      {
        clock,
        shards,
        run: (planId, log) => onDriveOf(log, (data) => this.#pool.run({ planId, limits: limitsOf(config, data) })),
        cancel: cancelCleaning,
        onSurvey: (logs, uncleanableCount) => reporter.onSurvey(logs, uncleanableCount),
        onPass: (pass) => {
          reporter.onPass(pass);
          if (pass.report.outcome === 'failed') onFailed(pass.log);
        },
      },
      { threadsCount, backoffMs: config['log.cleaner.backoff.ms'] },
    );
  }

  start(): void {
    this.#scheduler.start();
  }

  forgetTopic(topicId: TopicId): void {
    this.#scheduler.forgetTopic(topicId);
  }

  /** Must complete before the shards close. */
  async stop(): Promise<void> {
    await this.#scheduler.stop();
    await this.#pool.close();
  }
}

const settingOf = (config: BrokerConfig, name: keyof ReturnType<typeof cleanerDefaults>) =>
  config[name] ?? cleanerDefaults(config)[name];

/**
 * The passes together may take half of the free disk space, after setting 1 % of the disk, at most 1 GiB, aside. They go on while
 * produce is rejected for a full disk, because they free space. The last 4 MiB are never set aside: on a full disk, the node
 * releases a few MiB of reserved space so that the topics of offsets and transactions can be compacted.
 */
function limitsOf(config: BrokerConfig, data: string): PassLimits {
  const threadsCount = settingOf(config, 'log.cleaner.threads');
  const space = diskSpace(data);
  const { freeSize, totalSize } = space.ok ? space.value : { freeSize: 0, totalSize: 0 };
  const usable = Math.max(Math.min(freeSize, 4 << 20), freeSize - Math.min(totalSize / 100, 2 ** 30));
  return {
    mapSizeMax: settingOf(config, 'log.cleaner.dedupe.buffer.size') / threadsCount,
    outputSizeMax: usable / 2 / threadsCount,
  };
}

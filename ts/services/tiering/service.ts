// Assembles the tier service, which moves closed segments to a bucket and reads them back. See docs/internals/tiered-storage.md.
//
// The catalog (catalog.ts) says what the bucket holds. manager.ts compares it with the local logs in periodic rounds, and starts
// uploads (uploader.ts) and deletions (collector.ts). reader.ts serves the offsets that are no longer on disk.

import { sleep } from '@millrace/common/async';
import { failed, ok } from '@millrace/common/result';
import { type ObjectStore, S3Client } from '@millrace/common/s3/client';
import { S3Error } from '@millrace/common/s3/errors';
import { s3SettingsOf } from '@millrace/common/s3/settings';
import type { PartitionName } from '@millrace/protocol/ids';
import { remoteSegmentsTopic } from '@millrace/protocol/internal-topics';
import type { CopyInto } from '../../model/ports.js';
import { type RemoteLogs, remoteReadPending } from '../../model/tiering.js';
import type { ServiceContext } from '../service.js';
import { StateTopic } from '../state-topic.js';
import { BackupCatalog } from './backup-catalog.js';
import { Catalog, type Entry, logKeyOf } from './catalog.js';
import type { Decompress } from './loaded-chunk.js';
import { type ManagerPorts, TierManager } from './manager.js';
import { bucketMethods, tierErrorReasons } from './metrics.js';
import type { Activity, TierPorts } from './ports.js';
import { RemoteReader } from './reader.js';
import { folderOf } from './segment-index.js';

/** What the tier service needs from its node, beyond what every service gets. */
export interface TierNode extends Pick<ManagerPorts, 'shards' | 'isDeleted'> {
  readonly decompress: Decompress;
  readonly copy: CopyInto;
}

const logIntervalMs = 60_000;
/** Lets a burst of metadata changes reach the shards, and be handled in one round. */
const roundPauseMs = 50;

export class TierService implements RemoteLogs {
  readonly backupCatalog: BackupCatalog;
  readonly #context: ServiceContext;
  readonly #ports: TierPorts;
  readonly #manager: TierManager;
  readonly #reader: RemoteReader;
  readonly #copy: CopyInto;
  /** When each kind of failure was last logged. */
  readonly #loggedMs = new Map<string, number>();
  #bucket: ObjectStore | undefined;
  /**
   * Whether the catalog's topic has been read to its end. It is compacted, so its beginning alone may describe a state that never
   * existed, and no read is served until then.
   */
  #isLoaded = false;
  #wake: () => void = () => undefined;

  constructor(context: ServiceContext, node: TierNode) {
    const { config, clock, metrics, cluster } = context;
    const catalog = new Catalog();
    this.#context = context;
    this.#copy = node.copy;
    this.#ports = {
      catalog,
      topic: new StateTopic<Entry>(context, remoteSegmentsTopic, (key, entry, previous) => catalog.apply(key, entry, previous)),
      clock,
      metrics,
      bucket: () => this.#openBucket(),
      report: (activity, error) => this.#report(activity, error),
    };
    this.backupCatalog = new BackupCatalog(this.#ports, cluster);
    this.#reader = new RemoteReader(this.#ports, config['remote-storage-cache'], node.decompress);
    this.#manager = new TierManager({
      ...this.#ports,
      ...node,
      uploadBytesPerSecond: () => context.setting('remote.log.manager.copy.max.bytes.per.second'),
      onRecordsLost: (name, from, until) => this.#logLoss(name, from, until),
    });
    cluster.onChange(() => this.#wake());
    void this.#run();
  }

  read: RemoteLogs['read'] = async (range, sizeMax, into) => {
    const result = this.#isLoaded ? this.#reader.read(range, sizeMax) : failed(remoteReadPending);
    if (!result.ok || !('bytes' in result.value)) return result;
    const { length } = result.value.bytes;
    const bytes = into !== undefined && length <= into.length ? into.subarray(0, length) : Buffer.allocUnsafeSlow(length);
    this.#copy(bytes, 0, result.value.bytes);
    return ok({ ...result.value, bytes });
  };

  find: RemoteLogs['find'] = async (...args) => (this.#isLoaded ? this.#reader.find(...args) : failed(remoteReadPending));
  deleteBefore: RemoteLogs['deleteBefore'] = (...args) => this.#manager.deleteBefore(...args);

  async #run(): Promise<never> {
    const { clock, config } = this.#context;
    for (;;) {
      const due = Promise.withResolvers<void>();
      this.#wake = due.resolve;
      await this.#runRound().catch((error) => this.#report('update its metadata', error));
      const cancel = clock.after(config['remote.log.manager.task.interval.ms'], this.#wake);
      await due.promise;
      cancel();
      await sleep(clock, roundPauseMs);
    }
  }

  async #runRound(): Promise<void> {
    this.#reader.dropIdle();
    if (!this.#isLoaded) await this.#ports.topic.sync();
    this.#isLoaded = true;
    await this.#manager.runRound();
  }

  #openBucket(): ObjectStore {
    const { config, clock, metrics } = this.#context;
    const { 'remote-storage': url, 'remote-storage-endpoint': endpoint } = config;
    if (url === undefined)
      throw new S3Error('settings', 'this node has no bucket; start it with --remote-storage s3://BUCKET/PREFIX');
    // Every caller repeats what has failed, so few attempts are enough, and a reader learns of an outage early.
    this.#bucket ??= new S3Client(s3SettingsOf({ url, endpoint }, process.env, { trustedEndpoints: [endpoint] }), {
      attemptsMax: 3,
      onStall: (error) => this.#report('finish a request', error),
      wallMs: () => clock.wallMs(),
      onAttempt: (method) => metrics.counter('requests', (bucketMethods as readonly string[]).indexOf(method)).add(),
    });
    return this.#bucket;
  }

  #report(activity: Activity, error: unknown): void {
    const { metrics, clock, log } = this.#context;
    const reason = error instanceof S3Error ? error.kind : 'cluster';
    metrics.counter('errors', tierErrorReasons.indexOf(reason)).add();
    const key = `${activity}/${reason}`;
    if (clock.monotonicMs() - (this.#loggedMs.get(key) ?? Number.NEGATIVE_INFINITY) < logIntervalMs) return;
    this.#loggedMs.set(key, clock.monotonicMs());
    log.warn({ reason }, `tiered storage could not ${activity} and will retry: ${(error as Error).message}`);
  }

  #logLoss(name: PartitionName, from: number, until: number): void {
    const { cluster, log } = this.#context;
    const topic = cluster.view.topicById(name.topicId)?.name;
    log.error(
      { topic, partition: name.partition, from, until, folder: folderOf(logKeyOf(name)) },
      "the leader's log does not continue the log in the bucket, as after an unclean election; the earlier records at these offsets are no longer served, and their objects stay in the bucket",
    );
  }
}

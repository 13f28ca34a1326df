// Connects the code that makes, restores, verifies and prunes backups to a running node. It supplies the node's encryption keys,
// S3 credentials and tiered storage. service.ts calls it for each *job*, which is one such operation.
//
// One node runs a backup, but all upload. That node sends each node a *share*, the list of partitions that it is to upload, and
// then polls it for reports (../create/share.ts). This file is also the receiving side of those calls.

import { setMaxListeners } from 'node:events';
import { createAdminClient } from '@millrace/client/internal/admin/client';
import { errorForName } from '@millrace/client/internal/core/errors';
import { sendWith } from '@millrace/client/internal/http/client';
import { S3Error, s3ErrorKinds } from '@millrace/common/s3/errors';
import type { S3Access } from '@millrace/common/s3/settings';
import type { BackupBucket, BackupList, BackupRequests } from '@millrace/protocol/admin/backup';
import type { ServiceContext } from '../../service.js';
import type { BackupCatalog } from '../../tiering/backup-catalog.js';
import { backupSettingsOf, connectBuckets } from '../bucket/connection.js';
import { Keyring } from '../bucket/encryption.js';
import { findManifests, listBackups, readManifest, summaryOf } from '../bucket/manifest.js';
import { pruneBackups } from '../bucket/prune.js';
import { verifyBackup } from '../bucket/verify.js';
import { ClusterClient } from '../cluster-client.js';
import { createBackup } from '../create/create.js';
import { type ReportRequest, type Share, type ShareApi, type ShareReport, Shares } from '../create/share.js';
import type { ClusterTier } from '../create/tiered-records.js';
import { firstRetryNotifier, type Job, JobProgress } from '../job.js';
import { restoreBackup } from '../restore/restore.js';
import type { JobControl, JobResults } from './jobs.js';

/** The methods that the node which runs a backup calls on every node. */
export interface ShareService {
  startShare(bucket: BackupBucket, share: Share, limit: Pick<ReportRequest, 'maxBytesPerSecond'>): Promise<void>;
  reportShare(request: ReportRequest): Promise<ShareReport>;
}

/** Less than the time for which a client waits. */
const listMsMax = 110_000;

export class NodeEngine implements ShareService {
  readonly #context: ServiceContext;
  readonly #shares: Shares;

  constructor(context: ServiceContext) {
    this.#context = context;
    this.#shares = new Shares(
      () => context.setting('backup.upload.max.bytes.per.second'),
      (size) => context.metrics.counter('uploaded').add(size),
    );
  }

  /** Rejects a location that is invalid, or that this node's credentials must not be used for. */
  check(bucket: BackupBucket): void {
    try {
      backupSettingsOf(bucket, this.#accessFor(bucket));
    } catch (error) {
      throw errorForName('invalid-request', (error as Error).message);
    }
  }

  /** Old backups are pruned only once the new one has passed its check. */
  create(request: BackupRequests['create'], control: JobControl): Promise<JobResults> {
    const { url, endpoint, region, credentials, full: isFull, maxBytesPerSecond, keep } = request;
    return this.#connect(request, control, async (job, cluster, ownTier) => {
      const tier = request.copyTiered ? undefined : ownTier;
      const sharesOn = (nodeId: number) => this.#sharesOn(nodeId, { url, endpoint, region, credentials });
      const manifest = await createBackup(job, cluster, { isFull, maxBytesPerSecond, tier, sharesOn });
      const backup = summaryOf(manifest);
      const [problem] = request.verify ? (await verifyBackup({ ...job, progress: new JobProgress() }, manifest)).problems : [];
      if (problem !== undefined) throw new S3Error('damaged', `${problem.message}; a full backup uploads everything again`);
      try {
        return { backup, pruned: await pruneBackups(job, { keep, clusterId: manifest.clusterId }) };
      } catch (error) {
        // The backup itself is good, so this must not lead to another one.
        this.#context.metrics.counter('pruneFailures').add();
        this.#context.log.warn({ url, reason: (error as Error).message }, 'could not delete old backups');
        return { backup, pruneError: (error as Error).message };
      }
    });
  }

  restore(request: BackupRequests['restore'], control: JobControl): Promise<JobResults> {
    return this.#connect(request, control, async (job, cluster, tier) => ({
      restored: await restoreBackup(job, cluster, { ...request, tier }),
    }));
  }

  verify(request: BackupRequests['verify'], control: JobControl): Promise<JobResults> {
    return this.#connect(request, control, async (job) => {
      const [{ key }] = await findManifests(job, request.backupId);
      return { verified: await verifyBackup(job, await readManifest(job, key)) };
    });
  }

  prune(request: BackupRequests['prune'], control: JobControl): Promise<JobResults> {
    return this.#connect(request, control, async (job) => ({ pruned: await pruneBackups(job, { keep: request.keep }) }));
  }

  list(bucket: BackupBucket): Promise<BackupList> {
    const control = { signal: AbortSignal.timeout(listMsMax), progress: new JobProgress(), notify: () => undefined };
    return this.#connect(bucket, control, listBackups).catch((error: Error) => {
      throw errorForName('invalid-request', `the backups cannot be listed: ${error.message}`);
    });
  }

  startShare: ShareService['startShare'] = async (bucket, share, { maxBytesPerSecond }) =>
    this.#shares.start(share, maxBytesPerSecond, (control, run) => this.#connect(bucket, control, run));

  reportShare: ShareService['reportShare'] = (request) => this.#shares.report(request);

  #sharesOn(nodeId: number, bucket: BackupBucket): ShareApi {
    const isLocal = nodeId === this.#context.cluster.view.nodeId;
    const node = isLocal ? this : this.#context.serviceOn<ShareService>(nodeId, 'backup');
    return { start: (share, limit) => node.startShare(bucket, share, limit), report: (request) => node.reportShare(request) };
  }

  #accessFor({ credentials }: BackupBucket): S3Access {
    return { credentials, trustedEndpoints: [this.#context.config['remote-storage-endpoint']] };
  }

  async #connect<T>(
    bucket: BackupBucket,
    control: JobControl,
    use: (job: Job, cluster: ClusterClient, tier: ClusterTier | undefined) => Promise<T>,
  ): Promise<T> {
    const { client, clock, cluster, config, metrics, fetch, serviceOn } = this.#context;
    const { 'backup.encryption.key.file': keyFile, 'remote-storage': url, 'remote-storage-endpoint': endpoint } = config;
    const keyring = keyFile === undefined ? undefined : await Keyring.read(keyFile);
    setMaxListeners(0, control.signal);
    const notifyOfRetry = firstRetryNotifier(control.notify);
    const onError = (error: S3Error) => {
      metrics.counter('requestErrors', s3ErrorKinds.indexOf(error.kind)).add();
      notifyOfRetry(error);
    };
    const wallMs = () => clock.wallMs();
    const options = { wallMs, onStall: onError, onAttempt: (_: string, error: S3Error | undefined) => error && onError(error) };
    const ownTier = url === undefined ? undefined : { url, endpoint };
    const { tierLocation: location, close, ...buckets } = connectBuckets(bucket, this.#accessFor(bucket), options, ownTier);
    try {
      // The service's `fetch` ignores the address.
      const api = createAdminClient('localhost', { retry: false }, sendWith(fetch), async () => ({
        admin: client.admin,
        close: () => undefined,
      }));
      const tier = location && { location, catalog: serviceOn<BackupCatalog>(cluster.view.nodeId, 'tier') };
      return await use({ ...control, ...buckets, keyring, wallMs }, new ClusterClient(client.admin, api, control.signal), tier);
    } finally {
      close();
    }
  }
}

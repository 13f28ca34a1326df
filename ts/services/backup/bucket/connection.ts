// Creates the S3 clients of a backup *job*: one operation such as making, verifying or restoring a backup. One client is for the
// bucket with the backups. A backup may also refer to segments in the bucket of a cluster's tiered storage (a *tier*) instead of
// copying them. Its *manifest*, the object that describes it, then has that bucket's address, and `openTier` connects to it.

import { S3Client, type S3Options } from '@millrace/common/s3/client';
import { S3Error } from '@millrace/common/s3/errors';
import {
  isSameEndpoint,
  isTrustedEndpoint,
  type S3Access,
  type S3Address,
  type S3Settings,
  s3SettingsOf,
} from '@millrace/common/s3/settings';
import type { Job } from '../job.js';

/**
 * Returns the S3 settings for an endpoint that a request or an operator has named. `s3SettingsOf` decides which credentials may
 * be used for it.
 */
export function backupSettingsOf(address: S3Address, access: S3Access): S3Settings {
  return s3SettingsOf(address, process.env, { ...access, signsForAnyEndpoint: true });
}

export interface BackupAddress extends S3Address {
  /** The server of the tiered storage that the backups refer to, if it is not the backups' own server. */
  readonly tierEndpoint?: string | undefined;
}

export interface BucketConnection extends Pick<Job, 'store' | 'endpoint' | 'openTier'> {
  /** How a backup records `ownTier`. It has no endpoint if both buckets are on one server, so it stays valid if that moves. */
  readonly tierLocation: S3Address | undefined;
  close(): void;
}

/** `ownTier` is the tiered storage of this node, which is reached with the node's credentials. */
export function connectBuckets(
  address: BackupAddress,
  access: S3Access,
  options: S3Options,
  ownTier?: S3Address,
): BucketConnection {
  const settings = backupSettingsOf(address, access);
  const ownAccess = { ...access, credentials: undefined };
  const own = ownTier && { ...ownTier, ...backupSettingsOf(ownTier, ownAccess) };
  const store = new S3Client(settings, options);
  const tiers = new Map<string, S3Client>();
  return {
    store,
    endpoint: settings.endpoint,
    tierLocation: own && {
      url: own.url,
      region: own.region,
      ...(own.endpoint !== settings.endpoint && { endpoint: own.endpoint }),
    },
    openTier({ url, region, endpoint = settings.endpoint }) {
      // Anyone who can write to the bucket can put any endpoint in a manifest, so a manifest alone never makes us contact a
      // server.
      const isRequested = [settings.endpoint, address.tierEndpoint].some((each) => isSameEndpoint(each, endpoint));
      if (!isRequested && !isTrustedEndpoint({ endpoint, region }, process.env, access)) {
        const advice = `if that server is yours, repeat the command with --tier-endpoint ${endpoint}`;
        throw new S3Error('credentials', `the backup refers to tiered storage on a server that you have not named; ${advice}`);
      }
      const isOwn = url === own?.url && endpoint === own.endpoint;
      const tierSettings = backupSettingsOf({ url, region, endpoint }, isRequested && !isOwn ? access : ownAccess);
      const name = `${endpoint} ${url}`;
      return tiers.getOrInsertComputed(name, () => new S3Client(tierSettings, options));
    },
    close() {
      for (const client of [store, ...tiers.values()]) client.close();
    },
  };
}

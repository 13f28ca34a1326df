// Finds S3 credentials in AWS's standard chain: environment, shared files and profiles, web identity, container and instance
// roles.

import { unlessAborted } from '../async.js';
import { S3Error } from './errors.js';

export type Environment = Readonly<Record<string, string | undefined>>;

export interface S3Credentials {
  readonly accessKeyId: string;
  readonly secretAccessKey: string;
  readonly sessionToken?: string | undefined;
}

/** Returns the credentials for the next request, or throws an S3Error. */
export type CredentialSource = () => Promise<S3Credentials>;

interface ExpiringCredentials extends S3Credentials {
  readonly expiration?: Date | undefined;
}

/** Temporary credentials are renewed this long before they expire. */
const renewalMarginMs = 5 * 60_000;
/** Credentials without an expiry are read again this often, because another program may have rewritten their file. */
const rereadIntervalMs = 60_000;
/** The least time between two lookups, which spares a metadata service that fails or hands out short-lived credentials. */
const lookupIntervalMsMin = 1000;
const lookupMsMax = 10_000;

export function credentialsIn(environment: Environment): S3Credentials | undefined {
  const { AWS_ACCESS_KEY_ID: accessKeyId, AWS_SECRET_ACCESS_KEY: secretAccessKey, AWS_SESSION_TOKEN: sessionToken } = environment;
  return accessKeyId && secretAccessKey ? { accessKeyId, secretAccessKey, sessionToken: sessionToken || undefined } : undefined;
}

/**
 * Caches what `lookUp` finds, and renews it in the background. While renewals fail, the old credentials serve until they expire.
 */
export function renewing(lookUp: () => Promise<ExpiringCredentials>, nowMs: () => number = Date.now): CredentialSource {
  let current: ExpiringCredentials | undefined;
  let lookup: Promise<ExpiringCredentials> | undefined;
  let nextLookupMs = 0;
  const renew = async () => {
    nextLookupMs = Number.POSITIVE_INFINITY;
    let dueMs = 0;
    try {
      current = await unlessAborted(lookUp(), AbortSignal.timeout(lookupMsMax));
      dueMs = current.expiration === undefined ? nowMs() + rereadIntervalMs : current.expiration.getTime() - renewalMarginMs;
      return current;
    } catch (error) {
      throw new S3Error(
        'credentials',
        `no S3 credentials were found (${(error as Error).message}); set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, ` +
          'or provide a profile, a web identity, or a container or instance role',
      );
    } finally {
      nextLookupMs = Math.max(dueMs, nowMs() + lookupIntervalMsMin);
    }
  };
  return async () => {
    if (lookup === undefined || nowMs() >= nextLookupMs) {
      lookup = renew();
      lookup.catch(() => undefined);
    }
    return current !== undefined && nowMs() < (current.expiration?.getTime() ?? Number.POSITIVE_INFINITY) ? current : lookup;
  };
}

/** The credentials of this process, from AWS's library, which is loaded at the first call. */
export const standardChain: CredentialSource = renewing(async () => {
  const { defaultProvider } = await import('./aws-provider.js');
  return defaultProvider({ ignoreCache: true })();
});

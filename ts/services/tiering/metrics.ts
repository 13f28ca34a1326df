import { counter, gauge, valuesOf } from '@millrace/common/metrics/definitions';
import { s3ErrorKinds } from '@millrace/common/s3/errors';

export const tierErrorReasons = [...s3ErrorKinds, 'cluster'] as const;
export const bucketMethods = ['GET', 'PUT', 'DELETE'] as const;

/** Metrics of tiered storage. */
export const tierMetrics = {
  remoteSize: gauge('tier_remote_bytes', 'Size in the bucket of the partitions that this node leads.'),
  lagSize: gauge('tier_upload_lag_bytes', 'Size of the sealed segments that this node leads and has not uploaded yet.'),
  heldSegments: gauge(
    'tier_held_segments',
    'Expired or deleted segments that stay in the bucket because a backup refers to them.',
  ),
  uploadedSize: counter('tier_uploaded_bytes', 'Bytes of record batches uploaded to the bucket.'),
  downloadedSize: counter('tier_downloaded_bytes', 'Bytes of record batches downloaded from the bucket, including read-ahead.'),
  servedSize: counter(
    'tier_served_bytes',
    'Bytes that readers got from tiered storage. If far more is downloaded than served, raise remote-storage-cache.',
  ),
  cacheSize: gauge('tier_cache_bytes', 'Memory that holds downloaded chunks, or is reserved for downloads in flight.'),
  requests: counter('tier_requests', 'Requests to the bucket, including retries.', valuesOf('method', bucketMethods)),
  errors: counter(
    'tier_errors',
    'Failed uploads, reads and deletions of tiered storage. The reason cluster stands for the local log or __remote_segments. The reason stalled counts every 5 seconds in which a request has moved no data.',
    valuesOf('reason', tierErrorReasons),
  ),
} as const;

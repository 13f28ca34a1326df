// The settings of the S3 sink, and the S3 client that they describe.

import { S3Client, type S3Options } from '@millrace/common/s3/client';
import { credentialsIn } from '@millrace/common/s3/credentials';
import { S3Error } from '@millrace/common/s3/errors';
import { s3SettingsOf } from '@millrace/common/s3/settings';
import { type ConfigOf, field } from '../../api/config.js';
import type { ConnectorContext } from '../../api/connector.js';
import { checkUrl } from '../../security/hosts.js';
import { contentField } from '../record-format.js';
import { timeDirectory } from './paths.js';

const mebibyte = 2 ** 20;

const matching = (pattern: RegExp, problem: string) => (text: string) => (pattern.test(text) ? undefined : problem);

const isPlainPath = (path: string) => path === '' || path.split('/').every((name) => /^\w[\w=.-]*$/.test(name));

export const settings = {
  's3.bucket.name': field.string('The bucket, which must exist.', {
    check: matching(/^[a-z0-9][a-z0-9.-]{2,62}$/, 'must be the name of a bucket, without s3:// or a path'),
  }),
  's3.region': field.string('The region of the bucket.', {
    default: 'us-east-1',
    check: matching(/^[\w-]{1,64}$/, 'must be a region, such as eu-west-1'),
  }),
  'store.url': field.optional(field.string('The endpoint of an S3-compatible store. The default is Amazon S3.')),
  'aws.access.key.id': field.optional(
    field.secret("The access key. Without one, the worker's own credentials are used, if --allow-bucket grants the bucket."),
  ),
  'aws.secret.access.key': field.optional(field.secret('The secret key.')),
  'aws.session.token': field.optional(field.secret('The session token of temporary credentials.')),
  'topics.dir': field.string('The directory in the bucket that holds a directory for each topic.', {
    default: 'topics',
    check: (path) =>
      path.length <= 255 && isPlainPath(path)
        ? undefined
        : 'must be a path of at most 255 letters, digits and the characters _ = . -',
  }),
  'format.class': field.choice('Parquet, or one JSON value on each line.', ['parquet', 'json'], { default: 'parquet' }),
  'parquet.codec': field.choice('How Parquet files are compressed.', ['snappy', 'gzip', 'none'], { default: 'snappy' }),
  's3.compression.type': field.choice('How JSON files are compressed.', ['none', 'gzip'], { default: 'none' }),
  content: contentField,
  'behavior.on.null.values': field.choice(
    'Whether a tombstone is a bad record or is skipped. With content=record, tombstones are always written.',
    ['fail', 'ignore'],
    { default: 'fail' },
  ),
  'partition.field.name': field.list('Fields of the value that become directories, as NAME=VALUE. Dots select nested fields.', {
    default: [],
    check: (names) => (names.length > 16 ? 'must have at most 16 fields' : undefined),
  }),
  'path.format': field.string(
    "The directories for a record's time in UTC, with the patterns YYYY, MM, dd, HH and mm, and text in single quotes. It may be empty.",
    {
      default: "'dt'=YYYY-MM-dd",
      check: (format) =>
        isPlainPath(timeDirectory(0, format))
          ? undefined
          : "must give directory names of letters, digits and the characters _ = . -, as 'year'=YYYY/'month'=MM does",
    },
  ),
  'timestamp.field': field.optional(
    field.string("The field with the time for path.format. The default is the record's timestamp."),
  ),
  'rotate.schedule.interval.ms': field.integer("How long a partition's records are buffered before its files are written.", {
    default: 60_000,
    min: 0,
  }),
  'flush.size': field.optional(field.integer("Writes a partition's files once it has buffered this many records.", { min: 1 })),
  'flush.bytes': field.integer("Writes a partition's files once its buffer has about this size.", {
    default: 32 * mebibyte,
    min: 1,
    max: 256 * mebibyte,
  }),
  'buffer.bytes': field.integer("Writes the largest buffer once all of a task's buffers together have about this size.", {
    default: 64 * mebibyte,
    min: 1,
    max: 1024 * mebibyte,
  }),
};

export type S3SinkConfig = ConfigOf<typeof settings>;

/**
 * Returns a client for `topics.dir`. Throws if the endpoint is invalid, or if it or the worker's credentials have not been
 * granted.
 */
export function openBucket({ config, access }: ConnectorContext<S3SinkConfig>, options: S3Options = {}): S3Client {
  const address = {
    url: `s3://${config['s3.bucket.name']}/${config['topics.dir']}`,
    endpoint: config['store.url'],
    region: config['s3.region'],
  };
  const credentials = credentialsIn({
    AWS_ACCESS_KEY_ID: config['aws.access.key.id'],
    AWS_SECRET_ACCESS_KEY: config['aws.secret.access.key'],
    AWS_SESSION_TOKEN: config['aws.session.token'],
  });
  if (credentials === undefined) {
    if (config['aws.access.key.id'] !== undefined || config['aws.secret.access.key'] !== undefined)
      throw new S3Error('credentials', 'set both aws.access.key.id and aws.secret.access.key, or neither');
    access.bucket(config['s3.bucket.name']);
  }
  const bucket = s3SettingsOf(address, credentials === undefined ? process.env : {}, { credentials });
  return new S3Client(bucket, { ...options, lookup: checkUrl(access, new URL(bucket.bucketUrl)) });
}

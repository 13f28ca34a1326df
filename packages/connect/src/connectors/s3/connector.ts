import { S3Error } from '@millrace/common/s3/errors';
import type { ConfigProblems } from '../../api/config.js';
import type { ConnectorContext } from '../../api/connector.js';
import { defineSink } from '../../api/sink.js';
import { messageOf } from '../../errors.js';
import { checkConditionalWrites, probeKey } from './commits.js';
import { openBucket, type S3SinkConfig, settings } from './config.js';
import { S3SinkTask } from './task.js';

export const s3Sink = defineSink({
  name: 's3-sink',
  aliases: ['io.confluent.connect.s3.S3SinkConnector'],
  description: 'Writes records to an S3-compatible bucket as Parquet or JSON lines, exactly once.',
  config: settings,
  // Keys are written only with content=record. Reading them as bytes keeps a key that is never written from failing to decode.
  defaults: { 'key.converter': 'bytes' },
  validate: (context) => checkBucket(context).then(() => ({}), problemOf),
  async open(context) {
    const bucket = openBucket(context);
    try {
      await checkConditionalWrites(bucket, context.signal);
    } catch (error) {
      bucket.close();
      throw error;
    }
    return new S3SinkTask(context, bucket);
  },
});

async function checkBucket(context: ConnectorContext<S3SinkConfig>): Promise<void> {
  const bucket = openBucket(context, { attemptsMax: 2 });
  await bucket.getVersion(probeKey, context).finally(() => bucket.close());
}

function problemOf(error: unknown): ConfigProblems<typeof settings> {
  const kind = error instanceof S3Error ? error.kind : undefined;
  if (kind === 'no-bucket') return { 's3.bucket.name': messageOf(error) };
  return { [kind === 'credentials' ? 'aws.access.key.id' : 'store.url']: messageOf(error) };
}

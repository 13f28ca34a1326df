// Follows log files across rotation. docs/internals/connect.md explains how it recognizes a file.

import { isAbsolute } from 'node:path';
import { partitionForKey } from '@millrace/client';
import { sleep } from '@millrace/common/async';
import { systemClock } from '@millrace/common/clock';
import { type ConfigOf, field } from '../../api/config.js';
import type { Header, Schema } from '../../api/records.js';
import { defineSource, type SourceBatch, type SourceContext } from '../../api/source.js';
import { topicField } from '../../config/patterns.js';
import { messageOf } from '../../errors.js';
import { type Chunk, DirectoryFollower } from './directory.js';
import { expandDirectories, fixedPrefixOf } from './listing.js';

const settings = {
  file: field.list('Absolute paths of the files to follow. * and ? match within a name, and ** matches any directories.', {
    check: (paths) =>
      paths.length > 0 && paths.every(isAbsolute) ? undefined : 'must be absolute paths, such as /var/log/*.log',
  }),
  topic: topicField("The topic for the lines. Each record's key is the path of its file."),
  format: field.choice('Whether a line is UTF-8 text, in which invalid bytes are replaced, or bytes.', ['text', 'bytes'], {
    default: 'text',
  }),
  'max.line.bytes': field.integer('A longer line is split into several records.', {
    default: 128 * 1024,
    min: 16,
    max: 16 * 1024 * 1024,
  }),
  'max.files': field.integer('The most files that one task follows.', { default: 1_000, min: 1 }),
  'poll.interval.ms': field.integer('How often idle files are checked.', { default: 200, min: 1, max: 60_000 }),
};

type Config = ConfigOf<typeof settings>;

const stringSchema: Schema = { type: 'string', optional: false };
const bytesSchema: Schema = { type: 'bytes', optional: false };
const continuationHeaders: readonly Header[] = [{ key: 'line.continues', value: 'true' }];

export const fileSource = defineSource({
  name: 'file-source',
  aliases: ['org.apache.kafka.connect.file.FileStreamSourceConnector', 'FileStreamSource'],
  description: 'Follows log files across rotation, and writes one record for each line.',
  config: settings,
  defaults: { 'key.converter': 'string', 'value.converter': 'string' },
  maxTasks: Number.POSITIVE_INFINITY,

  async validate({ config, access }) {
    try {
      for (const pattern of config.file) await access.path(fixedPrefixOf(pattern));
      return {};
    } catch (error) {
      return { file: messageOf(error) };
    }
  },

  async *read(context) {
    const followers = new Map<string, DirectoryFollower>();
    try {
      while (!context.signal.aborted) {
        yield* pollDirectories(context, followers);
        if (![...followers.values()].every(({ isIdle }) => isIdle)) continue;
        const count = openFileCountOf(followers);
        context.gauge('open_files', count);
        context.heartbeat(count === 0 ? 'no file matches yet' : `following ${count} ${count === 1 ? 'file' : 'files'}`);
        await sleep(systemClock, context.config['poll.interval.ms'], context.signal);
      }
    } finally {
      await Promise.all([...followers.values()].map((follower) => follower.close()));
    }
  },
});

async function* pollDirectories(
  context: SourceContext<Config>,
  followers: Map<string, DirectoryFollower>,
): AsyncGenerator<SourceBatch> {
  const { config, taskId, taskCount } = context;
  const patterns = await expandDirectories(config.file);
  for (const directory of patterns.keys()) {
    // Tasks divide the work by directory, so that a file and its rotated versions always have the same task.
    const isOwn = partitionForKey(Buffer.from(directory), taskCount) === taskId;
    if (isOwn && !followers.has(directory)) followers.set(directory, new DirectoryFollower(directory, context));
  }
  let spareFileCount = config['max.files'] - openFileCountOf(followers);
  for (const [directory, follower] of followers) {
    const fileCountMax = Math.max(0, spareFileCount) + follower.openFileCount;
    for await (const chunk of follower.poll(patterns.get(directory) ?? [], fileCountMax)) yield batchOf(chunk, config);
    spareFileCount = fileCountMax - follower.openFileCount;
    if (follower.isEmpty && !patterns.has(directory)) followers.delete(directory);
  }
}

function openFileCountOf(followers: ReadonlyMap<string, DirectoryFollower>): number {
  return [...followers.values()].reduce((sum, follower) => sum + follower.openFileCount, 0);
}

function batchOf({ path, lines, offsets }: Chunk, { topic, format }: Config): SourceBatch {
  const records = lines.map(({ bytes, continues }) => ({
    topic,
    key: path,
    keySchema: stringSchema,
    value: format === 'text' ? bytes.toString() : bytes,
    valueSchema: format === 'text' ? stringSchema : bytesSchema,
    headers: continues ? continuationHeaders : undefined,
  }));
  return { records, offsets };
}

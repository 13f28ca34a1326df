import { access as checkPermission, constants, type FileHandle, open, stat } from 'node:fs/promises';
import { dirname, isAbsolute } from 'node:path';
import { field } from '../../api/config.js';
import { defineSink } from '../../api/sink.js';
import { displayText } from '../../data/json.js';
import { messageOf } from '../../errors.js';
import { contentField, contentOf } from '../record-format.js';
import { newlineByte } from './lines.js';
import { ignoreMissing } from './listing.js';

const lineEnd = Buffer.of(newlineByte);

export const fileSink = defineSink({
  name: 'file-sink',
  aliases: ['org.apache.kafka.connect.file.FileStreamSinkConnector', 'FileStreamSink'],
  description: 'Appends one line for each record to a file, at least once.',
  config: {
    file: field.string('The absolute path of the file. Its directory must exist.', {
      check: (path) => (isAbsolute(path) ? undefined : 'must be an absolute path'),
    }),
    content: contentField,
  },
  defaults: { 'key.converter': 'string', 'value.converter': 'string' },
  maxTasks: 1,

  async validate({ config, access }) {
    try {
      const path = await access.path(config.file);
      const existing = await stat(path).catch(ignoreMissing);
      await checkPermission(existing ? path : dirname(path), constants.W_OK);
      return existing?.isFile() === false ? { file: 'must be a regular file' } : {};
    } catch (error) {
      return { file: messageOf(error) };
    }
  },

  open: ({ config, access }) => ({
    async write({ records }) {
      if (records.length === 0) return;
      const contents = records.map((record) => contentOf(record, config.content));
      const parts = contents.flatMap((content) => [
        content instanceof Uint8Array ? content : Buffer.from(displayText(content)),
        lineEnd,
      ]);
      await appendDurably(await access.path(config.file), Buffer.concat(parts));
    },
  }),
});

/** Appends lines and syncs them. It opens the file each time, so that the file can be rotated. */
async function appendDurably(path: string, lines: Buffer): Promise<void> {
  const file = await open(path, constants.O_RDWR | constants.O_APPEND | constants.O_CREAT | constants.O_NOFOLLOW);
  try {
    const { size } = await file.stat();
    if (size === 0) await syncDirectory(dirname(path));
    else await endTornLine(file, size);
    await file.appendFile(lines);
    await file.datasync();
  } finally {
    await file.close();
  }
}

/** Appends a newline if a crash has left the last line incomplete, so that the repeated record starts on a line of its own. */
async function endTornLine(file: FileHandle, size: number): Promise<void> {
  const { buffer } = await file.read(Buffer.alloc(1), 0, 1, size - 1);
  if (buffer[0] !== newlineByte) await file.appendFile(lineEnd);
}

async function syncDirectory(path: string): Promise<void> {
  const directory = await open(path);
  await directory.sync().finally(() => directory.close());
}

// The commit protocol of the S3 sink. It puts each record in exactly one file, even if tasks crash or freeze. Overwriting files
// by name would not do that, because files are rolled by time and so end at other offsets when a task repeats its work.
//
// Each topic partition has a *commit object* in the bucket. It is a line of JSON with the partition's next offset, followed by
// the contents of the files that may not have been published yet. Files are written in three steps:
//
//   1. Commit: replace the commit object with one that holds the new offset and the files.
//   2. Publish: upload each file under its own key.
//   3. Replace the commit object with one that holds only the offset.
//
// A task that is assigned a partition reads its commit object, performs steps 2 and 3, and resumes at the offset.
//
// Invariants:
//
//   1. A commit object is replaced only if it is still the version that the task last read or wrote (If-Match). Every version is
//      unique, so the new owner's step 3 fences all previous owners.
//   2. A commit holds the records from the previous commit's offset up to its own. Together with invariant 1, this means that
//      no two commits share a record.
//   3. Only committed files are published, with the keys and bytes of their commit. Publishing twice therefore changes nothing,
//      even if the settings have changed or the topic has lost those records meanwhile.
//   4. Files leave the commit object only after they have been published.
//   5. A published file is never overwritten (If-None-Match).

import { randomUUID } from 'node:crypto';
import type { S3Client } from '@millrace/common/s3/client';
import type { TaskContext } from '../../api/connector.js';
import type { TopicPartition } from '../../api/records.js';

/** A file that is ready to upload. Its key is relative to `topics.dir`. */
export interface CompleteFile {
  readonly key: string;
  readonly content: Uint8Array;
}

/** The offset at which a partition continues, and the ID of the topic that this offset belongs to. */
export interface Position {
  readonly topicId: string;
  readonly nextOffset: number;
}

/** The first line of a commit object. */
interface CommitHeader {
  /** A random ID, so that every version of the commit object has a different ETag. */
  readonly id: string;
  readonly connector: string;
  /** The committed position. It is undefined before the first commit. */
  readonly position: Position | undefined;
  /** The files whose contents follow this line, in order. */
  readonly files: readonly { readonly key: string; readonly size: number }[];
}

/** The directory of the commit objects. Its name starts with an underscore, because query engines skip such directories. */
const directory = '_commits';
/** The S3 key for testing conditional writes. It cannot collide with a topic's keys, because topic names have no plus sign. */
export const probeKey = `${directory}/+probe`;
const concurrentUploadsMax = 8;

/** Throws if the store ignores the conditions of a PUT, as some do without an error. */
export async function checkConditionalWrites(bucket: S3Client, signal: AbortSignal): Promise<void> {
  await bucket.put(probeKey, Buffer.from(randomUUID()), { signal });
  for (const etag of [undefined, `"${'0'.repeat(32)}"`]) {
    if ((await bucket.putIf(probeKey, [Buffer.from(randomUUID())], etag, { signal })) !== undefined)
      throw new Error(
        'the store ignores If-Match or If-None-Match in PUT requests, so records could be written twice; upgrade it',
      );
  }
}

/** The commit object of one partition. After a method has thrown, the task must restart. */
export class CommitObject {
  readonly #bucket: S3Client;
  readonly #context: TaskContext<unknown>;
  readonly #key: string;
  #etag: string | undefined;
  #position: Position | undefined;

  constructor(bucket: S3Client, context: TaskContext<unknown>, { topic, partition }: TopicPartition) {
    this.#bucket = bucket;
    this.#context = context;
    this.#key = `${directory}/${topic}/${partition}`;
  }

  get position(): Position | undefined {
    return this.#position;
  }

  get #url(): string {
    return this.#bucket.urlOf(this.#key);
  }

  /** The URL of the directory that has the commit objects of all the topic's partitions. */
  get directoryUrl(): string {
    return this.#url.slice(0, this.#url.lastIndexOf('/') + 1);
  }

  /** Takes over the partition: publishes the files of the last commit, and fences the previous owners. */
  async claim(): Promise<void> {
    const stored = await this.#bucket.getVersion(this.#key, this.#context);
    if (stored !== undefined) {
      const { header, files } = this.#parse(stored.body);
      if (header.connector !== this.#context.name)
        throw new Error(`${this.#url} belongs to the connector ${header.connector}; use that name, or another topics.dir`);
      this.#etag = stored.etag;
      this.#position = header.position;
      await this.#publish(files);
    }
    await this.#replace(this.#position, []);
  }

  /** Performs the three steps of a commit. Without files, the first step is enough. */
  async commit(position: Position, files: readonly CompleteFile[]): Promise<void> {
    await this.#replace(position, files);
    if (files.length === 0) return;
    await this.#publish(files);
    await this.#replace(position, []);
  }

  /** Writes a new version of the commit object. Throws if another task has written one since this task's last. */
  async #replace(position: Position | undefined, files: readonly CompleteFile[]): Promise<void> {
    const header: CommitHeader = {
      id: randomUUID(),
      connector: this.#context.name,
      position,
      files: files.map(({ key, content }) => ({ key, size: content.length })),
    };
    const body = [Buffer.from(`${JSON.stringify(header)}\n`), ...files.map(({ content }) => content)];
    const etag = await this.#bucket.putIf(this.#key, body, this.#etag, this.#context);
    if (etag === undefined) throw new Error(`this task is fenced: another task has written ${this.#url}`);
    this.#etag = etag;
    this.#position = position;
  }

  async #publish(files: readonly CompleteFile[]): Promise<void> {
    for (let start = 0; start < files.length; start += concurrentUploadsMax) {
      await Promise.all(files.slice(start, start + concurrentUploadsMax).map((file) => this.#upload(file)));
      this.#context.heartbeat();
    }
  }

  async #upload({ key, content }: CompleteFile): Promise<void> {
    if ((await this.#bucket.putIf(key, [content], undefined, this.#context)) === undefined)
      throw new Error(`${this.#bucket.urlOf(key)} already exists with other contents; move it away, and the task will continue`);
  }

  #parse(body: Buffer): { readonly header: CommitHeader; readonly files: readonly CompleteFile[] } {
    let end = body.indexOf('\n') + 1;
    try {
      const header: CommitHeader = JSON.parse(body.toString('utf8', 0, end));
      const files = header.files.map(({ key, size }) => {
        end += size;
        return { key, content: body.subarray(end - size, end) };
      });
      if (end !== body.length) throw new Error(`it has ${body.length} bytes instead of ${end}`);
      return { header, files };
    } catch (cause) {
      throw new Error(`${this.#url} is not a valid commit object; restore it, or use another topics.dir`, { cause });
    }
  }
}

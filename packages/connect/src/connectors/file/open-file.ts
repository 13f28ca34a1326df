// The file source's open files, and the hashes by which it recognizes their contents after a rotation (see cursor.ts).

import { createHash } from 'node:crypto';
import { constants, type FileHandle, open } from 'node:fs/promises';

/** How many bytes before a position are compared to recognize a file. */
export const tailSize = 1024;

export function hashOf(bytes: Uint8Array): string {
  return createHash('sha256').update(bytes).digest('base64url').slice(0, 16);
}

/** A file that stays readable after it has been renamed or deleted. */
export class OpenFile {
  readonly inode: string;
  readonly #handle: FileHandle;

  private constructor(handle: FileHandle, inode: string) {
    this.#handle = handle;
    this.inode = inode;
  }

  /** Opens a file. Returns undefined if the path no longer has this inode. */
  static async open(realPath: string, inode: string): Promise<OpenFile | undefined> {
    const handle = await open(realPath, constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK);
    if (String((await handle.stat({ bigint: true })).ino) === inode) return new OpenFile(handle, inode);
    await handle.close();
    return undefined;
  }

  stat(): Promise<{ readonly size: number; readonly mtimeMs: number }> {
    return this.#handle.stat();
  }

  /** Reads a range of bytes. The result is shorter if the file ends before `end`. */
  async read(start: number, end: number): Promise<Buffer> {
    const { buffer, bytesRead } = await this.#handle.read(Buffer.allocUnsafe(end - start), 0, end - start, start);
    return buffer.subarray(0, bytesRead);
  }

  tail(position: number): Promise<Buffer> {
    return this.read(Math.max(0, position - tailSize), position);
  }

  /** Whether `other` begins with this file's contents, judging by their end. */
  async isPrefixOf(other: OpenFile): Promise<boolean> {
    const { size } = await this.stat();
    return (await this.tail(size)).equals(await other.tail(size));
  }

  close(): Promise<void> {
    return this.#handle.close();
  }
}

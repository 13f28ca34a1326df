import { fstatSync } from 'node:fs';
import type { Readable } from 'node:stream';

/** Stdin could not be read or contains invalid input. Nothing after the error is read. */
export class InputError extends Error {
  override readonly name = 'InputError';
}

/** The size of stdin if it is a non-empty regular file, otherwise undefined. */
export function sizeOfInput(): number | undefined {
  const found = fstatSync(process.stdin.fd);
  return found.isFile() && found.size > 0 ? found.size : undefined;
}

/**
 * Yields chunks until the input ends. If the stream is destroyed by Ctrl-C or by a failure elsewhere, it ends normally with
 * what was read.
 */
export async function* chunksOf(input: Readable): AsyncGenerator<Buffer, void> {
  try {
    for await (const chunk of input) yield chunk as Buffer;
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException;
    if (code !== 'ERR_STREAM_PREMATURE_CLOSE') throw new InputError(`stdin: ${message}`);
  }
}

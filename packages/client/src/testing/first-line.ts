import type { ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import type { Readable } from 'node:stream';

/** Resolves to the child's first line of output, or to undefined if it exits without printing one. */
export function firstLine(child: ChildProcess & { readonly stdout: Readable }): Promise<string | undefined> {
  const lines = createInterface({ input: child.stdout });
  return Promise.race([once(lines, 'line').then(([line]) => String(line)), once(child, 'close').then(() => undefined)]);
}

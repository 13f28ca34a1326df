import { renameSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Logger } from 'pino';

// DATA/node.json holds the ready line of the node that runs on that data directory, so that tools can find the node by its
// directory. Only the process that holds the directory lock may write or remove it, because otherwise it could belong to
// another node.

const nodeFileOf = (data: string) => join(data, 'node.json');

/**
 * Writes the file atomically, because other processes may read it at any time. A failure is only logged, so that a full
 * disk does not stop the node from serving its data.
 */
export function writeNodeFile(data: string, ready: object, log: Logger): void {
  const path = nodeFileOf(data);
  try {
    writeFileSync(`${path}.new`, `${JSON.stringify(ready)}\n`);
    renameSync(`${path}.new`, path);
  } catch (error) {
    removeFile(`${path}.new`);
    log.error({ problem: String(error) }, 'could not write node.json; tools will not find this node by its data directory');
  }
}

/** Called at shutdown, and at startup because a killed node leaves the file behind. */
export function removeNodeFile(data: string, log: Logger): void {
  const problem = removeFile(nodeFileOf(data));
  if (problem !== undefined) log.error({ problem }, 'could not remove node.json; it now refers to a node that has stopped');
}

/** Returns an error message if the file could not be removed, for example because the filesystem became read-only. */
function removeFile(path: string): string | undefined {
  try {
    rmSync(path, { force: true });
    return undefined;
  } catch (error) {
    return String(error);
  }
}

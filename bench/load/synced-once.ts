import { closeSync, fdatasyncSync, openSync, rmSync, writeSync } from 'node:fs';
import { join } from 'node:path';

const chunkSize = 2 << 20;
const fileSize = 64 << 20;
const runs = 4;

/**
 * Measures the disk's durable write rate in bytes per second, with a loop that only overwrites existing blocks and syncs
 * them. It writes as much at a time as the clients have in flight, and each byte once. No log with durable acknowledgements
 * can be faster on this machine.
 */
export function syncedOnceRate(directory: string): number {
  const path = join(directory, 'synced-once');
  const file = openSync(path, 'w');
  const chunk = new Uint8Array(chunkSize).fill(7);
  const write = () => {
    for (let at = 0; at < fileSize; at += chunkSize) {
      writeSync(file, chunk, 0, chunkSize, at);
      fdatasyncSync(file);
    }
  };
  try {
    write();
    const startTime = performance.now();
    for (let run = 0; run < runs; run++) write();
    return (runs * fileSize * 1000) / (performance.now() - startTime);
  } finally {
    closeSync(file);
    rmSync(path);
  }
}

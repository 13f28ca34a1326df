import { ftruncateSync, openSync, readFileSync, readSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

// Controls the state of the page cache, which affects the cost of buffered writes. Free pages must be zeroed, and in a VM
// possibly obtained from the host. When memory is full, pages must be reclaimed first.

/** Drops the clean pages of all files. Returns an error message if that is not permitted. */
export function emptyPageCache(): string | undefined {
  try {
    writeFileSync('/proc/sys/vm/drop_caches', '1');
    return undefined;
  } catch (error) {
    return `cannot drop the page cache: ${error instanceof Error ? error.message : String(error)}`;
  }
}

/**
 * Memory counts as full below this free share. The kernel starts reclaiming before memory runs out, at a threshold of its
 * own choosing.
 */
const freeShareMin = 1 / 16;
const chunkSize = 1 << 20;
const chunksBetweenChecks = 128;

/**
 * Fills free memory with clean pages by reading a sparse file: holes take no disk space but are still cached. The file
 * stays open until the process exits.
 */
export class CacheFiller {
  readonly #file: number;
  readonly #memorySize = memorySizeOf('MemTotal');
  readonly #size: number;
  readonly #chunk = new Uint8Array(chunkSize);
  #position = 0;

  constructor(directory: string) {
    this.#file = openSync(join(directory, 'nothing'), 'w+');
    this.#size = 2 * this.#memorySize;
    ftruncateSync(this.#file, this.#size);
  }

  /**
   * Reads until little memory is free or `sizeMax` bytes were read. Reading more than the total memory has no further
   * effect.
   */
  fill(sizeMax = this.#memorySize): void {
    for (let done = 0; done < sizeMax; done += chunkSize) {
      if ((done / chunkSize) % chunksBetweenChecks === 0 && memorySizeOf('MemFree') < this.#memorySize * freeShareMin) return;
      readSync(this.#file, this.#chunk, 0, chunkSize, this.#position);
      this.#position = (this.#position + chunkSize) % this.#size;
    }
  }
}

function memorySizeOf(name: 'MemTotal' | 'MemFree'): number {
  const found = new RegExp(`^${name}:\\s+(\\d+) kB$`, 'm').exec(readFileSync('/proc/meminfo', 'utf8'));
  return Number(found?.[1] ?? 0) * 1024;
}

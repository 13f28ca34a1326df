import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';

/** Start of the filesystem on its device, in 512-byte sectors. */
const firstSector = 2048;
const sectorsPerMiB = 2048;
/** Extra tmpfs space beyond the size of the image. */
const spareMiB = 8;

function run(command: string, ...args: readonly string[]): string {
  return execFileSync(command, args, { encoding: 'utf8', stdio: ['ignore', 'pipe', 'pipe'] }).trim();
}

/**
 * A small, real ext4 filesystem on a loop device backed by an in-memory image. It can fill up, overcommit its space, or
 * fail.
 *
 * ```
 * data directory ── ext4 ── partition of a loop device ── image ── tmpfs
 * ```
 *
 * Requires permission to mount. Each layer is released with the one above it, and all of them with the test stage's mount
 * namespace.
 */
export class SmallDisk {
  /** The mount point. */
  readonly path: string;
  readonly #host: string;
  readonly #image: string;
  readonly #sectors: number;
  #device = '';
  /**
   * The device's maximum request size before `exhaustBackingStore`. It must be restored, because the loop device keeps it
   * for its next user.
   */
  #requestSize: string | undefined;

  constructor(sizeMiB: number) {
    this.#host = mkdtempSync(join(tmpdir(), 'millrace-disk-'));
    this.path = join(this.#host, 'disk');
    this.#image = join(this.#host, 'image');
    this.#sectors = sizeMiB * sectorsPerMiB;
    run('mount', '-t', 'tmpfs', '-o', `size=${sizeMiB + spareMiB}m`, 'tmpfs', this.#host);
    mkdirSync(this.path);
    run('truncate', '-s', `${sizeMiB + 1}M`, this.#image);
    this.#attach();
    run('mkfs.ext4', '-q', '-m', '0', `${this.#device}p1`);
    // Preallocate the image, so that no write needs more tmpfs space until `exhaustBackingStore` is called.
    run('fallocate', '-l', `${sizeMiB + 1}M`, this.#image);
    this.#mount();
  }

  #attach(): void {
    this.#device = run('losetup', '--find', '--show', '--partscan', this.#image);
    run('addpart', this.#device, '1', String(firstSector), String(this.#sectors));
  }

  #mount(): void {
    run('mount', `${this.#device}p1`, this.path);
    // The detach takes effect when the filesystem is unmounted.
    run('losetup', '--detach', this.#device);
  }

  /** Fills the filesystem with ballast files, leaving `leftKiB` free. */
  fill(leftKiB = 0): void {
    const left = join(this.path, 'left');
    if (leftKiB > 0) run('fallocate', '-l', `${leftKiB}K`, left);
    fillFilesystem(join(this.path, 'ballast'));
    // Blocks reserved for the write itself become free after a sync, and those of removed files after the next filesystem
    // commit.
    run('sync', '-f', this.path);
    fillFilesystem(join(this.path, 'ballast.more'));
    rmSync(left, { force: true });
    run('sync', '-f', this.path);
  }

  /** Uses up all inodes. */
  exhaustInodes(): void {
    const others = join(this.path, 'others');
    mkdirSync(others);
    try {
      for (let count = 0; ; count++) writeFileSync(join(others, String(count)), '');
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ENOSPC') throw error;
    }
  }

  /** Frees the space that `fill` took. */
  empty(): void {
    rmSync(join(this.path, 'ballast'));
    rmSync(join(this.path, 'ballast.more'));
  }

  /** Simulates a thin-provisioned device that is out of backing space: from now on, writes to unallocated blocks fail. */
  exhaustBackingStore(): void {
    // A loop device reports success for a partly written request. With one page per request, each write is all or nothing.
    this.#requestSize = readFileSync(this.#requestSizeFile, 'utf8');
    writeFileSync(this.#requestSizeFile, '4');
    run('fstrim', this.path);
    fillFilesystem(join(this.#host, 'ballast'));
  }

  freeBackingStore(): void {
    rmSync(join(this.#host, 'ballast'));
  }

  get #requestSizeFile(): string {
    return `/sys/block/${basename(this.#device)}/queue/max_sectors_kb`;
  }

  /** Makes all further I/O on the device fail with EIO. */
  fail(): void {
    run('resizepart', this.#device, '1', '8');
  }

  /** Drops a file from the page cache, so that the next read goes to the device. */
  dropFromCache(file: string): void {
    run('dd', `of=${file}`, 'oflag=nocache', 'conv=notrunc,fdatasync', 'count=0', 'status=none');
  }

  /** Remounts the image on a working device. Only data that reached the device survives; the page cache is dropped. */
  async replace(): Promise<void> {
    await this.#unmount();
    this.#attach();
    this.#mount();
  }

  // Retries, because a killed process may still be releasing its files.
  async #unmount(): Promise<void> {
    for (let attempt = 0; attempt < 50; attempt += 1) {
      try {
        run('umount', this.path);
        break;
      } catch (error) {
        if (attempt === 49) throw error;
        await sleep(100);
      }
    }
    if (this.#requestSize !== undefined) writeFileSync(this.#requestSizeFile, this.#requestSize);
    this.#requestSize = undefined;
  }

  async remove(): Promise<void> {
    await this.#unmount();
    run('umount', this.#host);
    rmSync(this.#host, { recursive: true });
  }
}

function fillFilesystem(file: string): void {
  // Writes until the filesystem is full, so the `dd` errors are expected.
  run(
    'sh',
    '-c',
    'dd if=/dev/zero of="$0" bs=64k status=none 2> /dev/null; dd if=/dev/zero of="$0.rest" bs=512 status=none 2> /dev/null; rm "$0.rest"; true',
    file,
  );
}

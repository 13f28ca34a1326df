import { execFile, execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, statfsSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';

/** Start of the filesystem on its device, in 512-byte sectors. */
const firstSector = 2048;
const sectorsPerMiB = 2048;

/**
 * `EXT4_IOC_SHUTDOWN`, which XFS shares, with `EXT4_GOING_FLAGS_NOLOGFLUSH`: from now on the filesystem writes nothing, not even
 * its journal.
 */
const shutDownScript = 'open(my $fs, "<", $ARGV[0]) or die $!; ioctl($fs, 0x8004587d, my $flags = pack("L", 2)) or die $!';

/** @param {string} command @param {readonly string[]} args */
function run(command, ...args) {
  return execFileSync(command, args, { encoding: 'utf8', stdio: ['ignore', 'pipe', 'pipe'] }).trim();
}

const runAsync = promisify(execFile);

/**
 * A real ext4 or XFS filesystem, in memory, that can fill up, overcommit its space, fail, hang, lose power and return to an
 * earlier state. bit-rot.mjs damages the files on it.
 *
 * ```
 * path ── ext4 ── partition of a loop device ── image ── backing ext4 ── loop device ── tmpfs
 * ```
 *
 * Freezing the backing filesystem blocks every write to the image, which is how a hung device behaves. The image's page cache is
 * the device's volatile write cache: a flush syncs it. Use this class only in a private mount namespace: each layer is released
 * with the one above it, and all of them with the namespace.
 */
export class FaultyDisk {
  /** The mount point. @readonly */
  path;
  #host;
  #backing;
  #image;
  #sizeMiB;
  #filesystem;
  #isMounted = false;
  #device = '';
  /**
   * The device's maximum request size before `exhaustBackingStore`. It must be restored, because the loop device keeps it
   * for its next user.
   * @type {string | undefined}
   */
  #requestSize;
  /** Ends the current `hang` or `stallRepeatedly`. @type {(() => Promise<unknown>) | undefined} */
  #release;

  /**
   * @param {number} sizeMiB XFS needs at least 300.
   * @param {string} [parent] The directory in which to mount.
   * @param {'ext4' | 'xfs'} [filesystem]
   * @param {{ canLoseWriteCache?: boolean }} [options] Gives the backing filesystem the journal that `loseWriteCache` needs.
   */
  constructor(sizeMiB, parent = tmpdir(), filesystem = 'ext4', { canLoseWriteCache = false } = {}) {
    this.#filesystem = filesystem;
    this.#host = mkdtempSync(join(parent, 'millrace-disk-'));
    this.path = join(this.#host, 'disk');
    this.#backing = join(this.#host, 'backing');
    this.#image = join(this.#backing, 'image');
    this.#sizeMiB = sizeMiB;
    run('mount', '-t', 'tmpfs', 'tmpfs', this.#host);
    mkdirSync(this.path);
    mkdirSync(this.#backing);
    const backingImage = `${this.#backing}.image`;
    run('truncate', '-s', `${Math.ceil(sizeMiB * 1.05) + 8}M`, backingImage);
    const journal = canLoseWriteCache ? ['-J', 'size=4'] : ['-O', '^has_journal'];
    run('mkfs.ext4', '-q', '-m', '0', '-b', '4096', '-N', '16', '-O', '^resize_inode', ...journal, backingImage);
    this.#mountBacking();
    run('truncate', '-s', `${sizeMiB + 1}M`, this.#image);
    this.#format();
  }

  #mountBacking() {
    run('mount', '-t', 'ext4', '-o', 'loop,noatime,nobarrier', `${this.#backing}.image`, this.#backing);
  }

  #format() {
    this.#attach();
    // By default, ext4 zeroes its inode tables a few seconds after the mount. That punches holes into the preallocated image.
    const options = this.#filesystem === 'xfs' ? ['-f'] : ['-F', '-m', '0', '-E', 'lazy_itable_init=0,lazy_journal_init=0'];
    run(`mkfs.${this.#filesystem}`, '-q', ...options, `${this.#device}p1`);
    // Preallocate the image, so that no write needs more backing space until `exhaustBackingStore` is called.
    run('fallocate', '-l', `${this.#sizeMiB + 1}M`, this.#image);
    this.#mount();
  }

  #attach() {
    this.#device = run('losetup', '--find', '--show', '--partscan', this.#image);
    run('addpart', this.#device, '1', String(firstSector), String(this.#sizeMiB * sectorsPerMiB));
  }

  #mount() {
    run('mount', `${this.#device}p1`, this.path);
    this.#isMounted = true;
    // The detach takes effect when the filesystem is unmounted.
    run('losetup', '--detach', this.#device);
  }

  /** Fills the filesystem with ballast files, leaving `leftKiB` free. */
  fill(leftKiB = 0) {
    const left = join(this.path, 'left');
    if (leftKiB > 0) run('fallocate', '-l', `${leftKiB}K`, left);
    fillFilesystem(this.path, 'ballast');
    // Blocks reserved for the write itself become free after a sync, and those of removed files after the next filesystem
    // commit.
    run('sync', '-f', this.path);
    fillFilesystem(this.path, 'ballast.more');
    rmSync(left, { force: true });
    run('sync', '-f', this.path);
  }

  /** Uses up all inodes. */
  exhaustInodes() {
    const others = join(this.path, 'others');
    mkdirSync(others);
    try {
      for (let count = 0; ; count++) writeFileSync(join(others, String(count)), '');
    } catch (error) {
      if (/** @type {NodeJS.ErrnoException} */ (error).code !== 'ENOSPC') throw error;
    }
  }

  /** Frees the space that `fill` took. */
  empty() {
    rmSync(join(this.path, 'ballast'));
    rmSync(join(this.path, 'ballast.more'), { force: true });
  }

  /** Simulates a thin-provisioned device that is out of backing space: from now on, writes to unallocated blocks fail. */
  exhaustBackingStore() {
    // A loop device reports success for a partly written request. With one page per request, each write is all or nothing.
    this.#requestSize = readFileSync(this.#requestSizeFile, 'utf8');
    writeFileSync(this.#requestSizeFile, '4');
    run('fstrim', this.path);
    fillFilesystem(this.#backing, 'ballast');
  }

  freeBackingStore() {
    rmSync(join(this.#backing, 'ballast'));
  }

  get #requestSizeFile() {
    return `/sys/block/${basename(this.#device)}/queue/max_sectors_kb`;
  }

  /** Makes all further I/O on the device fail with EIO, until `replace`. */
  fail() {
    run('resizepart', this.#device, '1', '8');
  }

  /** Drops a file from the page cache, so that the next read goes to the device. @param {string} file */
  dropFromCache(file) {
    run('dd', `of=${file}`, 'oflag=nocache', 'conv=notrunc,fdatasync', 'count=0', 'status=none');
  }

  /** Blocks all writes and syncs until `release`. A process that waits for one cannot exit before that, even on SIGKILL. */
  async hang() {
    this.#release = await freeze(this.#backing);
  }

  /**
   * Makes the device slow until `release`: it hangs for `stallMs`, works for `workMs`, and so on.
   * @param {number} stallMs @param {number} workMs
   */
  stallRepeatedly(stallMs, workMs) {
    const released = new AbortController();
    const wait = (/** @type {number} */ ms) => sleep(ms, undefined, { signal: released.signal }).catch(() => undefined);
    const stalling = (async () => {
      while (!released.signal.aborted) {
        const thaw = await freeze(this.#backing);
        await wait(stallMs);
        await thaw();
        await wait(workMs);
      }
    })();
    this.#release = () => {
      released.abort();
      return stalling;
    };
  }

  /** Ends `hang` or `stallRepeatedly`, if one is in effect. */
  async release() {
    const release = this.#release;
    this.#release = undefined;
    await release?.();
  }

  /**
   * Loses everything that has not reached the device, and mounts the filesystem again.
   * @param {() => Promise<unknown>} [killNode] Called after the cut. Without it, kill the node first.
   */
  async cutPower(killNode) {
    await shutDown(this.path);
    await killNode?.();
    await this.replace();
  }

  /**
   * Like `cutPower`, but also loses the writes that the device has completed and not flushed, such as those with O_DIRECT.
   * @param {() => Promise<unknown>} [killNode]
   */
  async loseWriteCache(killNode) {
    await shutDown(this.#backing);
    await killNode?.();
    await this.unmount();
    await unmount(this.#backing);
    this.#mountBacking();
    await this.replace();
  }

  /** Remembers what is on the device now, without the page cache. The node may be running: its writes wait for the copy. */
  async snapshot() {
    const thaw = await freeze(this.#backing);
    await runAsync('cp', ['--sparse=always', this.#image, join(this.#host, 'snapshot')]).finally(thaw);
  }

  /** Returns to the last `snapshot`, as a volatile write cache or a restored virtual machine does. Kill the node first. */
  async rollBack() {
    await this.unmount();
    await runAsync('cp', ['--sparse=always', join(this.#host, 'snapshot'), this.#image]);
    this.#attach();
    this.#mount();
  }

  /** Remounts the image on a working device. After `fail`, only data that reached the device survives. */
  async replace() {
    await this.unmount();
    this.#attach();
    this.#mount();
  }

  /** Mounts an empty filesystem on a working device, as after a drive was swapped. Kill the node first. */
  async replaceWithEmpty() {
    await this.unmount();
    this.#format();
  }

  /** Leaves the bare mount point behind, until `replace`. Kill the node first. */
  async unmount() {
    await this.release();
    if (this.#isMounted) await unmount(this.path);
    this.#isMounted = false;
    if (this.#requestSize !== undefined) writeFileSync(this.#requestSizeFile, this.#requestSize);
    this.#requestSize = undefined;
  }

  async remove() {
    await this.unmount();
    await unmount(this.#backing);
    await unmount(this.#host);
    rmSync(this.#host, { recursive: true });
  }
}

/**
 * Freezes a filesystem, and returns a function that thaws it. A process in its own session thaws it when its input closes,
 * so a test that is killed leaves nothing frozen.
 * @param {string} path
 */
async function freeze(path) {
  const script = 'fsfreeze --freeze "$0" || exit; echo; read -r _; fsfreeze --unfreeze "$0"';
  const holder = spawn('sh', ['-c', script, path], { stdio: ['pipe', 'pipe', 'inherit'], detached: true });
  const exited = once(holder, 'exit');
  await once(holder.stdout, 'readable');
  if (holder.stdout.read() === null) throw new Error(`could not freeze ${path}`);
  return async () => {
    holder.stdin.end();
    await exited;
  };
}

/** @param {string} path */
function shutDown(path) {
  return runAsync('perl', ['-e', shutDownScript, path]);
}

/** Retries, because a killed process or a loop device may still be releasing its files. @param {string} path */
async function unmount(path) {
  for (let attempt = 1; ; attempt += 1) {
    try {
      await runAsync('umount', [path]);
      return;
    } catch (error) {
      if (attempt === 100) throw error;
      await sleep(100);
    }
  }
}

/** @param {string} directory @param {string} name */
function fillFilesystem(directory, name) {
  const { bavail, bsize } = statfsSync(directory);
  // Allocates most of the space at once, and then writes until the filesystem is full, so the errors are expected.
  const script = `exec 2> /dev/null; fallocate -l "$1" "$0"; dd if=/dev/zero bs=64k >> "$0"
    dd if=/dev/zero of="$0.rest" bs=512; rm "$0.rest"; true`;
  run('sh', '-c', script, join(directory, name), String(Math.max(bavail * bsize - 2 ** 20, 0)));
}

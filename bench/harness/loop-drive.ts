import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { basename } from 'node:path';
import { text } from 'node:stream/consumers';
import type { Peer } from '../peers/outcome.js';
import { runTool } from '../peers/tool.js';

/** What a block device has completed. */
export interface DeviceCounts {
  readonly bytes: number;
  readonly writes: number;
  readonly flushes: number;
  readonly readBytes: number;
}

export interface DriveOptions {
  readonly filesystem: string;
  /** The limit on writes. Without it, the drive is as fast as the disk below it. */
  readonly bytesPerSecond?: number;
  /** The drive is in memory and has no write cache, so that it syncs as fast as a server's NVMe drive. */
  readonly isFast?: boolean;
}

const imageSize = '4G';
const sectorSize = 512;
const toolSecondsMax = 60;

/**
 * A limit of cgroup v1 applies only to the tasks of its own cgroup, and the kernel's write-back threads are in the root. So only
 * a limit in the root, on a server that runs there too, covers every write to the device.
 */
const limitsFile = '/sys/fs/cgroup/blkio/blkio.throttle.write_bps_device';

/** A discard would undo the image's preallocation, and ext4's lazy initialization would write during the measurement. */
const formatOptions: Readonly<Record<string, readonly string[]>> = {
  ext4: ['-E', 'nodiscard,lazy_itable_init=0,lazy_journal_init=0'],
  xfs: ['-K'],
};

/**
 * Attaches an image and prints its device. When its input closes, it removes the limit, the mount and the device, in that order,
 * because a limit would otherwise pass to the device's next user. It has its own session, so it also does that after a SIGKILL.
 */
const holderScript = `trap '' PIPE
if [ -n "$1" ]; then image=/dev/shm/millrace-drive-$$ create='truncate --size'; else image=$0.image create='fallocate --length'; fi
$create ${imageSize} "$image" && device=$(losetup --find --show --direct-io=on "$image")
rm -f "$image"
[ -n "$device" ] || exit 1
cache=/sys/block/\${device#/dev/}/queue/write_cache
[ -z "$1" ] || echo 'write through' > "$cache"
echo "$device"
read -r _
[ -z "$1" ] || echo 'write back' > "$cache"
[ -w ${limitsFile} ] && echo "$(cat /sys/block/\${device#/dev/}/dev) 0" > ${limitsFile}
umount --lazy "$0"
losetup --detach "$device"`;

/**
 * A new filesystem on a loop device of its own, whose counters therefore show what one server writes, with the filesystem's
 * overhead. The image is on the measured disk and bypasses the page cache, so a flush costs what it costs there.
 */
export class LoopDrive {
  /** The mount point. */
  readonly path: string;
  readonly #deviceFolder: string;
  readonly remove: () => Promise<void>;

  private constructor(path: string, device: string, remove: () => Promise<void>) {
    this.path = path;
    this.#deviceFolder = `/sys/block/${basename(device)}`;
    this.remove = remove;
  }

  static async mount(path: string, { filesystem, bytesPerSecond, isFast }: DriveOptions): Promise<Peer<LoopDrive>> {
    const options = formatOptions[filesystem];
    if (options === undefined) throw new Error(`unknown filesystem "${filesystem}": expected ext4 or xfs`);
    if (bytesPerSecond !== undefined && !canLimit())
      return { unavailable: 'no bandwidth limit: it needs root, in the root cgroup of the blkio controller of cgroup v1' };
    mkdirSync(path, { recursive: true });
    const holder = spawn('sh', ['-c', holderScript, path, isFast ? 'fast' : ''], { detached: true });
    const [errors, closed] = [text(holder.stderr), once(holder, 'close')];
    await once(holder.stdout, 'readable');
    const device = String(holder.stdout.read() ?? '').trim();
    holder.stdout.resume();
    if (device === '') return { unavailable: `no loop device: ${(await errors).trim()}` };
    const drive = new LoopDrive(path, device, async () => {
      holder.stdin.end();
      await closed;
    });
    const failure =
      runTool(`mkfs.${filesystem}`, ['-q', ...options, device], { secondsMax: toolSecondsMax }) ??
      runTool('mount', [device, path], { secondsMax: toolSecondsMax });
    if (failure !== undefined) {
      await drive.remove();
      return { unavailable: `no ${filesystem} on a loop device: ${failure}` };
    }
    if (bytesPerSecond !== undefined) writeFileSync(limitsFile, `${drive.#read('dev')} ${bytesPerSecond}`);
    return { value: drive };
  }

  /** Returns a function that reports what the device has completed since this call. */
  meter(): () => DeviceCounts {
    const before = this.#counts();
    return () => {
      const { bytes, writes, flushes, readBytes } = this.#counts();
      return {
        bytes: bytes - before.bytes,
        writes: writes - before.writes,
        flushes: flushes - before.flushes,
        readBytes: readBytes - before.readBytes,
      };
    };
  }

  /** The kernel's Documentation/block/stat.rst lists the fields. */
  #counts(): DeviceCounts {
    const fields = this.#read('stat').split(/\s+/).map(Number);
    const [writes = 0, sectors = 0, flushes = 0] = [fields[4], fields[6], fields[15]];
    return { bytes: sectors * sectorSize, writes, flushes, readBytes: (fields[2] ?? 0) * sectorSize };
  }

  #read(name: string): string {
    return readFileSync(`${this.#deviceFolder}/${name}`, 'utf8').trim();
  }
}

function canLimit(): boolean {
  const isInRootCgroup = /^\d+:blkio:\/$/m.test(readFileSync('/proc/self/cgroup', 'utf8'));
  // Only the real root has a release agent. A container shows its own cgroup as the root.
  const agent = statSync('/sys/fs/cgroup/blkio/release_agent', { throwIfNoEntry: false });
  return isInRootCgroup && agent !== undefined && agent.uid === process.geteuid?.();
}

// An emulated arm64 machine with one of Debian's kernels, an ext4 disk and no network. qemu-user passes system calls to the
// host's kernel and has no io_uring, so only a whole machine shows how the code behaves with an arm64 kernel and its page size.
//
// Nothing here needs root or a mount. The guest runs one script and powers off.

import { type ExecFileException, execFile } from 'node:child_process';
import { existsSync, mkdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { root } from '../support/cli/command-wrapper.js';
import { newDirectory } from '../support/directory.js';

const execute = promisify(execFile);

/** The modules that an ext4 file system on a virtio disk needs, each after its dependencies. */
const modules = ['virtio_blk', 'crc32c_generic', 'crc16', 'mbcache', 'jbd2', 'ext4'];

/** The guest's first process. Temporary files go to the disk too, because the initramfs has no O_DIRECT and evicts no pages. */
const init = `#!/bin/busybox sh
/bin/busybox --install -s /bin
export PATH=/bin TMPDIR=/disk/tmp
sh -ec '
  mount -t proc proc /proc; mount -t sysfs sysfs /sys; mount -t devtmpfs devtmpfs /dev
  for module in ${modules.join(' ')}; do insmod /modules/$module.ko; done
  ip link set lo up; ulimit -n 65536
  mount -t ext4 /dev/vda /disk; mkdir /disk/tmp; cd /disk
  echo "Linux $(uname -rm), pages of $(awk "/^KernelPageSize/ { print \\$2; exit }" /proc/self/smaps) KiB"
  sh -e /script'
echo "exit status $?"
poweroff -f -n
`;

const bash = (script: string, cwd: string, ...args: string[]) =>
  execute('bash', ['-eo', 'pipefail', '-c', script, 'bash', ...args], { cwd, env: { ...process.env, LC_ALL: 'C' } });

/**
 * Runs a busybox shell script as root, in a copy of `directory`, and returns the console's output. Rejects, with the end of that
 * output, if a command fails or the time is up. `kernel` is the name of a Debian package, such as linux-image-arm64.
 */
export async function runOnArm64(kernel: string, directory: string, script: string, timeoutMs: number): Promise<string> {
  const [system, machine] = [await downloadedSystem(kernel), await newDirectory()];
  mkdirSync(join(machine, 'root'));
  writeFileSync(join(machine, 'root/init'), init, { mode: 0o755 });
  writeFileSync(join(machine, 'root/script'), script);
  // The shared libraries are those of the cross compiler.
  await bash(
    `mkdir root/{dev,disk,lib,proc,sys}
    cp -r "$1"/{bin,modules} root
    cp /usr/aarch64-linux-gnu/lib/{ld-linux-aarch64,lib{atomic,c,dl,gcc_s,m,pthread,rt,stdc++,util}}.so.? root/lib
    (cd root; find . | cpio --create --format newc --owner 0:0 --quiet) >initramfs
    PATH=$PATH:/usr/sbin mke2fs -q -t ext4 -b 4096 -E lazy_itable_init=0 -d "$2" disk 8G`,
    machine,
    system,
    directory,
  );
  const options = [
    // The Neoverse N1 is the core of Graviton 2 and Ampere Altra.
    ...'-machine virt -cpu neoverse-n1 -m 3G -nodefaults -nic none -display none -serial file:console -no-reboot'.split(' '),
    ...['-kernel', join(system, 'vmlinuz'), '-initrd', 'initramfs', '-append', 'console=ttyAMA0 quiet panic=-1'],
    // The guest's syncs end at the virtual device. On the host, they would only slow down other tests.
    ...['-drive', 'file=disk,format=raw,if=virtio,cache=unsafe'],
  ];
  writeFileSync(join(machine, 'console'), '');
  const problem = await execute('qemu-system-aarch64', options, { cwd: machine, timeout: timeoutMs, killSignal: 'SIGKILL' }).then(
    () => '',
    (error: ExecFileException) => (error.killed ? `the machine was still running after ${timeoutMs} ms` : error.message),
  );
  const output = readFileSync(join(machine, 'console'), 'utf8').replaceAll('\r', '');
  if (!/^exit status 0$/m.test(output)) throw new Error(`the script failed on ${kernel}:\n${output.slice(-10_000)}\n${problem}`);
  return output;
}

/**
 * Downloads the kernel, its modules and busybox on first use, and keeps them beside the Rust build. apt checks Debian's
 * signatures. It has its own sources and state, so that this machine's stay as they are. The packages are from Debian 13, because
 * Debian 12 has no kernel for 16 KiB pages.
 */
async function downloadedSystem(kernel: string): Promise<string> {
  const path = join(root, 'target', `debian-${kernel}`);
  if (existsSync(path)) return path;
  const [apt, partial] = [await newDirectory(), `${path}.partial`];
  rmSync(partial, { recursive: true, force: true });
  writeFileSync(
    join(apt, 'sources.list'),
    'deb [arch=arm64 signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] http://deb.debian.org/debian trixie main\n',
  );
  writeFileSync(
    join(apt, 'apt.conf'),
    `Dir "${apt}"; Dir::Etc "."; Dir::State "."; Dir::State::status "/dev/null"; Dir::Cache "."; APT::Architecture "arm64";
#clear APT::Update;\n`,
  );
  await bash(
    `mkdir -p lists/partial "$2"/{bin,modules}
    apt-get -c apt.conf --error-on=any update
    apt-get -c apt.conf download busybox-static $(apt-cache -c apt.conf depends "$1" | awk '$1 == "Depends:" { print $2 }')
    for package in *.deb; do dpkg-deb --extract "$package" files; done
    cp files/boot/vmlinuz-* "$2/vmlinuz"
    cp files/usr/bin/busybox "$2/bin"
    for module in ${modules.join(' ')}; do xzcat "$(find files -name $module.ko.xz)" >"$2/modules/$module.ko"; done`,
    apt,
    kernel,
    partial,
  );
  renameSync(partial, path);
  return path;
}

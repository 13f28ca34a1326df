import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { cpSync, existsSync, readFileSync, renameSync, rmSync } from 'node:fs';
import { basename, join } from 'node:path';
import { promisify } from 'node:util';
import { vi } from 'vitest';
import { root } from '../support/cli/command-wrapper.js';
import { newDirectory } from '../support/directory.js';

const execute = promisify(execFile);

/** Without systemd outside, nothing creates a unit for a container. It then needs cgroups of its own, to run beside others. */
const hasSystemd = existsSync('/run/systemd/system');
const cgroupRoots = ['/sys/fs/cgroup', '/sys/fs/cgroup/systemd', '/sys/fs/cgroup/unified'].filter((path) =>
  existsSync(join(path, 'cgroup.procs')),
);

/** A minimal Debian system without Node.js, Rust or a C compiler, booted with systemd in a container. */
export class DebianHost {
  /** The container's root directory, as seen from outside. */
  readonly directory: string;
  readonly #container: ChildProcess;
  readonly #cgroups: readonly string[];

  /** `files` are copied to /srv, which is the working directory of commands. A private network has only loopback. */
  static async boot(files: readonly string[], network: 'private' | 'shared', system?: string): Promise<DebianHost> {
    const directory = await newDirectory();
    await execute('cp', ['--archive', `${system ?? (await baseSystem())}/.`, directory]);
    for (const file of files) cpSync(file, join(directory, 'srv', basename(file)));
    const host = new DebianHost(directory, network);
    await vi.waitFor(() => host.run('systemctl is-active multi-user.target'), { timeout: 120_000, interval: 500 });
    return host;
  }

  private constructor(directory: string, network: 'private' | 'shared') {
    this.directory = directory;
    const options = [
      ...['--boot', '--directory', directory, '--register=no', '--link-journal=no', '--console=passive'],
      ...(network === 'private' ? ['--private-network'] : []),
      ...(hasSystemd ? [] : ['--keep-unit']),
    ];
    this.#cgroups = hasSystemd ? [] : cgroupRoots.map((path) => join(path, `debian-host-${basename(directory)}`));
    const enterCgroups = this.#cgroups.map((path) => `mkdir ${path}; echo $$ >${path}/cgroup.procs;`).join(' ');
    // The container gets no system call filter of its own, so that only the unit's filter applies.
    const script = `${enterCgroups} SYSTEMD_SECCOMP=0 exec systemd-nspawn "$@"`;
    this.#container = spawn('sh', ['-ec', script, 'sh', ...options], { stdio: 'ignore' });
  }

  /** The ID of the container's first process, as seen from outside. */
  get pid(): string {
    const { pid } = this.#container;
    return readFileSync(`/proc/${pid}/task/${pid}/children`, 'utf8').trim();
  }

  /** Runs a bash script as root and returns its stdout. Rejects, with its output, if any command fails. */
  run(script: string): Promise<string> {
    const environment = ['env', '-i', 'PATH=/usr/local/bin:/usr/sbin:/usr/bin', 'LANG=C.UTF-8'];
    return this.#enter(['--all', ...environment], `cd /srv\n${script}`);
  }

  /** Runs a script with this machine's programs, on the container's network. */
  runOnNetwork(script: string): Promise<string> {
    return this.#enter(['--net'], script);
  }

  async shutDown(): Promise<void> {
    if (this.#container.exitCode !== null) return;
    this.#container.kill('SIGTERM');
    await once(this.#container, 'exit');
    for (const path of this.#cgroups) await execute('find', [path, '-type', 'd', '-delete']);
  }

  async #enter(args: readonly string[], script: string): Promise<string> {
    const running = execute('nsenter', ['--target', this.pid, ...args, 'bash', '-eo', 'pipefail', '-c', script], {
      maxBuffer: 64 << 20,
    });
    running.child.stdin?.end();
    const { stdout } = await running.catch((error: Error & { readonly stdout: string }) => {
      throw new Error(`${error.message}${error.stdout.slice(-5000)}`);
    });
    return stdout;
  }
}

/** Installs this machine's Debian release on first use. It is kept beside the Rust build, which no other tool walks through. */
export async function baseSystem(): Promise<string> {
  const [, release = ''] = /^VERSION_CODENAME=(\w+)/m.exec(readFileSync('/etc/os-release', 'utf8')) ?? [];
  const path = join(root, 'target', `debian-${release}`);
  if (existsSync(path)) return path;
  const partial = `${path}.partial`;
  rmSync(partial, { recursive: true, force: true });
  await execute('debootstrap', ['--variant=minbase', '--include=systemd,dbus,curl', release, partial]);
  renameSync(partial, path);
  return path;
}

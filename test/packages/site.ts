// A small data centre: Debian hosts with sshd on one network, and a control machine with Ansible but without Millrace.

import { execFile } from 'node:child_process';
import { createHash } from 'node:crypto';
import { existsSync } from 'node:fs';
import { promisify } from 'node:util';
import { baseSystem, DebianHost } from './debian-host.js';

const shell = (script: string, ...args: string[]) =>
  promisify(execFile)('bash', ['-ec', script, ...args], { maxBuffer: 64 << 20 });

/** Starts a script that runs as the user who may log in to every host, and use sudo there. */
export const asOperator = (script: string) =>
  `runuser --login operator1 --command 'bash -e' <<'END_OF_SCRIPT'\n${script}\nEND_OF_SCRIPT`;

const inRoot = 'env -i PATH=/usr/sbin:/usr/bin DEBIAN_FRONTEND=noninteractive chroot "$0"';
const install = `${inRoot} apt-get install --yes --no-install-recommends`;

/** The site has no route to a mirror, so what the playbook installs is already in apt's cache. */
const hostRecipe = `
  ${inRoot} apt-get update
  ${install} openssh-server sudo python3-apt
  ${install} --download-only prometheus systemd-timesyncd
  ${inRoot} useradd --create-home --shell /bin/bash operator1
  echo 'operator1 ALL=(ALL) NOPASSWD: ALL' >"$0/etc/sudoers.d/operator1"
  ${inRoot} runuser --login operator1 --command 'ssh-keygen -N "" -f ~/.ssh/id_ed25519 -t ed25519; cp .ssh/*.pub .ssh/authorized_keys'`;

/** The newest Ansible needs a newer Python than Debian 12 has. */
const controlRecipe = `
  ${install} ansible-core kcat
  micromamba create --yes --channel conda-forge --prefix "$0/opt/python" python=3.15 pip
  "$0/opt/python/bin/python" -m pip install ansible-core==2.22.1`;
export const newestAnsiblePlaybook = '/opt/python/bin/python -m ansible playbook';

/** Runs the recipe, with $0 as the root directory, on a copy of a system. The result is kept for later runs. */
async function derivedSystem(base: string, recipe: string): Promise<string> {
  const path = `${base}-${createHash('sha256').update(recipe).digest('hex').slice(0, 8)}`;
  if (!existsSync(path))
    await shell(`rm -rf "$0"; cp --archive "$1" "$0"; ${recipe}; mv "$0" "$2"`, `${path}.partial`, base, path);
  return path;
}

export class Site {
  readonly #hosts = new Map<string, DebianHost>();

  /** Boots the hosts, and one named `control` with the `files` in /srv. Its network namespace has the bridge. */
  async boot(names: readonly string[], files: readonly string[]): Promise<void> {
    const system = await derivedSystem(await baseSystem(), hostRecipe);
    const control = await DebianHost.boot(files, 'private', await derivedSystem(system, controlRecipe));
    this.#hosts.set('control', control);
    await control.runOnNetwork('ip link add hub type bridge; ip address add 10.9.0.100/24 dev hub; ip link set hub up');
    const addresses = names.map((name, index) => `10.9.0.${index + 1} ${name} public.${name}`).join('\n');
    for (const [index, name] of names.entries()) {
      const host = await DebianHost.boot([], 'private', system);
      this.#hosts.set(name, host);
      await control.runOnNetwork(`ip link add port${index} up master hub type veth peer eth0 netns ${host.pid}`);
      await host.runOnNetwork(`ip address add 10.9.0.${index + 1}/24 dev eth0; ip link set eth0 up`);
      // Otherwise Ansible would update the package lists.
      await host.run('touch /var/lib/apt/lists');
    }
    for (const host of this.#hosts.values()) await host.run(`echo "127.0.0.1 localhost $HOSTNAME\n${addresses}" >/etc/hosts`);
    await control.run(asOperator(`ssh-keyscan ${names.join(' ')} >.ssh/known_hosts`));
  }

  host(name: string): DebianHost {
    const host = this.#hosts.get(name);
    if (host === undefined) throw new Error(`the site has no host ${name}`);
    return host;
  }

  async shutDown(): Promise<void> {
    await Promise.all([...this.#hosts.values()].map((host) => host.shutDown()));
  }
}

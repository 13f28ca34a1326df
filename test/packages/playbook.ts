// Runs the playbook as docs/operating/three-hosts.md says: from a control machine without Millrace, over SSH and sudo, on hosts
// that boot systemd.

import { cpSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import { root } from '../support/cli/command-wrapper.js';
import { blocksOf } from '../support/cli/readme.js';
import { releaseFile } from './release.js';
import { asOperator, newestAnsiblePlaybook, Site } from './site.js';

export const page = 'docs/operating/three-hosts.md';
const [copyPlaybook = '', runPlaybook = ''] = blocksOf('Set up the cluster', page).map((block) => block.trim());
export const brokers = ['broker-1.example', 'broker-2.example', 'broker-3.example'] as const;
export const monitor = 'monitor.example';
export const drives = '/var/lib/millrace/nvme0 /var/lib/millrace/nvme1';
export const mountDrives = `for path in ${drives}; do mkdir -p $path; install -d -m 700 /drives$path/lost+found; mount --bind /drives$path $path; done`;
export const kcat = 'kcat -F secrets/admin.kcat.conf';
export const slow = { timeout: 1_200_000 };
export const site = new Site();

export const on = (name: string, script: string) => site.host(name).run(script);
export const onBrokers = (script: string) => Promise.all(brokers.map((name) => on(name, script)));
export const onControl = (script: string) => on('control', asOperator(`export LANG=C.UTF-8; cd ~/cluster\n${script}`));
export const inCluster = (name: string) => join(site.host('control').directory, 'home/operator1/cluster', name);
export const secret = (name: string) => readFileSync(inCluster(`secrets/${name}`), 'utf8');
export const debians = (options = '') => onControl(`${runPlaybook} ${options} 2>&1`);
export const newest = (options = '') =>
  onControl(`${runPlaybook.replace('ansible-playbook', newestAnsiblePlaybook)} ${options} 2>&1`);
export const changesIn = (output: string) => [...output.matchAll(/: ok=\d+ +changed=(\d+)/g)].map(([, count]) => Number(count));
export const pids = () => onBrokers('systemctl show --property MainPID --value millrace');

/** Boots the hosts of the example inventory and the `spares`, and copies the playbook to the control machine. */
export async function bootSite(...spares: readonly string[]): Promise<void> {
  await site.boot([...brokers, monitor, ...spares], [releaseFile(/\.deb$/)]);
  cpSync(join(root, 'packaging/ansible'), join(site.host('control').directory, 'srv/packaging/ansible'), { recursive: true });
  await on('control', `mkdir -p dist/release; mv *.deb dist/release\n${asOperator(`cd /srv\n${copyPlaybook}`)}`);
}

/** Returns a function that undoes the edit. */
export function editInventory(from: string, to: string): () => void {
  const text = readFileSync(inCluster('inventory.yml'), 'utf8');
  expect(text).toContain(from);
  writeFileSync(inCluster('inventory.yml'), text.replace(from, to));
  return () => writeFileSync(inCluster('inventory.yml'), text);
}

export async function prometheus(path: string) {
  return JSON.parse(await on(monitor, `curl --silent --fail --globoff '127.0.0.1:9090/api/v1/${path}'`)).data;
}

let topicsCount = 0;

/** Requires that every record which kcat produces during the work is acknowledged, and is stored once. */
export async function underTraffic<T>(work: () => Promise<T>, client = kcat): Promise<T> {
  const topic = `traffic-${++topicsCount}`;
  await on(brokers[1], `millrace topic create ${topic} --partitions 6`);
  const producing = onControl(`rm -f stop; for ((last = 200; ; last += 200)); do
    seq $((last - 199)) $last; echo $last >sent; [ ! -e stop ] || break; sleep 0.2
  done | ${client} -P -t ${topic} -X enable.idempotence=true -X sticky.partitioning.linger.ms=0 -E`);
  const [result] = await Promise.all([work().finally(() => onControl('touch stop')), producing]);
  await onControl(`${kcat} -C -t ${topic} -e -q -E | sort -n | cmp - <(seq $(cat sent))`);
  return result;
}

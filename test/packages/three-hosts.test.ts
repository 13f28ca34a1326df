import { cpSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { root } from '../support/cli/command-wrapper.js';
import { blocksOf } from '../support/cli/readme.js';
import { removeDirectoriesAfterwards } from '../support/directory.js';
import { releaseFile } from './release.js';
import { asOperator, newestAnsiblePlaybook, Site } from './site.js';

// Follows docs/operating/three-hosts.md from a control machine without Millrace, over SSH and sudo, on hosts that boot systemd.
// The tests run in order. They alternate between Debian's Ansible and the newest.

removeDirectoriesAfterwards();

const page = 'docs/operating/three-hosts.md';
const [copyPlaybook = '', runPlaybook = ''] = blocksOf('Set up the cluster', page).map((block) => block.trim());
const [inventory = ''] = blocksOf('Set up the cluster', page, 'yaml');
const brokers = ['broker-1.example', 'broker-2.example', 'broker-3.example'] as const;
const [first, second, third] = brokers;
const monitor = 'monitor.example';
const drives = '/var/lib/millrace/nvme0 /var/lib/millrace/nvme1';
const mountDrives = `for path in ${drives}; do mkdir -p $path; install -d -m 700 /drives$path/lost+found; mount --bind /drives$path $path; done`;
const slow = { timeout: 1_200_000 };
const site = new Site();

const on = (name: string, script: string) => site.host(name).run(script);
const onBrokers = (script: string) => Promise.all(brokers.map((name) => on(name, script)));
const onControl = (script: string) => on('control', asOperator(`export LANG=C.UTF-8; cd ~/cluster\n${script}`));
const inCluster = (name: string) => join(site.host('control').directory, 'home/operator1/cluster', name);
const secret = (name: string) => readFileSync(inCluster(`secrets/${name}`), 'utf8');
const debians = (options = '') => onControl(`${runPlaybook} ${options} 2>&1`);
const newest = (options = '') => onControl(`${runPlaybook.replace('ansible-playbook', newestAnsiblePlaybook)} ${options} 2>&1`);
const changesIn = (output: string) => [...output.matchAll(/: ok=\d+ +changed=(\d+)/g)].map(([, count]) => Number(count));
const pids = () => onBrokers('systemctl show --property MainPID --value millrace');
const installedVersions = () => onBrokers('dpkg-query --show millrace | cut -f 2 | xargs printf');
const asAdmin = (script: string) => on(third, `${secret('admin.env')}\nMILLRACE_SSL_CA=/etc/millrace/ca.pem\n${script}`);
const kcat = 'kcat -F secrets/admin.kcat.conf';

function editInventory(from: string, to: string): void {
  const text = readFileSync(inCluster('inventory.yml'), 'utf8');
  expect(text).toContain(from);
  writeFileSync(inCluster('inventory.yml'), text.replace(from, to));
}

async function prometheus(path: string) {
  return JSON.parse(await on(monitor, `curl --silent --fail --globoff '127.0.0.1:9090/api/v1/${path}'`)).data;
}

const scrapedNodes = async () => (await prometheus('query?query=sum(up{job="millrace"})')).result[0].value[1];

beforeAll(async () => {
  await site.boot([...brokers, monitor], [releaseFile(/\.deb$/)]);
  await onBrokers(mountDrives);
  cpSync(join(root, 'packaging/ansible'), join(site.host('control').directory, 'srv/packaging/ansible'), { recursive: true });
  await on('control', `mkdir -p dist/release; mv *.deb dist/release\n${asOperator(`cd /srv\n${copyPlaybook}`)}`);
});
afterAll(() => site.shutDown());

test('the page shows the example inventory, and --check passes on bare hosts without changing them', slow, async () => {
  expect(readFileSync(inCluster('inventory.yml'), 'utf8').replace(/^#.*\n/, '')).toBe(inventory);
  await debians('--check');
  expect(await onBrokers('find /etc /var/cache -name "millrace*"')).toEqual(['', '', '']);
  expect(await onControl('ls')).not.toContain('secrets');
});

test('one command sets up the cluster, and no log or host keeps a secret of the control machine', slow, async () => {
  const output = await newest('-vvv --diff');
  expect(output).toContain('kcat -F /home/operator1/cluster/secrets/admin.kcat.conf -L');
  expect(await onControl(blocksOf('Connect', page).join('\n'))).toBe('hello\n');
  expect(await onBrokers('systemctl is-enabled millrace systemd-timesyncd')).toEqual(Array(3).fill('enabled\nenabled\n'));

  const keyIn = (name: string) => /PRIVATE KEY-----\n.*\n(.{40})/.exec(secret(name))?.[1] ?? '';
  const secrets = {
    admin: /PASSWORD=(\w+)/.exec(secret('admin.env'))?.[1] ?? '',
    authority: keyIn('ca.key'),
    prometheus: secret('prometheus.password').trim(),
    ...Object.fromEntries(brokers.map((name, index) => [name, keyIn(`node-${index + 1}/peer.pem`)])),
  };
  const secretsIn = (text: string) => Object.entries(secrets).flatMap(([name, value]) => (text.includes(value) ? name : []));
  // The folder of secrets travels as an archive in base64.
  const withArchives = (text: string) =>
    text + Buffer.from(text.replaceAll('\\n', '').match(/[\w+/]{5000,}/)?.[0] ?? '', 'base64');
  expect(secretsIn(withArchives(output))).toEqual([]);
  const patterns = Object.values(secrets).map((value) => `-e '${value}'`);
  for (const name of [...brokers, monitor]) {
    const search = `grep -rhoaFs -D skip ${patterns.join(' ')} /etc /home /root /run /tmp /var/tmp /var/lib/millrace || true`;
    expect(secretsIn(withArchives(await on(name, `journalctl --all; ${search}`)))).toEqual([
      name === monitor ? 'prometheus' : name,
    ]);
  }
  expect(await onControl('find secrets -perm /077 ! -name names.json')).toBe('');
  expect(await on(first, 'find /etc/millrace -type f -perm /027')).toBe('');
});

test('clients without a login are refused, and Prometheus scrapes every node as a user that cannot read records', async () => {
  const status = (options: string) =>
    on(first, `curl -s -o /dev/null -w '%{http_code}' --cacert /etc/millrace/ca.pem ${options}`);
  const login = `--user prometheus:${secret('prometheus.password').trim()}`;
  for (const name of brokers) expect(await status(`https://${name}:9080/metrics`)).toBe('401');
  expect(await status(`${login} 'https://${first}:9080/api/v1/topics/greetings/partitions/0/records?offset=0'`)).toBe('403');
  const anonymous = `kcat -b ${first} -X security.protocol=ssl -X ssl.ca.location=secrets/ca.pem -L -m 3`;
  await expect(onControl(anonymous)).rejects.toThrow('Failed to acquire metadata');
  expect(await scrapedNodes()).toBe('3');
  expect(JSON.stringify(await prometheus('rules'))).toContain('MillraceDown');
  await expect(on(first, `curl --silent --show-error ${monitor}:9090`)).rejects.toThrow(/connect/i);
});

test('a second run changes nothing and restarts nothing, with either Ansible', slow, async () => {
  const allPids = async () => [...(await pids()), await on(monitor, 'systemctl show --property MainPID prometheus')];
  const before = await allPids();
  expect(changesIn(await debians())).toEqual([0, 0, 0, 0]);
  expect(changesIn(await newest())).toEqual([0, 0, 0, 0]);
  expect(await allPids()).toEqual(before);
});

test('it refuses --limit, lost secrets, a moved node and a cluster with a frozen node', slow, async () => {
  const before = await pids();
  await expect(newest(`--limit ${second}`)).rejects.toThrow('do not use --limit');
  await expect(debians('-e millrace_address=elsewhere.example')).rejects.toThrow('cannot move to elsewhere.example');
  await onControl('mv secrets lost');
  await expect(debians()).rejects.toThrow('Restore that folder from your backup');
  await onControl('test ! -e secrets; mv lost secrets');
  await on(third, 'systemctl kill --signal STOP millrace');
  await expect(debians(`-e '{"millrace_settings": {"num.partitions": 7}}'`)).rejects.toThrow('node 3 is down');
  await on(third, 'systemctl kill --signal CONT millrace');
  expect(await onBrokers('grep --count num.partitions /etc/millrace/*.config.json || true')).toEqual(['0\n', '0\n', '0\n']);
  expect(await pids()).toEqual(before);
  await asAdmin('millrace cluster status --wait');
});

test(
  'an upgrade that stops before a restart is finished by the next run, one node at a time and without loss',
  slow,
  async () => {
    const [oldVersion] = await installedVersions();
    await onControl(`dpkg-deb --raw-extract millrace.deb newer
    sed -i 's/^Version: .*/Version: 99.0.0/' newer/DEBIAN/control
    sed -i 's/"version": ".*"/"version": "99.0.0"/' newer/usr/lib/millrace/package/package.json
    dpkg-deb --root-owner-group -Zzstd -z1 --build newer millrace.deb`);
    await asAdmin(
      'millrace topic create orders --partitions 6; millrace topic create scratch --partitions 3 --replication-factor 1 --config min.insync.replicas=1',
    );
    const before = await pids();
    expect(changesIn(await newest('--check --diff'))).not.toContain(0);
    await expect(debians()).rejects.toThrow('not ok to stop node 1');
    expect([await pids(), await installedVersions()]).toEqual([before, ['99.0.0', oldVersion, oldVersion]]);

    // kcat fails unless every record is acknowledged.
    const producing = onControl(`for ((last = 200; ; last += 200)); do
      seq $((last - 199)) $last; echo $last >sent; [ ! -e stop ] || break; sleep 0.2
    done | ${kcat} -P -t orders -X enable.idempotence=true -X sticky.partitioning.linger.ms=0 -E`);
    const since = Math.floor(Date.now() / 1000);
    editInventory('  vars:\n', '  vars:\n    millrace_ignore_topics: [scratch]\n');
    const output = await newest().finally(() => onControl('touch stop'));
    await producing;
    expect(output.match(/ \d +99\.0\.0 /g)).toHaveLength(3);
    await onControl(`${kcat} -C -t orders -e -q | sort -n | cmp - <(seq $(cat sent))`);

    // A node logs "ready" once its replicas are in sync.
    const logs = await onBrokers(
      `journalctl --unit millrace --since @${since} --output cat | grep -E '"msg":"(stopping|ready)"'`,
    );
    const events = logs.flatMap((log) => log.trim().split('\n')).map((line) => JSON.parse(line));
    expect(events.map(({ msg }) => msg).join(' ')).toBe('stopping ready stopping ready stopping ready');
    expect(events.toSorted((a, b) => a.time - b.time)).toEqual(events);
  },
);

test(
  'a bad setting stops at the first node and leaves two serving; the next run corrects it, adds drives and rolls back',
  slow,
  async () => {
    const [, ...others] = await pids();
    editInventory('log.retention.hours: 168', 'log.retention.huors: 24');
    await expect(debians()).rejects.toThrow(/log\.retention\.huors/);
    expect(await pids()).toEqual(['0\n', ...others]);
    expect(await onBrokers('grep --count huors /etc/millrace/*.config.json || true')).toEqual(['1\n', '0\n', '0\n']);
    await onControl(`echo more | ${kcat} -P -t greetings`);

    editInventory('huors: 24', 'hours: 24');
    editInventory('  vars:\n', '  vars:\n    millrace_client_names: ["public.{{ inventory_hostname }}"]\n');
    editInventory('nvme1]', 'nvme1, /mnt/nvme2]');
    await onControl('cp /srv/dist/release/*.deb millrace.deb');
    expect(await debians(`-e millrace_new_drives=${brokers.join()}`)).not.toContain('99.0.0');
    expect((await asAdmin('millrace drive list')).match(/ online /g)).toHaveLength(9);
    expect(await onBrokers("grep --count 'hours\": 24' /run/millrace/*.json")).toEqual(['1\n', '1\n', '1\n']);
    expect((await onControl(`${kcat} -L`)).match(/ at public\.broker-\d\.example:9092/g)).toHaveLength(3);
    expect(await onControl(`${kcat} -C -t greetings -e`)).toBe('hello\nmore\n');
  },
);

test('a node does not start on drives that are not mounted, and is refilled once they are named as new', slow, async () => {
  await asAdmin('millrace topic delete scratch');
  await on(second, `systemctl stop millrace; umount ${drives}; rm -r /mnt/nvme2`);
  await expect(newest()).rejects.toThrow('--data-must-exist forbids');
  expect(await on(second, `find ${drives} -mindepth 1`)).toBe('');
  await on(second, `rm -r /drives; ${mountDrives}`);
  await newest(`-e millrace_new_drives=${second}`);
  expect(await on(second, 'grep -rlF hello /drives /mnt | wc -l')).not.toBe('0\n');
  expect(await on(second, 'ls /run')).not.toContain('millrace-new-drives');
});

test('a fourth host joins and leaves, and certificates are renewed, all without a restart', slow, async () => {
  const serialOf = (id: number) => `openssl s_client -connect 10.9.0.${id}:9092 2>/dev/null | openssl x509 -noout -serial`;
  const certificates = () => Promise.all([1, 2, 3].map((id) => site.host('control').runOnNetwork(serialOf(id))));
  const [before, serials] = [await pids(), await certificates()];
  const fourth = `    ${monitor}: { millrace_node_id: 4, millrace_data: [/srv/millrace] }\n`;
  editInventory('  vars:\n', `${fourth}  vars:\n`);
  editInventory(`    ${monitor}:\n`, `    ${monitor}: { millrace_alertmanagers: ['127.0.0.1:9093'] }\n`);
  await newest();
  expect((await prometheus('alertmanagers')).activeAlertmanagers).toHaveLength(1);
  expect(await scrapedNodes()).toBe('4');
  const renewed = await certificates();
  await debians('-e millrace_renew=true');
  expect(new Set([...serials, ...renewed, ...(await certificates())]).size).toBe(9);
  await asAdmin('millrace cluster drain 4; millrace cluster remove 4');
  editInventory(fourth, '');
  await debians();
  expect((await prometheus('targets')).activeTargets).toHaveLength(3);
  expect(await pids()).toEqual(before);
});

test('a Prometheus with a configuration of its own is left alone', slow, async () => {
  await on(monitor, 'echo "scrape_configs: []" >/etc/prometheus/prometheus.yml');
  await expect(debians(`--start-at-task 'Look for a Prometheus*'`)).rejects.toThrow('has been edited');
  expect(await on(monitor, 'cat /etc/prometheus/prometheus.yml')).toBe('scrape_configs: []\n');
});

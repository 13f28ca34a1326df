import { readFileSync } from 'node:fs';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { blocksOf } from '../support/cli/readme.js';
import { removeDirectoriesAfterwards } from '../support/directory.js';
import {
  bootSite,
  brokers,
  changesIn,
  debians,
  drives,
  editInventory,
  inCluster,
  kcat,
  monitor,
  mountDrives,
  newest,
  on,
  onBrokers,
  onControl,
  page,
  pids,
  prometheus,
  secret,
  site,
  slow,
  underTraffic,
} from './playbook.js';

// Follows docs/operating/three-hosts.md on good days. The tests run in order, and alternate between Debian's Ansible and the newest.

removeDirectoriesAfterwards();

const [inventory = ''] = blocksOf('Set up the cluster', page, 'yaml');
const [first, second, third] = brokers;
const installedVersions = () => onBrokers('dpkg-query --show millrace | cut -f 2 | xargs printf');
const asAdmin = (script: string) => on(third, script);
const scrapedNodes = async () => (await prometheus('query?query=sum(up{job="millrace"})')).result[0].value[1];

beforeAll(() => bootSite());
afterAll(() => site.shutDown());

test(
  'the page shows the example inventory, unmounted drives are refused, and --check passes without a change',
  slow,
  async () => {
    expect(readFileSync(inCluster('inventory.yml'), 'utf8').replace(/^#.*\n/, '')).toBe(inventory);
    await expect(debians()).rejects.toThrow('needs a drive of its own');
    await onBrokers(mountDrives);
    await debians('--check');
    expect(await onBrokers('find /etc /var/cache -name "millrace*"')).toEqual(['', '', '']);
    expect(await onControl('ls')).not.toContain('secrets');
  },
);

test('one command sets up the cluster, and no log or host keeps a secret of the control machine', slow, async () => {
  const output = await newest('-vvv --diff');
  expect(output).toContain('kcat -F /home/operator1/cluster/secrets/admin.kcat.conf -L');
  expect(await onControl(blocksOf('Connect', page).join('\n'))).toMatch(/^hello\n[\s\S]*health: healthy/);
  expect(await onBrokers('systemctl is-enabled millrace systemd-timesyncd')).toEqual(Array(3).fill('enabled\nenabled\n'));

  const keyIn = (pem: string) => /PRIVATE KEY-----\n.*\n(.{40})/.exec(pem)?.[1] ?? '';
  const peerKeys = (await onBrokers('cat /etc/millrace/peer.pem')).map(keyIn);
  const secrets = {
    admin: /PASSWORD=(\w+)/.exec(secret('admin.env'))?.[1] ?? '',
    authority: keyIn(secret('ca.key')),
    root: secret('root.password'),
    prometheus: secret('prometheus.password').trim(),
    ...Object.fromEntries(brokers.map((name, index) => [name, peerKeys[index] ?? ''])),
  };
  const secretsIn = (text: string) => Object.entries(secrets).flatMap(([name, value]) => (text.includes(value) ? name : []));
  // Some secrets travel in base64.
  const withArchives = (text: string) => text + text.match(/[\w+/]{40,}/g)?.map((each) => Buffer.from(each, 'base64'));
  expect(secretsIn(withArchives(output))).toEqual([]);
  const patterns = Object.values(secrets).map((value) => `-e '${value}'`);
  for (const name of [...brokers, monitor]) {
    const search = `grep -rhoaFs -D skip ${patterns.join(' ')} /etc /home /root /run /tmp /var/tmp /var/lib/millrace || true`;
    expect(secretsIn(withArchives(await on(name, `journalctl --all; ${search}`)))).toEqual(
      name === monitor ? ['prometheus'] : ['root', name],
    );
  }
  expect(await onControl('find secrets -perm /077')).toBe('');
  expect(await on(first, 'find /etc/millrace /root/.config -type f -perm /027 ! -empty')).toBe('');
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

test('it refuses --limit, mistakes in the inventory and a restart beside a frozen node', slow, async () => {
  const before = await pids();
  await expect(newest(`--limit ${second}`)).rejects.toThrow('do not use --limit');
  await expect(debians('-e millrace_address=elsewhere.example')).rejects.toThrow('cannot move to elsewhere.example');
  for (const [from, to, refusal] of [
    ['node_id: 3 }', 'node_id: 4 }', 'This host has node 3, but the inventory says 4'],
    ['  vars:\n', '  vars:\n    millrace_client_names: [typo.example]\n', 'cannot resolve'],
    [`${third}: { millrace_node_id: 3`, 'typo.example: { millrace_node_id: 4', 'No node is removed while typo.example'],
    [', /var/lib/millrace/nvme1]', ']', 'nvme1, which millrace_data leaves out'],
    [`${third}: {`, `${monitor}: { millrace_require_mounts: false,`, `Node 3 is running at ${third}`],
    [`${third}: { millrace_node_id: 3`, `${monitor}: { millrace_require_mounts: false, millrace_node_id: 4`, 'millrace_remove=3'],
  ] as const) {
    const undo = editInventory(from, to);
    await expect(debians(refusal.startsWith('No node') ? '-e millrace_remove=3' : '')).rejects.toThrow(refusal);
    undo();
  }
  await on(third, 'systemctl kill --signal STOP millrace');
  await expect(debians(`-e '{"millrace_settings": {"num.partitions": 7}}'`)).rejects.toThrow('node 3 is down');
  await on(third, 'systemctl kill --signal CONT millrace');
  expect(await onBrokers('grep --count num.partitions /etc/millrace/*.config.json || true')).toEqual(['0\n', '0\n', '0\n']);
  expect(await pids()).toEqual(before);
  await asAdmin('millrace cluster status --wait');
});

test(
  'an upgrade installs nothing on a node that may not stop, and then goes one node at a time and without loss',
  slow,
  async () => {
    const [oldVersion] = await installedVersions();
    await onControl(`dpkg-deb --raw-extract millrace.deb newer
    sed -i 's/^Version: .*/Version: 99.0.0/' newer/DEBIAN/control
    sed -i 's/"version": ".*"/"version": "99.0.0"/' newer/usr/lib/millrace/package/package.json
    dpkg-deb --root-owner-group -Zzstd -z1 --build newer millrace.deb`);
    await asAdmin('millrace topic create scratch --partitions 3 --replication-factor 1 --config min.insync.replicas=1');
    const before = await pids();
    expect(changesIn(await newest('--check --diff'))).not.toContain(0);
    await expect(debians()).rejects.toThrow('not ok to stop node 1');
    expect([await pids(), await installedVersions()]).toEqual([before, [oldVersion, oldVersion, oldVersion]]);

    const since = Math.floor(Date.now() / 1000);
    editInventory('  vars:\n', '  vars:\n    millrace_ignore_topics: [scratch]\n');
    const output = await underTraffic(newest);
    expect(output.match(/ \d +99\.0\.0 /g)).toHaveLength(3);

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
    await onBrokers('mkdir /mnt/nvme2; mount --bind /mnt/nvme2 /mnt/nvme2');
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
  await on(second, `systemctl stop millrace; umount ${drives}; rm -r /mnt/nvme2/*`);
  await expect(newest()).rejects.toThrow('--data-must-exist forbids');
  await expect(debians(`-e millrace_new_drives=${second}`)).rejects.toThrow('needs a drive of its own');
  expect(await on(second, `find ${drives} -mindepth 1`)).toBe('');
  await on(second, `rm -r /drives; ${mountDrives}`);
  await newest(`-e millrace_new_drives=${second}`);
  expect(await on(second, 'grep -rlF hello /drives /mnt | wc -l')).not.toBe('0\n');
  expect(await on(second, 'ls /run')).not.toContain('millrace-new-drives');
});

test('a reinstalled host keeps its data, although its user had another ID', slow, async () => {
  await asAdmin(`millrace topic create only-there --replication-factor 1 --config min.insync.replicas=1
    millrace reassignment start --topic only-there --partition 0 --replicas 2; echo kept | millrace produce only-there`);
  await underTraffic(async () => {
    await on(
      second,
      `systemctl disable --now millrace; dpkg --purge millrace; rm -rf /etc/millrace /etc/systemd/system/millrace.service.d /root/.config
      chown --recursive 4321:4321 ${drives} /mnt/nvme2`,
    );
    await newest();
  });
  expect(await onControl(`${kcat} -C -t only-there -e`)).toBe('kept\n');
  await asAdmin('millrace topic delete only-there');
});

test('a fourth host joins and leaves, and certificates are renewed, all without a restart', slow, async () => {
  const serialOf = (id: number) => `openssl s_client -connect 10.9.0.${id}:9092 2>/dev/null | openssl x509 -noout -serial`;
  const certificates = () => Promise.all([1, 2, 3].map((id) => site.host('control').runOnNetwork(serialOf(id))));
  const [before, serials] = [await pids(), await certificates()];
  const fourth = `    ${monitor}: { millrace_node_id: 4, millrace_data: [/srv/millrace], millrace_require_mounts: false }\n`;
  editInventory('  vars:\n', `${fourth}  vars:\n`);
  editInventory('  vars:\n', "  vars:\n    millrace_alertmanagers: ['127.0.0.1:9093']\n");
  await newest();
  expect((await prometheus('alertmanagers')).activeAlertmanagers).toHaveLength(1);
  expect(await scrapedNodes()).toBe('4');
  expect(await certificates()).toEqual(serials);
  await debians('-e millrace_renew=true');
  expect(new Set([...serials, ...(await certificates())]).size).toBe(6);
  editInventory(fourth, '');
  await debians('-e millrace_remove=4');
  expect((await prometheus('targets')).activeTargets).toHaveLength(3);
  expect(await pids()).toEqual(before);
});

test('a Prometheus with a configuration of its own is left alone', slow, async () => {
  await on(monitor, 'echo "scrape_configs: []" >/etc/prometheus/prometheus.yml');
  await expect(debians()).rejects.toThrow('has been edited');
  expect(await on(monitor, 'cat /etc/prometheus/prometheus.yml')).toBe('scrape_configs: []\n');
});

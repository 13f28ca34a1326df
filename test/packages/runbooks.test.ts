import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test, vi } from 'vitest';
import { root } from '../support/cli/command-wrapper.js';
import { blocksOf } from '../support/cli/readme.js';
import { newDirectory, removeDirectoriesAfterwards } from '../support/directory.js';
import { DebianHost } from './debian-host.js';
import { releaseFile } from './release.js';

// Runs every command of docs/OPERATING.md, unchanged, on a secured cluster of three nodes that Prometheus watches. Node 1 is
// the packaged service. The others run beside it as the units node-2 and node-3.

const page = 'docs/OPERATING.md';
const patience = { timeout: 180_000, interval: 1000 };
let host: DebianHost;
let prometheusPid: string;

/** Runs a script as the administrator. All three names are 127.0.0.1, so the nodes differ in their ports. */
function run(script: string): Promise<string> {
  const gateways = blocksOf('Before you start', page)
    .join()
    .replace(/-(\d)\.example:9080/g, (_, id) => `-${id}.example:${9079 + Number(id)}`);
  return host.run(`. node-1/admin.env\n${gateways}\n${script.replace(/^millrace cluster status$/gm, '$& || [[ $? = [89] ]]')}`);
}

const startOther = (id: number) =>
  `systemd-run --unit node-${id} --collect millrace start --config /srv/node-${id}/millrace.config.json`;

async function startCluster(): Promise<void> {
  await host.run(`dpkg --install millrace_*.deb
    echo 127.0.0.1 broker-{1,2,3}.example >>/etc/hosts
    millrace init --secure --dir node-1 --quorum 1@broker-1.example:9192,2@broker-2.example:9193,3@broker-3.example:9194
    millrace init --secure --dir node-2 --from node-1 --node-id 2 --kafka-port 9093 --gateway-port 9081
    millrace init --secure --dir node-3 --from node-1 --node-id 3 --kafka-port 9094 --gateway-port 9082
    sed -i 's|"node-id"|"shards": 2, "memory": "256MiB", &|' node-*/millrace.config.json
    install -m 640 -g millrace node-1/*.pem node-1/*.json /etc/millrace/
    sed -i 's|$CONFIG_DIR/data|/var/lib/millrace|' /etc/millrace/millrace.config.json
    ${startOther(2)}; ${startOther(3)}; systemctl start millrace`);
  await vi.waitFor(async () => expect((await run('millrace cluster status')).match(/ active /g)).toHaveLength(3), patience);
  await run(`millrace topic create orders --partitions 3; seq 1000 | millrace produce orders
    millrace group reset shipping --topic orders --to earliest --execute
    millrace topic create unreplicated --partitions 3 --replication-factor 1
    millrace topic create strict --partitions 3 --config min.insync.replicas=3`);
}

/** Prometheus runs outside the container's file system, with the login that docs/operating/monitoring.md describes. */
async function startPrometheus(): Promise<void> {
  await run(`echo prometheus-password >prometheus.password; millrace user create prometheus --new-password-file prometheus.password
    millrace acl create --principal prometheus --operation describe --cluster`);
  const job = {
    job_name: 'millrace',
    scheme: 'https',
    tls_config: { ca_file: join(host.directory, 'srv/node-1/ca.pem'), server_name: 'localhost' },
    basic_auth: { username: 'prometheus', password: 'prometheus-password' },
    static_configs: [{ targets: [9080, 9081, 9082].map((port) => `127.0.0.1:${port}`) }],
  };
  const settings = {
    global: { scrape_interval: '2s', evaluation_interval: '2s' },
    rule_files: [join(root, 'examples/alerts.yml')],
    scrape_configs: [job],
  };
  prometheusPid = await host.runOnNetwork(`cd ${await newDirectory()}; echo '${JSON.stringify(settings)}' >prometheus.yml
    prometheus --config.file prometheus.yml --storage.tsdb.path data >log 2>&1 & echo $!`);
  await vi.waitFor(async () => expect(await query('up == 1')).toHaveLength(3), patience);
}

/** The labels of each series. */
async function query(expression: string): Promise<readonly Readonly<Record<string, string>>[]> {
  const response = await host.run(`curl --silent --fail --data-urlencode 'query=${expression}' 127.0.0.1:9090/api/v1/query`);
  return JSON.parse(response).data.result.map(({ metric }: { readonly metric: object }) => metric);
}

/** Pending alerts count, so that no test waits for a rule's `for`. */
const isActive = async (alert: string) => (await query(`ALERTS{alertname="Millrace${alert}"}`)).length > 0;
const untilActive = (alert: string, expected = true) =>
  vi.waitFor(async () => expect(await isActive(alert), alert).toBe(expected), patience);

async function untilHealthy(): Promise<void> {
  const healthy = /0 under-replicated, 0 below min.insync.replicas, 0 offline(.*\n)+(.* active .*\n){3}/;
  await vi.waitFor(async () => expect(await run('millrace cluster status')).toMatch(healthy), patience);
}

beforeAll(async () => {
  host = await DebianHost.boot([releaseFile(/\.deb$/)], 'private');
  await startCluster();
  await startPrometheus();
});
removeDirectoriesAfterwards();
afterAll(async () => {
  if (prometheusPid !== undefined) process.kill(Number(prometheusPid), 'SIGKILL');
  await host.shutDown();
});

interface Incident {
  /** The script that triggers the alert. */
  readonly cause: string;
  /** What the runbook's commands must print. */
  readonly diagnosis: RegExp;
  /** A step that the runbook describes in words, or that belongs on another host. */
  readonly remedy?: string;
  /** Set if the alert looks back in time, and so outlasts its cause. */
  readonly lingers?: true;
}

const stopAnother = { cause: 'systemctl stop node-3', remedy: startOther(3) };

/** The other runbooks are run on the healthy cluster. */
const incidents: Readonly<Record<string, Incident>> = {
  Down: {
    cause: `mv /etc/millrace/ca.pem .; systemctl restart millrace || mv ca.pem /etc/millrace/`,
    diagnosis: /(?=[\s\S]*ActiveState=failed)(?=[\s\S]*ExecMainStatus=2)[\s\S]*ca\.pem/,
  },
  NoController: { cause: 'systemctl stop millrace node-3', diagnosis: /controller: none/, remedy: startOther(3) },
  NodeFenced: { ...stopAnother, diagnosis: /\n +3 +down / },
  LeaderlessPartitions: { ...stopAnother, diagnosis: /\nunreplicated +\d +offline / },
  UnderMinIsr: { ...stopAnother, diagnosis: /\nstrict +\d +\S*min/ },
  UnderReplicated: {
    ...stopAnother,
    diagnosis: /partitions: [1-9]\d* under-replicated[\s\S]*topic orders,[\s\S]*3:\?.* under-replicated/,
  },
  ReassignmentStuck: {
    cause: `millrace topic create moving --replication-factor 1; seq 500000 | millrace produce moving
      millrace reassignment start --topic moving --partition 0 --replicas 1,2,3 --throttle 1KiB --no-wait`,
    diagnosis: /\nmoving +0 /,
  },
  DamageFound: {
    // The restart writes the records to their segment.
    cause: `millrace topic create damaged; seq 1000 | millrace produce damaged; systemctl restart millrace
      segment=$(ls /var/lib/millrace/topics/$(millrace topic describe damaged | grep -oP ', id \\K\\w+')-0/*.log)
      echo garbage | dd of=$segment bs=1 seek=100 conv=notrunc,fsync
      until curl --silent --cacert node-1/ca.pem --fail https://broker-1.example:9080/readyz; do sleep 1; done
      millrace cluster scrub --start --wait`,
    diagnosis: /damaged +repaired\n +1 .* 0 +1\n/,
    lingers: true,
  },
  CertificateReloadFailed: { cause: 'echo broken >/etc/millrace/node.pem', diagnosis: /has no certificate in PEM format/ },
  FailedLogins: {
    cause: `for attempt in {1..80}; do
      curl --silent --cacert node-1/ca.pem --user mallory:guess$attempt https://broker-1.example:9080/api/v1/topics; done`,
    diagnosis: /"type":"login","host":"127\.0\.0\.1".*"error"/,
    lingers: true,
  },
};

const alerts = readFileSync(join(root, page), 'utf8').match(/(?<=^### Millrace)\w+/gm) ?? [];

test('a secured node exports the certificate metrics that the alerts select, and every incident has a runbook', async () => {
  expect(
    await query('count by (__name__) ({__name__=~"millrace_(peer_)?tls_(certificate_expiry.*|reload_failed)"})'),
  ).toHaveLength(3);
  expect(alerts).toEqual(expect.arrayContaining(Object.keys(incidents)));
});

test.each(alerts)('the runbook of Millrace%s', async (alert) => {
  const commands = blocksOf(`Millrace${alert}`, page);
  expect(commands).not.toEqual([]);
  const incident = incidents[alert];
  await untilHealthy();
  if (incident !== undefined) {
    await untilActive(alert, false);
    await run(incident.cause);
    await untilActive(alert);
  }
  // systemd refuses a sixth start within ten seconds.
  const output = await run(`${commands.join('')}systemctl reset-failed`);
  if (incident === undefined) return;
  await run(incident.remedy ?? '');
  expect(output).toMatch(incident.diagnosis);
  if (!incident.lingers) await untilActive(alert, false);
});

test('no record was lost to the runbooks', async () => {
  await untilHealthy();
  expect(await run('millrace consume orders --from beginning --idle-exit 2 | sort -un | wc -l')).toBe('1000\n');
});

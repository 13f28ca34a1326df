import { cpSync, globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test, vi } from 'vitest';
import { CertificateAuthority } from '../../ts/security/certificate-authority.js';
import { root } from '../support/cli/command-wrapper.js';
import { blocksOf } from '../support/cli/readme.js';
import { newDirectory, removeDirectoriesAfterwards } from '../support/directory.js';
import {
  bootSite,
  brokers,
  debians,
  drives,
  editInventory,
  monitor,
  on,
  onControl,
  prometheus,
  secret,
  site,
  slow,
} from './playbook.js';

// Runs every command of docs/OPERATING.md as root on the first host of the playbook's cluster, most of them after their fault.

const page = 'docs/OPERATING.md';
const patience = { timeout: 60_000, interval: 1000 };
const [first, second, third] = brokers;
const [drive = '', otherDrive = ''] = drives.split(' ');

const run = (script: string) => on(first, script.replace(/^millrace cluster status$/gm, '$& || [[ $? = [89] ]]'));

/** Each drive is a file system of its own, so that it can be filled and frozen. */
async function mountLoopDevices(name: string): Promise<void> {
  const [host, folder] = [site.host(name), await newDirectory()];
  for (const [index, path] of [drive, otherDrive].entries()) {
    const image = join(folder, `${index}`);
    const device = (
      await host.runOnNetwork(`truncate -s 2G ${image}; mkfs.ext4 -q -m 0 ${image}; losetup --find --show ${image}`)
    ).trim();
    // Detaching takes effect when the container ends.
    await host
      .run(
        `mkdir -p ${path} /drives${path}; mknod ${device} b 7 ${device.replace(/\D+/, '')}; mount ${device} /drives${path}; mount --bind /drives${path} ${path}`,
      )
      .finally(() => host.runOnNetwork(`losetup --detach ${device}`));
  }
}

/** Pending alerts count, so that no test waits for a rule's `for`. */
async function activeAlert(alert: string): Promise<{ readonly annotations: Record<string, string> } | undefined> {
  const { alerts } = await prometheus('alerts');
  return alerts.find(({ labels }: { labels: Record<string, string> }) => labels['alertname'] === `Millrace${alert}`);
}

const untilActive = (alert: string, expected = true) =>
  vi.waitFor(async () => expect((await activeAlert(alert)) !== undefined, alert).toBe(expected), patience);

async function expectLinkToOpen(alert: string): Promise<void> {
  const [address, name] = (await activeAlert(alert))?.annotations['runbook']?.split('#') ?? [];
  const opened = await onControl(`curl --silent --show-error --fail --cacert secrets/ca.pem ${address}`);
  expect(opened).toContain(`id="${name}">Millrace${alert}<`);
}

const untilInSync = () => on(second, 'millrace cluster status --wait --timeout 60 || [ $? = 9 ]');

beforeAll(async () => {
  await bootSite();
  for (const name of brokers) await mountLoopDevices(name);
  editInventory('    millrace_settings:\n', '    millrace_settings:\n      memory: 256MiB\n      journal: 64MiB\n');
  await debians();
  await hurryPrometheus();
  await run(`millrace topic create orders --partitions 6; seq 1000 | millrace produce orders
    millrace group reset shipping --topic orders --to earliest --execute
    millrace topic create unreplicated --partitions 3 --replication-factor 1 --config min.insync.replicas=1
    millrace topic create strict --partitions 3 --config min.insync.replicas=3`);
  for (const library of globSync('/usr/lib/*/faketime/libfaketimeMT.so.1'))
    cpSync(library, join(site.host(first).directory, 'usr/lib/faketime.so'));
});
removeDirectoriesAfterwards();
afterAll(() => site.shutDown());

const hurryPrometheus = () => on(monitor, 'sed -i s/15s/2s/g /etc/prometheus/prometheus.yml; systemctl reload prometheus');

type Step = string | (() => Promise<unknown>);
const take = (step: Step = '') => (typeof step === 'string' ? run(step) : step());

interface Incident {
  /** What triggers the alert. A script runs on the first host. */
  readonly cause: Step;
  /** What the runbook's commands must print. */
  readonly diagnosis: RegExp;
  /** Replaces the example topic `orders` in the runbook's commands. */
  readonly topic?: string;
  /** Replaces the example group `shipping` in the runbook's commands. */
  readonly group?: string;
  /** A step that the runbook describes in words. */
  readonly remedy?: Step;
  /** Set if the alert looks back in time, and so outlasts its cause. */
  readonly lingers?: true;
}

const stopThird = { cause: () => on(third, 'systemctl stop millrace'), remedy: () => on(third, 'systemctl start millrace') };
const fill = (path: string) => `fallocate -l $(( $(df --output=avail -B1 ${path} | tail -1) - (40 << 20) )) ${path}/filler`;
const inBackground = (script: string) => `systemd-run --unit cause --collect --setenv HOME=/root bash -c '${script}'`;
const endCause = 'systemctl stop cause || true';
const keepWriting = (topic: string) =>
  inBackground(`for i in {1..3000}; do echo more; sleep 0.1; done | millrace produce ${topic}`);
const unitSetting = (lines: string) =>
  `printf '[Service]\\n${lines}\\n' >/etc/systemd/system/millrace.service.d/fault.conf; systemctl daemon-reload; systemctl restart millrace`;
const onFirstNode = (
  topic: string,
  more = '',
) => `millrace topic create ${topic} --replication-factor 1 --config min.insync.replicas=1 ${more}
  millrace reassignment start --topic ${topic} --partition 0 --replicas 1`;
const folderOf = (topic: string) =>
  `$(ls -d /var/lib/millrace/*/topics/$(millrace topic describe ${topic} | grep -oP ', id \\K\\w+')-0)`;
/** The restart writes the records to their segment. */
const damage = (topic: string) => `seq 1000 | millrace produce ${topic}; systemctl restart millrace
  echo garbage | dd of=$(ls ${folderOf(topic)}/*.log) bs=1 seek=100 conv=notrunc,fsync
  millrace cluster status --wait || true; millrace cluster scrub --start --wait || true`;
const slowDrives = {
  cause: `${keepWriting('orders')}; systemd-run --unit freezer --collect bash -c 'until [ -e /run/thaw ]; do
    for path in ${drives}; do fsfreeze -f $$path; done; sleep 0.8; for path in ${drives}; do fsfreeze -u $$path; done; done'`,
  remedy: `${endCause}; touch /run/thaw; while systemctl is-active freezer; do sleep 1; done; rm /run/thaw`,
};
const queue = (topic: string, more: string) => `millrace topic create ${topic}
  millrace group alter ${topic} --config share.auto.offset.reset=earliest ${more}; seq 5 | millrace produce ${topic}`;
/** A worker that rejects every job. It uses the SDK for browsers, which the node serves. */
const reject = (topic: string) => `cat >worker.mjs <<'END'
  import { connect } from '/srv/sdk.mjs';
  import { readFileSync } from 'node:fs';
  globalThis.addEventListener = globalThis.removeEventListener = () => {};
  const auth = { username: 'root', password: readFileSync('/etc/millrace/root.password', 'utf8') };
  const client = await connect('wss://${first}:9080', { auth });
  client.queue({ group: '${topic}', topics: ['${topic}'] }).run({ eachMessage: (record) => record.reject() });
  setTimeout(() => process.exit(), 5000);
END
  curl --silent --cacert /etc/millrace/ca.pem https://${first}:9080/sdk.js >sdk.mjs
  NODE_EXTRA_CA_CERTS=/etc/millrace/ca.pem /usr/lib/millrace/current/bin/node worker.mjs`;

function expiringCertificate(): Promise<string> {
  const authority = CertificateAuthority.parse(secret('ca.key'), Date.now());
  if (!authority.ok) throw new Error(authority.error);
  const pem = authority.value.issue({ commonName: first, hosts: [first], usages: ['server'] }, Date.now() - 820 * 86_400_000);
  return run(`echo '${pem}' >/etc/millrace/node.pem`);
}

/** The other runbooks are run on the healthy cluster. */
const incidents: Readonly<Record<string, Incident>> = {
  Down: {
    cause: `mv /etc/millrace/ca.pem .; systemctl restart millrace || mv ca.pem /etc/millrace/`,
    diagnosis: /(?=[\s\S]*ActiveState=failed)(?=[\s\S]*ExecMainStatus=2)[\s\S]*ca\.pem/,
  },
  NoController: {
    cause: () => Promise.all([first, third].map((name) => on(name, 'systemctl stop millrace'))),
    diagnosis: /controller: none/,
    remedy: stopThird.remedy,
  },
  ClockWrong: {
    cause: unitSetting('Environment=LD_PRELOAD=/usr/lib/faketime.so FAKETIME=+1h FAKETIME_DONT_FAKE_MONOTONIC=1'),
    diagnosis: /clock of node 1/,
    remedy: unitSetting(''),
  },
  NodeFenced: { ...stopThird, diagnosis: /\n +3 +down / },
  LeaderlessPartitions: { ...stopThird, diagnosis: /\nunreplicated +\d +offline / },
  UnderMinIsr: { ...stopThird, diagnosis: /\nstrict +\d +\S*min/ },
  UnderReplicated: {
    ...stopThird,
    diagnosis: /partitions: [1-9]\d* under-replicated[\s\S]*topic orders,[\s\S]*3:\?.* under-replicated/,
  },
  SingleReplica: { cause: 'millrace topic create lonely --replication-factor 1', topic: 'lonely', diagnosis: /\nlonely +1 +1 / },
  LinkFailing: {
    cause: () => site.host(third).runOnNetwork('ip route add blackhole 10.9.0.2'),
    diagnosis: /Network failing/,
    remedy: () => site.host(third).runOnNetwork('ip route del blackhole 10.9.0.2'),
  },
  LeaderImbalance: {
    cause: () => on(third, 'systemctl restart millrace'),
    diagnosis: /orders/,
  },
  ReassignmentStuck: {
    cause: `${onFirstNode('moving')}; seq 500000 | millrace produce moving
      millrace reassignment start --topic moving --partition 0 --replicas 1,2,3 --throttle 1KiB --no-wait`,
    diagnosis: /\nmoving +0 /,
  },
  DriveOffline: {
    cause: `systemctl stop millrace; umount ${otherDrive}; systemctl start --no-block millrace`,
    diagnosis: /nvme1 +missing/,
    remedy: `mount --bind /drives${otherDrive} ${otherDrive}; systemctl restart millrace`,
  },
  Stalled: {
    cause: `for path in ${drives}; do fsfreeze -f $path; done; ${keepWriting('orders')}
      systemd-run --on-active=45 bash -c 'fsfreeze -u ${drive}; fsfreeze -u ${otherDrive}'`,
    diagnosis: /full avg10=/,
    remedy: endCause,
  },
  ProduceBlocked: {
    cause: `${fill(drive)}; ${fill(otherDrive)}`,
    diagnosis: /nvme0 .* 9\d%/,
    topic: 'strict',
    remedy: `rm ${drive}/filler ${otherDrive}/filler`,
  },
  DriveFull: { cause: fill(otherDrive), diagnosis: /nvme1 +full/, remedy: `rm ${otherDrive}/filler` },
  DamageFound: {
    cause: `millrace topic create damaged; ${damage('damaged')}`,
    diagnosis: /damaged +repaired\n +1 .* 0 +1\n/,
    lingers: true,
  },
  DamagedReplicas: {
    cause: `${onFirstNode('fragile')}; ${damage('fragile')}`,
    diagnosis: /fragile/,
    remedy: 'millrace topic delete fragile',
  },
  OrphanedFiles: {
    cause: `${onFirstNode('orphan')}; seq 10 | millrace produce orphan; chown root /var/lib/millrace/*/topics
      millrace topic delete orphan || true`,
    diagnosis: /nvme0\/topics\n/,
  },
  SlowDrive: { ...slowDrives, diagnosis: /nvme0/ },
  SlowProduce: { ...slowDrives, diagnosis: /nvme1[\s\S]*topic orders/ },
  BatchesRejected: {
    cause: `millrace topic create small --config max.message.bytes=100
      ${inBackground('for i in {1..100}; do seq -s x 200 | millrace produce small; sleep 1; done')}`,
    topic: 'small',
    diagnosis: /max\.message\.bytes +100/,
    remedy: endCause,
  },
  ConsumerLag: {
    cause: 'millrace group alter shipping --config lag.max.ms=5s',
    diagnosis: /orders/,
    remedy:
      'millrace consume orders --group shipping --idle-exit 2 >/dev/null; millrace group alter shipping --delete-config lag.max.ms',
  },
  RecordsLost: {
    cause: `millrace topic create trimmed; seq 1000 | millrace produce trimmed; millrace topic trim trimmed --before 900 --execute
      millrace consume trimmed --partition 0 --from 100 --idle-exit 1 >/dev/null`,
    topic: 'trimmed',
    diagnosis: /retention\.ms/,
    lingers: true,
  },
  QueueSkipping: { cause: `${queue('mails', '')}; ${reject('mails')}`, group: 'mails', diagnosis: /mails/, lingers: true },
  DeadLettersFailing: {
    cause: `${queue('letters', '--config errors.deadletterqueue.topic.name=dlq.missing')}; ${reject('letters')}`,
    group: 'letters',
    diagnosis: /archiving/,
    remedy: 'millrace group alter letters --delete-config errors.deadletterqueue.topic.name',
  },
  JobsPaused: {
    cause: `export MILLRACE_NEW_PASSWORD=the-authors-password; millrace user create author; millrace topic create reminders
      millrace acl create --principal author --operation write --topic reminders
      MILLRACE_USER=author MILLRACE_PASSWORD=$MILLRACE_NEW_PASSWORD millrace job schedule reminders hello --id tick --every 1s
      millrace user delete author`,
    topic: 'reminders',
    diagnosis: /tick/,
    remedy: 'millrace job cancel reminders tick',
  },
  BackupOverdue: {
    cause: async () => {
      const bucket = 'AWS_ENDPOINT_URL=http://127.0.0.1:1 AWS_ACCESS_KEY_ID=key AWS_SECRET_ACCESS_KEY=secret';
      for (const name of brokers) await on(name, unitSetting(`Environment=${bucket}`));
      await run('millrace backup schedule --to s3://backups/production --every 10s');
    },
    diagnosis: /127\.0\.0\.1/,
    remedy: 'millrace backup schedule --off',
  },
  CertificateExpiresSoon: { cause: expiringCertificate, diagnosis: /failed=0/ },
  CertificateReloadFailed: { cause: 'echo broken >/etc/millrace/node.pem', diagnosis: /has no certificate in PEM format/ },
  FailedLogins: {
    cause: `for attempt in {1..80}; do
      curl --silent --cacert /etc/millrace/ca.pem --user mallory:guess$attempt https://${first}:9080/api/v1/topics; done`,
    diagnosis: /"type":"login","host":"10\.9\.0\.1".*"error"/,
    lingers: true,
  },
  SecuritySettingsDiffer: {
    cause: `sed -i 's/User:root/&;User:eve/' /etc/millrace/millrace.config.json; systemctl restart millrace`,
    diagnosis: /User:eve/,
    remedy: `sed -i 's/;User:eve//' /etc/millrace/millrace.config.json; systemctl restart millrace`,
  },
};

const alerts = readFileSync(join(root, page), 'utf8').match(/(?<=^### Millrace)\w+/gm) ?? [];

test('every incident has a runbook', () => {
  expect(alerts).toEqual(expect.arrayContaining(Object.keys(incidents)));
});

test.each(alerts)('the runbook of Millrace%s', slow, async (alert) => {
  const commands = blocksOf(`Millrace${alert}`, page);
  expect(commands).not.toEqual([]);
  const incident = incidents[alert];
  await untilInSync();
  let output = '';
  try {
    if (incident !== undefined) {
      await take(incident.cause);
      await untilActive(alert);
      await vi.waitFor(() => expectLinkToOpen(alert), patience);
    }
    for (const block of commands) {
      const command = block
        .replace(/\borders\b/g, incident?.topic ?? 'orders')
        .replace('shipping', incident?.group ?? 'shipping');
      output += await (command.startsWith('ansible') ? onControl(command).finally(hurryPrometheus) : run(command));
    }
  } finally {
    // systemd refuses a sixth start within ten seconds.
    await run('systemctl reset-failed');
    await run('systemctl start --no-block millrace');
    await take(incident?.remedy);
  }
  if (incident === undefined) return;
  expect(output).toMatch(incident.diagnosis);
  if (!incident.lingers) await untilActive(alert, false);
});

test('no record was lost to the runbooks', async () => {
  await untilInSync();
  expect(
    await run('millrace consume orders --from beginning --idle-exit 2 | sort -un | grep --count -xE "[0-9]{1,3}|1000"'),
  ).toBe('1000\n');
});

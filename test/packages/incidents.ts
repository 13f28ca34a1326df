// How each alert of docs/OPERATING.md is provoked on the playbook's cluster, and what its runbook must then show.

import { appendFileSync, cpSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { expect, vi } from 'vitest';
import { installSeaweedFs } from '../../bench/peers/seaweedfs.js';
import { postgresProgram } from '../../tools/stages/postgres.js';
import { CertificateAuthority } from '../../ts/security/certificate-authority.js';
import { blocksOf } from '../support/cli/readme.js';
import { newDirectory } from '../support/directory.js';
import { brokers, debians, drives, editInventory, kcat, monitor, on, onBrokers, onControl, secret, site } from './playbook.js';

export const page = 'docs/OPERATING.md';
export const patience = { timeout: 180_000, interval: 1000 };
const [first, second, third] = brokers;
const [drive = '', otherDrive = ''] = drives.split(' ');

export const run = (script: string) => on(first, script.replace(/^millrace cluster status$/gm, '$& || [[ $? = [89] ]]'));
export const untilInSync = () => on(second, 'millrace cluster status --wait --timeout 60 || [ $? = 9 ]');
export const hurryPrometheus = () => on(monitor, 'sed -i s/15s/2s/g /etc/prometheus/prometheus.yml; systemctl reload prometheus');

export type Step = string | (() => Promise<unknown>);
export const take = (step: Step = '') => (typeof step === 'string' ? run(step) : step());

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
  /**
   * A second alert that this fault fires. For example, failing a node's drives fires both DiskFailed and DriveOffline. The test
   * waits for the second alert to clear. Otherwise the test of DriveOffline, which comes next, would find its alert already
   * firing, and would run its commands before its own fault had taken effect.
   */
  readonly alsoRaises?: string;
  /** Set if the cause moves the cluster's clocks ahead, which cannot be undone. Such incidents come last. */
  readonly isLast?: true;
}

function once(work: () => Promise<void>): () => Promise<void> {
  let started: Promise<void> | undefined;
  return () => (started ??= work());
}

const curl = 'curl --silent --cacert /etc/millrace/ca.pem';
const stopThird = { cause: () => on(third, 'systemctl stop millrace'), remedy: () => on(third, 'systemctl start millrace') };
const fill = (path: string) => `fallocate -l $(( $(df --output=avail -B1 ${path} | tail -1) - (40 << 20) )) ${path}/filler`;
const inBackground = (script: string) => `systemd-run --unit cause --collect --setenv HOME=/root bash -c '${script}'`;
const endCause = 'systemctl stop cause || true';
const keepWriting = (topic: string) =>
  inBackground(`for i in {1..3000}; do echo more; sleep 0.1; done | millrace produce ${topic}`);
const unitFile = (lines: string, name = 'fault') =>
  `printf '[Service]\\n${lines}\\n' >/etc/systemd/system/millrace.service.d/${name}.conf; systemctl daemon-reload`;
const unitSetting = (lines: string) => `${unitFile(lines)}; systemctl restart millrace`;
const fakeTime = (offset: string) =>
  `Environment=LD_PRELOAD=/usr/lib/faketime.so FAKETIME=${offset} FAKETIME_DONT_FAKE_MONOTONIC=1`;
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

async function restartEach(script: string): Promise<void> {
  for (const name of brokers) await on(name, `${script}\nsystemctl reset-failed; systemctl restart millrace`).then(untilInSync);
}
const moveClocksAhead = (minutes: number) => restartEach(unitFile(fakeTime(`+${minutes}m`), 'clock'));

/** Runs a program with the SDK for browsers, which the node serves. */
const withClient = (program: string) => `cat >program.mjs <<'END'
  import { connect } from '/srv/sdk.mjs';
  import { readFileSync } from 'node:fs';
  globalThis.addEventListener = globalThis.removeEventListener = () => {};
  const auth = { username: 'root', password: readFileSync('/etc/millrace/root.password', 'utf8') };
  const open = () => connect('wss://${first}:9080', { auth });
  const client = await open();
  ${program}
END
  ${curl} https://${first}:9080/sdk.js >sdk.mjs`;
const runProgram = 'NODE_EXTRA_CA_CERTS=/etc/millrace/ca.pem /usr/lib/millrace/current/bin/node /srv/program.mjs';
const reject = (topic: string) => `${withClient(`
  client.queue({ group: '${topic}', topics: ['${topic}'] }).run({ eachMessage: (record) => record.reject() });
  setTimeout(() => process.exit(), 5000);`)}
  ${runProgram}`;
const leakConnections = `${withClient(`
  for (let count = 0; count < 300; count++) await open().catch(() => new Promise((done) => setTimeout(done, 500)));`)}
  ${inBackground(runProgram)}`;
const untilStatusHas = (pattern: string) =>
  vi.waitFor(async () => expect(await on(second, 'millrace cluster status || true')).toMatch(new RegExp(pattern)), patience);
const nodeCgroup = '/sys/fs/cgroup/memory/limited-node';
const unlock = 'mount -o remount,bind,rw /sys/fs/cgroup/memory';
/** With cgroup v1, systemd in a container cannot limit memory, so the node gets a cgroup of its own. */
const limitMemory = (size: string) => `size=${size}; if [ -d /sys/fs/cgroup/memory ]; then
    unshare --mount sh -ec "${unlock}; mkdir -p ${nodeCgroup}; echo $size >${nodeCgroup}/memory.limit_in_bytes
      systemctl show -P MainPID millrace >${nodeCgroup}/cgroup.procs"
  else systemctl set-property --runtime millrace MemoryMax=$size; fi`;
/** The shell fills in the two variables. */
const largeSchema = { type: 'enum', name: "E'$number'", symbols: ['A'], doc: "'$text'" };
/** Writes `mebibytes` of random records. */
const fillTopic = (topic: string, mebibytes: number) =>
  `head -c ${mebibytes * 768}K /dev/urandom | base64 -w 65536 | millrace produce ${topic}`;

// Other systems run on the monitoring host, or on its network.

const monitorAddress = '10.9.0.4';
const atSource = (script: string) => on(second, `env -i PATH=$PATH MILLRACE_BOOTSTRAP=127.0.0.1:19080 bash -ec '${script}'`);
const startSource = () =>
  on(
    second,
    `systemd-run --unit source --collect --service-type notify millrace start --data /srv/source --insecure --memory 128MiB \\
      --shards 1 --kafka 10.9.0.2:19092 --gateway 127.0.0.1:19080`,
  );
const untilCopied = (topic: string, count: number) =>
  vi.waitFor(() => run(`millrace consume ${topic} --from beginning --idle-exit 1 | grep -x ${count}`), patience);

const bucketAddress = `${monitorAddress}:8333`;
const bucketKey = 'AWS_ACCESS_KEY_ID=test-key AWS_SECRET_ACCESS_KEY=test-secret';
const setUpTiering = once(async () => {
  cpSync(await installSeaweedFs(), join(site.host(monitor).directory, 'srv/weed'));
  await on(
    monitor,
    `mkdir objects; systemd-run --unit objects --nice 19 env ${bucketKey} /srv/weed server -dir=/srv/objects -ip=${monitorAddress} -s3 -volume.minFreeSpace=0
    curl --silent --fail --retry 60 --retry-delay 1 --retry-all-errors --request PUT --aws-sigv4 aws:amz:us-east-1:s3 \\
      --header x-amz-content-sha256:UNSIGNED-PAYLOAD --user test-key:test-secret ${bucketAddress}/tiered`,
  );
  const location = `MILLRACE_REMOTE_STORAGE=s3://tiered/production MILLRACE_REMOTE_STORAGE_ENDPOINT=http://${bucketAddress}`;
  await restartEach(unitFile(`Environment=${bucketKey} ${location}`, 'tiering'));
});
const tiered = (topic: string, segmentSize: string) =>
  onFirstNode(topic, `--config remote.storage.enable=true --config segment.bytes=${segmentSize}`);
const untilUploaded = (topic: string) =>
  vi.waitFor(async () => expect(await run(`millrace topic describe ${topic} --json`)).toMatch(/"uploadLagSize":0\b/), patience);

/** Follows the section "Connect" of the page. */
const setUpConnect = once(async () => {
  await run(`systemd-run --unit worker --setenv HOME=/root millrace connect --listen 0.0.0.0:8083 --advertised-host ${first} \\
    --listen-cert /etc/millrace/node.pem --allow-path /srv --allow-host ${monitorAddress}:5432`);
  for (const block of blocksOf('Connect', page)) await run(block);
  editInventory('  vars:\n', `  vars:\n${blocksOf('Connect', page, 'yaml').join()}`);
  await debians();
  await hurryPrometheus();
});
const badRecordFor = (connector: string, more = '') => `echo 'not JSON' | millrace produce ${connector}
  millrace connector create ${connector} --class file-sink -c topics=${connector} -c file=/srv/${connector} -c value.converter=json ${more}`;

const postgres = { directory: '' };
const asPostgres = (program: string, args: string) =>
  site.host(monitor).runOnNetwork(`cd /; runuser -u postgres -- ${postgresProgram(program)} ${args}`);
const sql = (...statements: readonly string[]) =>
  asPostgres('psql', `-h ${monitorAddress} -v ON_ERROR_STOP=1 ${statements.map((each) => `-c '${each}'`).join(' ')}`);
/** A switch to the next WAL segment skips the rest of the present one, so large segments make much WAL of little work. */
const setUpPostgres = once(async () => {
  await setUpConnect();
  postgres.directory = await newDirectory();
  await site.host(monitor).runOnNetwork(`chown postgres ${postgres.directory}; chmod o+x ${dirname(postgres.directory)}`);
  await asPostgres('initdb', `${postgres.directory} --wal-segsize 1024 --no-sync --auth trust`);
  appendFileSync(join(postgres.directory, 'pg_hba.conf'), 'host all all all trust\n');
  const settings = `-h ${monitorAddress} -k ${postgres.directory} -c wal_level=logical -c fsync=off -c wal_init_zero=off`;
  await asPostgres('pg_ctl', `start -D ${postgres.directory} -l ${postgres.directory}/log -o '${settings}'`);
  await sql('CREATE TABLE orders (id serial PRIMARY KEY, note text)');
  await run(`millrace connector create shop --class postgres-source -c database.hostname=${monitorAddress} -c database.dbname=postgres \\
    -c database.user=postgres -c topic.prefix=shop -c slot.name=shop -c publication.name=shop -c heartbeat.interval.ms=1000`);
  await vi.waitFor(() => run('millrace connector list | grep "^shop .*RUNNING"'), patience);
});
export async function stopPostgres(): Promise<void> {
  if (postgres.directory !== '') await asPostgres('pg_ctl', `stop -D ${postgres.directory} -m immediate`);
}

function expiringCertificate(): Promise<string> {
  const authority = CertificateAuthority.parse(secret('ca.key'), Date.now());
  if (!authority.ok) throw new Error(authority.error);
  const pem = authority.value.issue({ commonName: first, hosts: [first], usages: ['server'] }, Date.now() - 820 * 86_400_000);
  return run(`echo '${pem}' >/etc/millrace/node.pem`);
}

export const incidents: Readonly<Record<string, Incident>> = {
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
    cause: unitSetting(fakeTime('+1h')),
    diagnosis: /clock of node 1/,
    remedy: unitSetting(''),
  },
  NodeFenced: { ...stopThird, diagnosis: /\n +3 +down / },
  LeaderlessPartitions: { ...stopThird, diagnosis: /\nunreplicated +\d +offline / },
  OfflinePartitions: {
    cause: `${onFirstNode('unusable')}; seq 10 | millrace produce unusable; folder=${folderOf('unusable')}
      systemctl stop millrace; echo garbage >$folder/identity; ${unitSetting('Environment=MILLRACE_QUARANTINE_CORRUPT=true')}`,
    diagnosis: /identity file is damaged[\s\S]*unusable/,
    remedy: `millrace topic delete unusable; ${unitSetting('')}`,
  },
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
  IsrFlapping: {
    cause: async () => {
      await run('millrace topic create flapping; millrace reassignment start --topic flapping --partition 0 --replicas 1,2,3');
      await run('millrace cluster elect-leaders');
      await site.host('control').runOnNetwork('tc qdisc add dev port2 root tbf rate 1mbit burst 64k latency 20ms');
      await run(`${fillTopic('flapping', 4)}; millrace topic describe flapping | grep under-replicated`);
    },
    diagnosis: /"flapping-0".*"nodeIds":\[3\]/,
    remedy: () => site.host('control').runOnNetwork('tc qdisc del dev port2 root'),
    lingers: true,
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
  // The node's writes to an immutable file fail. The fault has passed when the operator restarts the node.
  DiskFailed: {
    cause: `chattr +i /var/lib/millrace/*/journal/*.journal; ${keepWriting('orders')}
      for attempt in {1..60}; do [ $(millrace drive list | grep -c ' failed ') = 2 ] && break; sleep 1; done
      chattr -i /var/lib/millrace/*/journal/*.journal`,
    // The kernel logs nothing about this fault.
    diagnosis: /No entries|kernel:/,
    alsoRaises: 'DriveOffline',
    remedy: endCause,
  },
  DriveOffline: {
    cause: `systemctl stop millrace; umount ${otherDrive}; systemctl start --no-block millrace`,
    diagnosis: /nvme1 +missing/,
    remedy: `mount --bind /drives${otherDrive} ${otherDrive}; systemctl restart millrace`,
  },
  DrivesShareDevice: {
    cause: `systemctl stop millrace; cp --archive ${otherDrive} ${drive}/misplaced; umount ${otherDrive}
      mount --bind ${drive}/misplaced ${otherDrive}; systemctl start millrace`,
    diagnosis: /nvme1 +\/dev\/loop\d+\[\/misplaced\]/,
    remedy: `rm -r /drives${otherDrive}/*; systemctl stop millrace; mv ${otherDrive}/* /drives${otherDrive}
      umount ${otherDrive}; rmdir ${drive}/misplaced; mount --bind /drives${otherDrive} ${otherDrive}; systemctl start millrace
      [ $(millrace drive list | grep -c ' online ') = 6 ]`,
  },
  Stalled: {
    cause: `for path in ${drives}; do fsfreeze -f $path; done; ${keepWriting('orders')}
      systemd-run --on-active=45 bash -c 'fsfreeze -u ${drive}; fsfreeze -u ${otherDrive}'`,
    diagnosis: /full avg10=/,
    remedy: endCause,
  },
  ProduceBlocked: {
    cause: `${fill(drive)}; ${fill(otherDrive)}`,
    diagnosis: /nvme0 .* (9\d|100)%/,
    topic: 'strict',
    remedy: `rm ${drive}/filler ${otherDrive}/filler`,
  },
  DriveFull: { cause: fill(otherDrive), diagnosis: /nvme1 +full/, remedy: `rm ${otherDrive}/filler` },
  DiskFullSoon: {
    cause: async () => {
      await run(`fallocate -l $(( $(df --output=avail -B1 ${drive} | tail -1) * 3 / 4 )) ${drive}/filler`);
      await moveClocksAhead(31);
    },
    diagnosis: /orders/,
    remedy: `rm ${drive}/filler`,
    lingers: true,
    isLast: true,
  },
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
  RecordsDropped: {
    cause: async () => {
      await run(`${onFirstNode('unclean')}; millrace reassignment start --topic unclean --partition 0 --replicas 1,3`);
      await stopThird.cause();
      await run('echo only-on-node-1 | millrace produce unclean; systemctl stop millrace');
      await stopThird.remedy();
      await vi.waitFor(() => on(second, 'millrace cluster elect-leaders --unclean --topic unclean'), patience);
      await run('systemctl start millrace');
    },
    diagnosis: /dropped[\s\S]*only-on-node-1/,
    remedy: `for file in /var/lib/millrace/*/dropped/*.log; do
        millrace log dump $file --only-records >dropped.jsonl; millrace produce unclean --json <dropped.jsonl; rm $file; done
      millrace consume unclean --from beginning --idle-exit 1 | grep only-on-node-1; millrace topic delete unclean`,
  },
  TieredStorageFailing: {
    cause: async () => {
      await setUpTiering();
      await site.host(first).runOnNetwork(`nft 'add table ip fault; add chain ip fault out { type filter hook output priority 0; }
        add rule ip fault out tcp dport 8333 reject with tcp reset'`);
      await run(`${tiered('archive', '1048576')}; ${fillTopic('archive', 4)}`);
    },
    diagnosis: /unreachable|ECONNREFUSED/,
    remedy: async () => {
      await site.host(first).runOnNetwork('nft delete table ip fault');
      await untilUploaded('archive');
    },
    lingers: true,
  },
  BucketStalled: {
    cause: async () => {
      await setUpTiering();
      await on(monitor, 'systemctl kill --signal STOP objects');
      await run(`${tiered('stalling', '1048576')}; ${fillTopic('stalling', 4)}`);
    },
    diagnosis: /10\.9\.0\.4:8333/,
    remedy: () => on(monitor, 'systemctl kill --signal CONT objects').then(() => untilUploaded('stalling')),
  },
  TieredStorageBehind: {
    cause: async () => {
      await setUpTiering();
      await run(`millrace cluster alter --config remote.log.manager.copy.max.bytes.per.second=64KiB; ${tiered('backlog', '268435456')}
        millrace topic alter backlog --config durability=buffered`);
      // kcat sends each file as one record.
      await onControl(
        `head -c 900000 /dev/zero >record; ${kcat} -P -t backlog -X queue.buffering.max.kbytes=32768 $(yes record | head -n 12400)`,
      );
    },
    diagnosis: /no .*transactions/,
    remedy: `millrace topic describe backlog | grep -P ' 10\\.\\d GiB$'; millrace topic delete backlog
      millrace cluster alter --delete-config remote.log.manager.copy.max.bytes.per.second`,
  },
  UncleanablePartitions: {
    cause: `${onFirstNode('compacted', '--config segment.bytes=1048576')}
      seq 300000 | millrace produce compacted --key same; systemctl restart millrace
      echo garbage | dd of=$(ls ${folderOf('compacted')}/*.log | head -1) bs=1 seek=100 conv=notrunc,fsync
      millrace topic alter compacted --config cleanup.policy=compact`,
    diagnosis: /compacted.*corrupt/i,
    remedy: 'millrace topic delete compacted',
  },
  OrphanedFiles: {
    cause: `${onFirstNode('orphan')}; seq 10 | millrace produce orphan; chown root /var/lib/millrace/*/topics
      millrace topic delete orphan || true`,
    diagnosis: /nvme0\/topics\n/,
  },
  SlowDrive: { ...slowDrives, diagnosis: /nvme0/ },
  SlowProduce: { ...slowDrives, diagnosis: /nvme1[\s\S]*topic orders/ },
  // A checkpoint of many partitions takes longer than the producer needs to fill a small journal.
  JournalFull: {
    cause: `${unitSetting('Environment=MILLRACE_JOURNAL=8MiB')}
      ${inBackground('millrace load --rate max --duration 90 --partitions 1000 --subscriptions 0 --max-bytes 4GiB')}`,
    diagnosis: /millrace-load[\s\S]*changed the quotas/,
    remedy: `${endCause}; ${unitSetting('')}`,
  },
  MemoryNearlyFull: {
    cause: `resident=$(grep VmRSS /proc/$(systemctl show -P MainPID millrace)/status | tr -dc 0-9)
      ${limitMemory('$((resident * 1100))')}`,
    diagnosis: /\nmemory .* of \d+\.\d MiB: [\s\S]*shipping/,
    remedy: `${limitMemory('$((64 << 30))')}; systemctl restart millrace; [ ! -d ${nodeCgroup} ] || unshare --mount sh -c '${unlock}; rmdir ${nodeCgroup}'`,
  },
  Busy: {
    cause: `${onFirstNode('heavy', '--config compression.type=zstd --config compression.zstd.level=19 --config retention.bytes=1')}
      ${inBackground('seq 100000000 | millrace produce heavy')}`,
    diagnosis: /blocked for[\s\S]*\bmove/,
    remedy: async () => {
      const listOn = (name: string) => `MILLRACE_USER=root MILLRACE_PASSWORD=$(cat /etc/millrace/root.password) \\
        millrace cluster connections --ssl-ca /etc/millrace/ca.pem --bootstrap https://${name}:9080`;
      const connections = await run(brokers.map(listOn).join('\n'));
      await run(`${endCause}; millrace topic delete heavy`);
      expect(connections).toMatch(/root +millrace-cli/);
    },
  },
  BatchesRejected: {
    cause: `millrace topic create small --config max.message.bytes=100
      ${inBackground('for i in {1..100}; do seq -s x 200 | millrace produce small; sleep 1; done')}`,
    topic: 'small',
    diagnosis: /max\.message\.bytes +100/,
    remedy: endCause,
  },
  // The first leak is stopped at the limit for its address, and the second takes the rest of the node's.
  ConnectionsRejected: {
    cause: async () => {
      await run('millrace cluster alter --node 1 --config connections-max=20');
      await on(second, leakConnections);
      await untilStatusHas('An address is at connections-per-address-max');
      await on(third, leakConnections);
      await untilStatusHas('connections? rejected');
    },
    diagnosis: /10\.9\.0\.2.*too many connections[\s\S]*root[\s\S]*connections-max +20/,
    remedy: () => onBrokers(endCause).then(() => run('millrace cluster alter --node 1 --delete-config connections-max')),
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
    // A node warns of skipped jobs for 15 minutes, which would fail the later runs of the playbook. A restart ends that.
    remedy: () =>
      run('millrace group alter letters --delete-config errors.deadletterqueue.topic.name; sleep 10').then(() => restartEach('')),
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
  TransactionStuck: {
    cause: async () => {
      await restartEach(unitFile('Environment=MILLRACE_TRANSACTION_MAX_TIMEOUT_MS=86400000', 'transactions'));
      await run(`${withClient(`
        const producer = client.producer({ transactionalId: 'billing', transactionTimeoutMs: 86_400_000 });
        await producer.transaction(async (transaction) => {
          await transaction.send({ topic: 'orders', value: 'never committed' });
          process.exit();
        });`)}
        ${runProgram}`);
      await moveClocksAhead(47);
    },
    diagnosis: /billing +Ongoing/,
    remedy: 'millrace txn abort billing',
    isLast: true,
  },
  // The consumers are paused while their fetches wait, so the responses use up the node's fetch memory.
  StalledReaders: {
    cause: async () => {
      await run(onFirstNode('large'));
      const options = ['fetch.wait.max.ms=50000', 'fetch.min.bytes=8000000', 'max.partition.fetch.bytes=16000000'];
      await onControl(`for count in {1..30}; do ${kcat} -C -t large -o 0 -X ${options.join(' -X ')} &>/dev/null </dev/null & echo $!; done >readers
        sleep 5; kill -STOP $(cat readers)`);
      await run(fillTopic('large', 16));
    },
    diagnosis: /rdkafka[\s\S]*not reading/,
    remedy: () => onControl('kill -KILL $(cat readers)').then(() => run('millrace topic delete large')),
    lingers: true,
  },
  MirrorStopped: {
    cause: async () => {
      await startSource();
      await atSource('seq 10 | millrace produce clicks');
      await run('millrace mirror create east --from 10.9.0.2:19092 --topics clicks');
      await untilCopied('clicks', 10);
      await run('millrace mirror pause east; sleep 3');
      await atSource('seq 11 30 | millrace produce clicks; millrace topic trim clicks --before 20 --execute');
      await run('millrace mirror resume east');
    },
    diagnosis: /clicks[\s\S]*--accept-loss/,
    remedy: () => run('millrace mirror resume east --accept-loss').then(() => untilCopied('clicks', 30)),
  },
  MirrorFailing: {
    cause: () => on(second, 'systemctl stop source'),
    diagnosis: /10\.9\.0\.2:19092/,
    remedy: 'millrace mirror promote east --force; echo 31 | millrace produce clicks',
  },
  SchemaRegistryNearlyFull: {
    cause: `millrace schema compatibility generated --set NONE; text=$(head -c 500000 /dev/zero | tr '\\0' x)
      for number in {1..440}; do echo '${JSON.stringify({ schema: JSON.stringify(largeSchema) })}' |
        ${curl} --fail --output /dev/null --user root:$(cat /etc/millrace/root.password) --json @- \\
          https://${first}:9080/registry/subjects/generated/versions; done`,
    diagnosis: /generated/,
    remedy: 'millrace schema delete generated; millrace schema delete generated --permanent',
  },
  ConnectTaskDown: {
    cause: () => setUpConnect().then(() => run(badRecordFor('strict-sink'))),
    diagnosis: /strict-sink .*FAILED/,
    remedy: 'millrace connector describe strict-sink | grep JSON; millrace connector delete strict-sink',
    lingers: true,
  },
  ConnectDeadLetters: {
    cause: async () => {
      await setUpConnect();
      await run(badRecordFor('tolerant', '-c errors.tolerance=all'));
    },
    diagnosis: /tolerant .*RUNNING/,
    remedy: `millrace consume tolerant-dead-letters --from beginning --idle-exit 1 --json | grep __connect.errors.exception.message`,
    lingers: true,
  },
  ConnectWalRetained: {
    cause: async () => {
      await setUpPostgres();
      void sql('BEGIN', 'INSERT INTO orders DEFAULT VALUES', 'SELECT pg_sleep(600)').catch(() => undefined);
      await vi.waitFor(async () => expect(await sql('SELECT wait_event FROM pg_stat_activity')).toContain('PgSleep'), patience);
      for (let count = 0; count < 11; count++) await sql('INSERT INTO orders DEFAULT VALUES', 'SELECT pg_switch_wal()');
    },
    diagnosis: /shop .*RUNNING/,
    remedy: async () => {
      expect(await run('millrace connector describe shop')).toContain('postgres_lag_bytes');
      await sql('SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE wait_event = $$PgSleep$$', 'CHECKPOINT');
    },
  },
  ConnectTableUnwritable: {
    cause: () => setUpPostgres().then(() => sql('ALTER TABLE orders DROP CONSTRAINT orders_pkey')),
    diagnosis: /shop /,
    remedy: async () => {
      expect(await run('millrace connector describe shop')).toMatch(/public\.orders.*REPLICA IDENTITY FULL/);
      await sql('ALTER TABLE orders REPLICA IDENTITY FULL', 'DELETE FROM orders');
    },
  },
  BackupOverdue: {
    cause: async () => {
      const bucket = 'AWS_ENDPOINT_URL=http://127.0.0.1:1';
      for (const name of brokers) await on(name, unitSetting(`Environment=${bucket} ${bucketKey}`));
      await run('millrace backup schedule --to s3://backups/production --every 10s');
    },
    diagnosis: /127\.0\.0\.1/,
    remedy: 'millrace backup schedule --off',
  },
  CertificateExpiresSoon: { cause: expiringCertificate, diagnosis: /failed=0/ },
  CertificateReloadFailed: { cause: 'echo broken >/etc/millrace/node.pem', diagnosis: /has no certificate in PEM format/ },
  FailedLogins: {
    cause: `for attempt in {1..80}; do
      ${curl} --user mallory:guess$attempt https://${first}:9080/api/v1/topics; done`,
    diagnosis: /"type":"login","host":"10\.9\.0\.1".*"error"/,
    lingers: true,
  },
  AuditEventsDropped: {
    cause: () =>
      run(
        `${curl} --user prometheus:${secret('prometheus.password').trim()} 'https://${first}:9080/api/v1/topics/secret-[1-500]'`,
      ),
    diagnosis: /topic __audit_log[\s\S]*"type":"denial"/,
    lingers: true,
  },
  SecuritySettingsDiffer: {
    cause: `sed -i 's/User:root/&;User:eve/' /etc/millrace/millrace.config.json; systemctl restart millrace`,
    diagnosis: /User:eve/,
    remedy: `sed -i 's/;User:eve//' /etc/millrace/millrace.config.json; systemctl restart millrace`,
  },
};

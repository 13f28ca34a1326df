import { type ChildProcess, spawn } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { benchFolder } from '../harness/bench-folder.js';
import { killAtExit } from '../harness/child-server.js';
import { jvmFlags } from '../load/kafka/java.js';
import { fetchJars } from './jars.js';
import type { Peer } from './outcome.js';

export function mirrorMakerJars(cache: string): Peer<string> {
  const jars = join(cache, 'mirror-maker');
  const failure = fetchJars(join(benchFolder, '../test/conformance/kafka-frameworks'), jars);
  return failure === undefined ? { value: jars } : { unavailable: `no MirrorMaker 2: ${failure}` };
}

interface Flow {
  readonly source: string;
  readonly target: string;
  readonly topic: string;
  readonly compression: string;
}

/** Starts MirrorMaker 2 at least once, tuned for throughput: large batches, and no heartbeats, checkpoints or offset syncs. */
export function startMirrorMaker(jars: string, directory: string, flow: Flow): ChildProcess {
  const file = join(directory, 'mirror-maker.properties');
  writeFileSync(file, propertiesOf(flow));
  const args = [
    ...jvmFlags,
    '-Xmx1g',
    '-cp',
    `${jars}/*`,
    'org.apache.kafka.connect.mirror.MirrorMaker',
    file,
    '--clusters',
    'b',
  ];
  const child = spawn('java', args, { stdio: 'ignore' });
  killAtExit(child);
  return child;
}

const propertiesOf = ({ source, target, topic, compression }: Flow) => `clusters=a,b
a.bootstrap.servers=${source}
b.bootstrap.servers=${target}
a->b.enabled=true
topics=${topic}
tasks.max=2
replication.policy.class=org.apache.kafka.connect.mirror.IdentityReplicationPolicy
replication.factor=1
config.storage.replication.factor=1
offset.storage.replication.factor=1
status.storage.replication.factor=1
heartbeats.topic.replication.factor=1
checkpoints.topic.replication.factor=1
emit.heartbeats.enabled=false
emit.checkpoints.enabled=false
emit.offset-syncs.enabled=false
sync.topic.acls.enabled=false
a.consumer.max.poll.records=5000
a.consumer.receive.buffer.bytes=-1
b.producer.compression.type=${compression}
b.producer.batch.size=262144
b.producer.linger.ms=20
b.producer.send.buffer.bytes=-1
b.producer.enable.idempotence=true
b.producer.max.in.flight.requests.per.connection=5
`;

// Selects the workloads and metrics that docs/BENCHMARKS.md shows.

import { sendToArrivalCases } from '../scenarios/service-scenarios.js';

export interface Table {
  readonly title: string;
  readonly description: string;
  /** Metrics by column title. Without them, the table shows each scenario's headline metrics. */
  readonly columns?: Readonly<Record<string, string>>;
  /** Workload descriptions by measurement name. */
  readonly rows: Readonly<Record<string, string>>;
  /** The table adds metrics to another table. It shows only the rows that have those metrics. */
  readonly isSupplement?: true;
}

const ratios = { 'CPU ratio': 'cpu_ratio', 'Rate ratio': 'rate_ratio' } as const;
const recordRates = { 'Millrace k records/s': 'ours_krecords_per_s', 'Kafka k records/s': 'kafka_krecords_per_s' } as const;

const produce: Table = {
  title: 'Produce, against Apache Kafka',
  description:
    'Kafka’s `ProducerPerformance` with `acks=all`, `linger.ms=5` and 64 KiB batches. CPU is in seconds per million records.',
  columns: { ...ratios, ...recordRates, 'Millrace CPU': 'ours_cpu_per_million', 'Kafka CPU': 'kafka_cpu_per_million' },
  rows: {
    'kafka-produce/100 B': '100 B, 8 partitions',
    'kafka-produce/1 KiB on empty page cache': '1 KiB, 8 partitions',
  },
};

export const tables: readonly Table[] = [
  produce,
  {
    title: 'WebSocket fan-out, against NATS core and Centrifugo',
    description: 'One publisher sends 100 B records to many subscribers. CPU is in seconds per million deliveries.',
    columns: {
      'CPU ratio to NATS core': 'nats_cpu_ratio',
      'Millrace CPU': 'ours_cpu_per_million',
      'NATS core CPU': 'nats_cpu_per_million',
      'Centrifugo CPU': 'centrifugo_cpu_per_million',
    },
    rows: {
      'fan-out/1000 at 50': '1000 subscribers, 50 records/s',
    },
  },
  {
    title: 'Other workloads',
    description: 'The ratio is that of the two medians. Lower is better, except for rates.',
    rows: {
      'cold-start/new directory': 'Start to first durable ack, against Kafka',
      'many-groups/1': 'Offset commits of 1 group, against Kafka',
      'http-endpoints/produce a record': 'REST: produce a record, against a bare server’s five-byte response',
      'http-endpoints/read 100 records': 'REST: read 100 records, against the same',
    },
  },
];

export const shardCounts: Table = {
  title: 'One, two and four shards, against Apache Kafka',
  description:
    'Kafka’s performance tools, with the client’s default settings, write 750,000 records of 1 KiB to 8 partitions and read them once. CPU is in microseconds per record. More shards than cores exaggerate the cost of waking another thread.',
  columns: { ...ratios, 'Millrace CPU': 'ours_cpu_per_million', 'Kafka CPU': 'kafka_cpu_per_million' },
  rows: {
    'kafka-shards/1 shard produce': 'produce, 1 shard',
    'kafka-shards/2 shards produce': 'produce, 2 shards',
    'kafka-shards/4 shards produce': 'produce, 4 shards',
    'kafka-shards/1 shard consume': 'consume, 1 shard',
    'kafka-shards/2 shards consume': 'consume, 2 shards',
    'kafka-shards/4 shards consume': 'consume, 4 shards',
  },
};

const deviceColumns = {
  'Bytes per byte': 'ours_device_bytes_per_byte',
  'Writes per MiB': 'ours_device_writes_per_mib',
  'Flushes per MiB': 'ours_device_flushes_per_mib',
} as const;

export const driveTables: readonly Table[] = [
  {
    title: 'A drive that is the limit',
    description:
      'Kafka’s `ProducerPerformance` writes 500,000 records of 1 KiB to a new node, on ext4 on a loop device that is limited to 60 MB/s. Bytes, writes and flushes are counted at the device until everything is on it, and divided by what the segments store. The bandwidth ratio is the rate of stored bytes divided by the limit. CPU is in seconds per GB. Latency includes the wait in the producer’s full buffer.',
    columns: { 'Bandwidth ratio': 'bandwidth_ratio', ...deviceColumns, CPU: 'ours_cpu_per_gb', 'p99 ms': 'ours_p99_ms' },
    rows: Object.fromEntries(
      [16, 100].flatMap((partitions) =>
        [16, 64, 128].map((kib) => [`drive/${partitions} partitions ${kib} KiB`, `${partitions} partitions, ${kib} KiB batches`]),
      ),
    ),
  },
  {
    title: 'A load like production, against Apache Kafka',
    description:
      'Over TLS, Kafka’s tools write 20,000 JSON records a second, of 500 B and with keys, to 100 partitions with `linger.ms=50`. One group reads them as they arrive, and another starts 5 s late. Each broker has its own loop device, whose kernel threads count as its CPU.',
    columns: { 'CPU ratio': 'cpu_ratio', ...deviceColumns, 'Kafka: bytes per byte': 'kafka_device_bytes_per_byte' },
    rows: { 'drive/production plain': 'Uncompressed', 'drive/production zstd': 'zstd' },
  },
];

function serviceColumns(peer: string, phase = ''): Readonly<Record<string, string>> {
  const metrics = Object.entries({ p50: 'p50_ms', p99: 'p99_ms', CPU: 'cpu_per_million' });
  return Object.fromEntries([
    ...metrics.map(([title]) => [`${title} ratio`, `${phase}${title.toLowerCase()}_ratio`]),
    ...metrics.map(([title, metric]) => [title, `ours_${phase}${metric}`]),
    ...metrics.map(([title, metric]) => [`NATS: ${title}`, `${peer}_${phase}${metric}`]),
  ]);
}

/** The steady state of a scenario, and the first ten seconds of those cases that ran on freshly started nodes. */
const steadyAndFresh = (peer: string, table: Table): readonly Table[] => [
  { ...table, columns: serviceColumns(peer) },
  {
    title: `${table.title}: the first ten seconds`,
    description: 'A single run on freshly started nodes and clients. The table above begins after 20 s of this load.',
    columns: serviceColumns(peer, 'fresh_'),
    rows: table.rows,
    isSupplement: true,
  },
];

const serviceTables: readonly Table[] = [
  ...steadyAndFresh('jetstream', {
    title: 'Send to arrival through the SDK, against JetStream',
    description:
      'Three nodes and replicas, 100 B records, and each system’s JavaScript client over WebSocket. The producer and the subscriber have a process each, and are connected to the leader or to a follower. Millrace waits for all three replicas and JetStream for two. A compacted topic has 2000 keys, and a filter selects half of the records. "Secured" is both, with TLS and a login. Times are in ms, and CPU is in seconds per million records sent.',
    rows: Object.fromEntries(
      sendToArrivalCases.map((name) => [
        `send-to-arrival/${name}`,
        name.replace(/ \w+ /, ' records/s, to a ').replace('follower ', 'follower, '),
      ]),
    ),
  }),
  {
    title: 'A paused follower, against JetStream',
    description:
      'The slowest record from send to arrival, in ms, while a follower is stopped with SIGSTOP for 1 s. Millrace has replica.stall.time.max.ms=100; by default its records wait for the whole pause. The clients are connected to the leader. The follower is neither Millrace’s controller nor the server of JetStream’s consumer.',
    columns: { Slowest: 'ours_max_ms', 'JetStream: slowest': 'jetstream_max_ms' },
    rows: { 'send-to-arrival/200 fsync leader paused': '200 records/s' },
  },
  ...steadyAndFresh('nats', {
    title: 'Request and reply, against NATS core',
    description:
      'Round trip in ms of a request and a reply of 100 B each, with `buffered` topics. Millrace stores both records on every node, and NATS core stores nothing. Each system’s official JavaScript client is used, and NATS uses its own protocol instead of WebSocket. The caller and the server have a process each. In a cluster they connect to different nodes, and the SDK also to the leaders. CPU is in seconds per million requests.',
    rows: {
      'request-reply/1 in flight': 'One request at a time',
      'request-reply/32 in flight': '32 requests at a time',
      'request-reply/1 in flight on 3 nodes': 'One request at a time, three nodes',
      'request-reply/32 in flight on 3 nodes': '32 requests at a time, three nodes',
    },
  }),
];

export const sdkTables: readonly Table[] = [
  {
    title: 'Live data: loading a table, against a NATS key-value watch',
    description:
      'A table of 1000 keys with values of 100 B, after 500,000 updates that were written in bulk, with default settings. Time is in ms, on an open connection. Millrace keeps every update, and finds the latest by its key index. NATS keeps only the latest value of each key. Millrace compresses the table, and these values are mostly padding, so real data saves far fewer bytes. All live data cases use each system’s official JavaScript client, and check every value that arrives. NATS uses its own protocol instead of WebSocket, and its watches keep their state in memory instead of files. Both make it cheaper.',
    columns: {
      ...{ 'Time ratio': 'time_ratio', 'Bytes ratio': 'bytes_ratio', Time: 'ours_p50_ms', 'NATS: time': 'nats_p50_ms' },
      ...{ KiB: 'ours_kib', 'NATS: KiB': 'nats_kib', 'CPU µs': 'ours_cpu_us', 'NATS: CPU µs': 'nats_cpu_us' },
    },
    rows: { 'live-data/first table': 'The first table after a restart', 'live-data/later tables': 'Later tables' },
  },
  {
    title: 'Live data: the key index',
    description: 'Records have 100 B, and the SDK writes them in batches of 1000. Lower is better.',
    rows: {
      'live-data/history of one key': '600 records of one key among 600,000, against a filtered JetStream consumer',
      'live-data/indexing': 'Writing 100,000 keys, against the same without the index',
    },
  },
  {
    title: 'Live data: one key per subscriber, against JetStream and Centrifugo',
    description:
      'Each subscriber has its own connection. JetStream has a filtered push consumer for each, without acknowledgements. Centrifugo has a channel for each, with its history in memory. CPU is in seconds per million records written and delivered. A p99 of seconds means that the server did not keep up.',
    columns: {
      ...{
        'CPU ratio to JetStream': 'cpu_ratio',
        'CPU ratio to Centrifugo': 'centrifugo_cpu_ratio',
        CPU: 'ours_cpu_per_million',
      },
      ...{ 'JetStream: CPU': 'jetstream_cpu_per_million', 'Centrifugo: CPU': 'centrifugo_cpu_per_million' },
      ...{ 'p99 ms': 'ours_p99_ms', 'JetStream: p99 ms': 'jetstream_p99_ms', 'Centrifugo: p99 ms': 'centrifugo_p99_ms' },
    },
    rows: { 'live-data/one key each': '5000 subscribers, 5000 records/s' },
  },
  {
    title: 'Live data: tables of 100 keys, against NATS key-value watches',
    description:
      'The topic gets 10,000 updates/s. Each table has its own connection and `intervalMs: 100`; NATS has no interval. CPU is in seconds per million updates, until all tables have the final values. Both systems skip replaced values for a client that falls behind, so † also means that CPU is understated. Deliveries are in thousands of values per second.',
    columns: {
      ...{ 'CPU ratio': 'cpu_ratio', CPU: 'ours_cpu_per_million', 'NATS: CPU': 'nats_cpu_per_million' },
      ...{ Deliveries: 'ours_krecords_per_s', 'NATS: deliveries': 'nats_krecords_per_s' },
      ...{ 'p99 ms': 'ours_p99_ms', 'NATS: p99 ms': 'nats_p99_ms' },
    },
    rows: {
      'live-data/1000 tables': '1000 tables, each with its own key prefix',
    },
  },
  {
    title: 'Live data: tables reconnect after their node is killed',
    description:
      'Time in ms from `kill -9` of one of three nodes until its tables are live on the others. Each table has 10 keys and its own connection. The node also leads one of three partitions, which get 200 updates/s together. CPU is that of the other two nodes.',
    columns: { 'All live': 'ours_resume_ms', 'Half live': 'ours_p50_ms', 'CPU µs per table': 'ours_cpu_us' },
    rows: { 'live-data/reconnect': '2000 tables' },
  },
  ...serviceTables,
  {
    title: 'State, against NATS key-value',
    description:
      '1000 keys with values of 100 B, in 24 partitions on three nodes with three synced replicas. Millrace’s get returns every acknowledged write. Any replica of NATS answers a get, so its value may be stale. Times are in ms, and CPU is in seconds per million calls.',
    columns: {
      'Rate ratio': 'rate_ratio',
      'Calls/s': 'ours_rate_per_s',
      'NATS: calls/s': 'nats_rate_per_s',
      ...serviceColumns('nats'),
    },
    rows: {
      'state/get 1 in flight': 'One get at a time',
      'state/get 32 in flight': '32 gets at a time',
      'state/update 32 in flight': '32 updates at a time',
    },
  },
  {
    title: 'Writes with `ifOffset`, against the same writes without it',
    description: 'The same keys and cluster, and no conflicts. CPU is that of all nodes, in seconds per million writes.',
    columns: {
      'CPU ratio': 'cpu_ratio',
      'Rate ratio': 'rate_ratio',
      CPU: 'ours_cpu_per_million',
      'Without: CPU': 'plain_cpu_per_million',
    },
    rows: { 'conditional-write/1 in flight': 'One write at a time', 'conditional-write/32 in flight': '32 writes at a time' },
  },
  {
    title: 'Jobs, against BullMQ',
    description: 'One process adds empty jobs, and another finishes them. Millrace’s node and Redis both sync every write.',
    columns: { ...ratios, 'Jobs/s': 'ours_rate_per_s', 'BullMQ: jobs/s': 'bullmq_rate_per_s' },
    rows: { 'jobs/10 in flight': '10 jobs at a time', 'jobs/100 in flight': '100 jobs at a time' },
  },
  {
    title: 'An honest producer while a hostile client sends its worst requests',
    description:
      'The p99 of the producer, divided by its usual value. The hostile client sends requests that are throttled or rejected, and then the largest that are exempt from the element quota. Memory is a share of the documented bound.',
    columns: { Throttled: 'p99_ratio', Exempt: 'exempt_p99_ratio', Memory: 'memory_share' },
    rows: { 'hostile-client/user': 'A user' },
  },
];

const visitorRows = { 'visitors/3 partitions': '3 partitions', 'visitors/24 partitions': '24 partitions' };

export const visitorTables: readonly Table[] = [
  {
    title: 'Visitors: arriving and resuming',
    description:
      '20,000 visitors on three secured nodes, against three unconnected Centrifugo servers with JWTs and cache recovery. Each visitor has a token, a browser’s TLS handshake, a shared table of 20 rows and a row of its own. Every partition has 5,000 earlier records. CPU is that of all three servers, for each visitor, while up to 1,000 connect in a second. This is one run.',
    columns: {
      ...{ 'Arrival ratio': 'cpu_ratio', 'Arrival, µs': 'ours_cpu_us', 'Centrifugo: arrival, µs': 'centrifugo_cpu_us' },
      ...{ 'Resume ratio': 'resume_cpu_ratio', 'Resume, µs': 'ours_resume_cpu_us' },
      'Centrifugo: resume, µs': 'centrifugo_resume_cpu_us',
    },
    rows: visitorRows,
  },
  {
    title: 'Opening a stream, against opening a table',
    description: 'The newest 50 of 5,000 records, and a table of 50 rows, on an open connection. CPU is that of all three nodes.',
    columns: { 'CPU ratio': 'cpu_ratio', 'Stream, µs': 'ours_cpu_us', 'Table, µs': 'table_cpu_us' },
    rows: { 'stream-arrival/3 partitions': '3 partitions', 'stream-arrival/48 partitions': '48 partitions' },
  },
  {
    title: 'From a write at Apache Kafka to a table of its mirror',
    description: 'The p99 in milliseconds, against a Java consumer that reads Kafka itself.',
    columns: { Added: 'added_p99_ms', Table: 'ours_p99_ms', 'Java consumer': 'java_p99_ms' },
    rows: { 'mirror-to-table/100 per second': '100 records a second' },
  },
  {
    title: 'Visitors: staying connected',
    description:
      'The same visitors while no row changes. Memory is the growth of resident memory for each visitor. CPU is that of all three servers, in percent of a core. A Millrace node sends a heartbeat at least every 5 s, and Centrifugo a ping every 25 s.',
    columns: {
      ...{ 'Memory ratio': 'memory_ratio', KiB: 'ours_kib', 'Centrifugo: KiB': 'centrifugo_kib' },
      ...{ 'CPU ratio': 'idle_cpu_ratio', 'CPU %': 'ours_core_percent', 'Centrifugo: CPU %': 'centrifugo_core_percent' },
    },
    rows: visitorRows,
    isSupplement: true,
  },
  {
    title: 'Visitors: one of three nodes restarts',
    description:
      'The time from SIGTERM until every visitor is live and has left the stopping process, the longest time for which one was stale, and how many visitors of the other two nodes were stale at all. Centrifugo’s visitors count as live once they have subscribed again, even on the restarted server, which has lost its rows.',
    columns: {
      ...{ Ratio: 'restart_ratio', 'All live, ms': 'ours_resume_ms', 'Centrifugo: all live, ms': 'centrifugo_resume_ms' },
      ...{ 'Stale, ms': 'ours_gap_ms', 'Centrifugo: stale, ms': 'centrifugo_gap_ms', 'Others stale': 'ours_others_stale' },
    },
    rows: visitorRows,
    isSupplement: true,
  },
  {
    title: 'Visitors under attack',
    description:
      'The p99 ratio compares a visitor’s latency with and without 100 hostile tokens. Then 300 anonymous addresses join in, and one of the three nodes restarts. The attackers share the cores with the nodes. This is one run.',
    columns: { 'p99 ratio': 'p99_ratio', 'p99, ms': 'ours_p99_ms', 'All live, ms': 'ours_resume_ms' },
    rows: { 'visitors-attack/5000 visitors': '5000 visitors, 3 partitions' },
  },
];

/** Three nodes of each system on one machine, with three replicas, `min.insync.replicas=2` and `acks=all`. */
export const clusterTables: readonly Table[] = [
  {
    title: 'Three nodes: produce, against three Kafka nodes',
    description:
      'Three replicas of 8 partitions, with `acks=all`. CPU is the sum over the nodes, which share the cores and the disk. The `buffered` columns give Millrace the same guarantee as Kafka.',
    columns: {
      ...{ ...ratios, '`buffered` CPU ratio': 'buffered_cpu_ratio', '`buffered` rate ratio': 'buffered_rate_ratio' },
      ...recordRates,
    },
    rows: { 'cluster/produce 1 KiB': '1 KiB' },
  },
  {
    title: 'Three nodes: failover',
    description:
      'The longest gap between acknowledgements in any partition, in ms, as the median over the faults. The node that is killed leads a third of the partitions, is the controller, and is the one that the SDK is connected to. Clients have default settings, except that "tuned" sets `topic.metadata.refresh.interval.ms=100`.',
    columns: {
      ...{ SDK: 'sdk_gap_ms', 'SDK, worst': 'sdk_worst_gap_ms', Java: 'java_gap_ms', 'Java, worst': 'java_worst_gap_ms' },
      ...{ librdkafka: 'librdkafka_gap_ms', 'librdkafka, worst': 'librdkafka_worst_gap_ms' },
      ...{ 'librdkafka, tuned': 'tuned_gap_ms', 'Failed sends': 'sends_failed' },
      ...{ 'Kafka: Java': 'peer_java_gap_ms', 'Kafka: librdkafka': 'peer_librdkafka_gap_ms' },
      ...{ 'Kafka: tuned': 'peer_tuned_gap_ms', 'Kafka: failed sends': 'peer_sends_failed' },
    },
    rows: {
      'cluster/kill': '`kill -9`, 6 partitions',
    },
  },
];

/** What each goal bounds, by the name of its scenario and its metric. The scenarios define the bounds. */
export const goalLabels: Readonly<Record<string, string>> = {
  'catch-up cold_p99_ratio': 'A quiet topic’s p99 beside a reader that catches up / without it',
  'visitors cpu_ratio': 'CPU for a visitor’s arrival / Centrifugo’s',
  'visitors restart_ratio': 'Time until all visitors are live after a restart / Centrifugo’s',
  'visitors memory_ratio': 'Memory for each visitor / Centrifugo’s',
  'stream-arrival cpu_ratio': 'CPU to open a stream / a table',
  'mirror-to-table added_p99_ms': 'p99 from a write at Kafka to a table, in ms more than to a Java consumer',
  'state p50_ratio': 'p50 / that of NATS key-value',
  'state rate_ratio': 'Rate / that of NATS key-value',
  'conditional-write cpu_ratio': 'CPU for a write with `ifOffset` / without it',
  'kafka-shards cpu_ratio': 'CPU for the first reader / Kafka’s',
};

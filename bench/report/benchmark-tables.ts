// Selects the workloads and metrics that docs/BENCHMARKS.md shows.

import { sendToArrivalCases } from '../scenarios/service-scenarios.js';

export interface Table {
  readonly title: string;
  readonly description: string;
  /** Metrics by column title. Without them, the table shows each scenario's headline metrics. */
  readonly columns?: Readonly<Record<string, string>>;
  /** Workload descriptions by measurement name. */
  readonly rows: Readonly<Record<string, string>>;
  /** The table adds metrics without goals to another table. It shows no verdicts, and only the rows that have those metrics. */
  readonly isSupplement?: true;
}

const ratios = { 'CPU ratio': 'cpu_ratio', 'Rate ratio': 'rate_ratio' } as const;
const recordRates = { 'Millrace k records/s': 'ours_krecords_per_s', 'Kafka k records/s': 'kafka_krecords_per_s' } as const;

const produce: Table = {
  title: 'Produce, against Apache Kafka',
  description: 'Kafka’s `ProducerPerformance` with `acks=all`, `linger.ms=5` and 64 KiB batches (16 KiB for 2000 partitions).',
  columns: { ...ratios, ...recordRates },
  rows: {
    'kafka-produce/100 B': '100 B, 8 partitions',
    'kafka-produce/1 KiB on empty page cache': '1 KiB, 8 partitions',
    'kafka-produce/1 KiB on full page cache': '1 KiB, 8 partitions, memory full',
    'kafka-partitions/2000': '100 B, 2000 partitions',
    'kafka-produce-synced/8 partitions': '1 KiB, 8 partitions, both synced',
    'kafka-produce-synced/1 partition': '1 KiB, 1 partition, both synced',
  },
};

const consume: Table = {
  title: 'Consume, against Apache Kafka',
  description: 'Kafka’s `ConsumerPerformance` reads 3 GiB. The guarantees are those with which the data was written.',
  columns: { ...ratios, 'Millrace MB/s': 'ours_mb_per_s', 'Kafka MB/s': 'kafka_mb_per_s' },
  rows: {
    'kafka-consume/100 B first read': '100 B, first reader',
    'kafka-consume/1 KiB first read': '1 KiB, first reader',
    'kafka-consume/100 B': '100 B, from the page cache',
    'kafka-consume/1 KiB': '1 KiB, from the page cache',
  },
};

export const tables: readonly Table[] = [
  produce,
  consume,
  {
    title: 'Other kinds of batches, against Apache Kafka',
    description:
      'A native client replays one prepared batch, so that the broker is the bottleneck. Records have 100 B unless stated.',
    columns: { ...ratios, ...recordRates },
    rows: {
      'kafka-shapes/100 B records': '64 KiB batches',
      'kafka-shapes/1 MiB records': '1 MiB records',
      'kafka-shapes/lz4': 'lz4',
      'kafka-shapes/zstd': 'zstd',
      'kafka-shapes/small keyed batches': '5 records per batch',
      'kafka-shapes/small synced batches': '5 records per batch, both synced',
      'kafka-shapes/64 synced producers': '64 producers, both synced',
    },
  },
  {
    title: 'End-to-end latency, against Apache Kafka',
    description: 'From the scheduled send time of a 100 B record to its arrival at a consumer.',
    columns: {
      ...{ 'p50 ratio': 'p50_ratio', 'p99 ratio': 'p99_ratio', 'CPU ratio': 'cpu_ratio' },
      ...{ 'Millrace p50 ms': 'ours_p50_ms', 'Millrace p99 ms': 'ours_p99_ms' },
    },
    rows: {
      'kafka-end-to-end/1000 buffered': '1000 records/s',
      'kafka-end-to-end/50000 buffered': '50,000 records/s',
      'kafka-end-to-end-synced/1000 fsync': '1000 records/s, both synced',
      'kafka-end-to-end-synced/50000 fsync': '50,000 records/s, both synced',
    },
  },
  {
    title: 'WebSocket latency at several rates, against NATS',
    description:
      'From the scheduled send time of a 100 B record to its arrival, in ms, with a native client. NATS core stores nothing, and JetStream does not sync.',
    columns: {
      ...{
        p50: 'ours_p50_ms',
        'Synced: p50': 'synced_p50_ms',
        'NATS core: p50': 'nats_p50_ms',
        'JetStream: p50': 'jetstream_p50_ms',
      },
      ...{
        p99: 'ours_p99_ms',
        'Synced: p99': 'synced_p99_ms',
        'NATS core: p99': 'nats_p99_ms',
        'JetStream: p99': 'jetstream_p99_ms',
      },
    },
    rows: Object.fromEntries([100, 1000, 10_000, 50_000].map((rate) => [`end-to-end-rates/${rate}`, `${rate} records/s`])),
  },
  {
    title: 'WebSocket fan-out, against bare uWebSockets.js',
    description: 'One publisher sends 100 B records to many subscribers. CPU is in seconds per million deliveries.',
    columns: {
      ...{ 'CPU ratio': 'cpu_ratio', 'Millrace CPU': 'ours_cpu_per_million', 'uWebSockets.js CPU': 'bare_cpu_per_million' },
      ...{ 'NATS core CPU': 'nats_cpu_per_million', 'Centrifugo CPU': 'centrifugo_cpu_per_million' },
    },
    rows: {
      'fan-out/1000 at 50': '1000 subscribers, 50 records/s',
      'fan-out/1000 highest': '1000 subscribers, highest common rate',
      'fan-out/5000 at 50': '5000 subscribers, 50 records/s',
      'fan-out-growth/1': '1 subscriber, 20,000 records/s',
    },
  },
  {
    title: 'With TLS, SCRAM and ACLs, against Apache Kafka',
    description:
      'The same tools move 1 GiB in 1 KiB records, with TLS 1.3 and AES-128-GCM. The ACL column compares Millrace with itself.',
    columns: { ...ratios, 'CPU with 10,000 ACLs': 'acls_cpu_ratio' },
    rows: { 'kafka-secured/produce 1 KiB': 'produce', 'kafka-secured/consume 1 KiB': 'consume, first reader' },
  },
  {
    title: "Compaction, against Apache Kafka's cleaner",
    description: 'Megabytes of log cleaned per CPU-second and per second. A higher ratio is better.',
    columns: {
      ...{ 'MB per CPU-s': 'ours_mb_per_cpu_s', 'Kafka: MB per CPU-s': 'kafka_mb_per_cpu_s', Ratio: 'efficiency_ratio' },
      ...{ 'MB/s': 'ours_mb_per_s', 'Kafka: MB/s': 'kafka_mb_per_s' },
    },
    rows: { 'compaction/100 B': '100 B', 'compaction/100 B zstd': '100 B, zstd' },
  },
  {
    title: 'Other workloads',
    description: 'The ratio is that of the two medians. Lower is better, except for rates.',
    rows: {
      'cold-start/new directory': 'Start to first durable ack, against Kafka',
      'crash-start/2 GB': 'The same after `kill -9` with 2 GB stored',
      'many-groups/1': 'Offset commits of 1 group, against Kafka',
      'many-groups/1000': 'Offset commits of 1000 groups, against Kafka',
      'kafka-connection-storm/5000': '5000 Kafka clients connect, against Kafka',
      'backup/upload': 'Backup to S3, against rclone',
      'backup/restore': 'Restore from S3, against rclone',
      'tiered-read/0 ms': 'Cold read from tiered storage, against rclone',
      'tiered-read/30 ms': 'The same with 30 ms of delay',
      'pipes/produce': '`millrace produce`, against kcat with Kafka',
      'end-to-end/buffered': 'WebSocket latency at 1000 records/s, against NATS core',
      'websocket-produce/page cache': 'WebSocket produce, against a bare server that writes to a file',
      'websocket-produce/synced': 'The same, and only Millrace syncs',
      'idle-subscribers/10000': 'Memory per idle subscriber, against bare uWebSockets.js',
      'stalled-subscribers/10000': 'Latency with 10,000 stalled subscribers, against none stalled',
      'catch-up-with-subscribers/Kafka protocol': 'Latency while a consumer catches up, against no such consumer',
      'idle-topics/1000': 'Idle node with 1000 topics',
    },
  },
  {
    title: 'The load generator, against Kafka’s tools',
    description:
      '`millrace load` and `kafka-producer-perf-test` write 1 KiB records to one node. The median is compared with that of `kafka-e2e-latency`, and both count from the actual send. Each ratio is ours divided by the tool’s.',
    columns: {
      ...{
        'k records/s per core': 'load_krecords_per_core_s',
        'Per core ratio': 'per_core_ratio',
        'Unthrottled rate ratio': 'max_rate_ratio',
      },
      ...{ 'Fixed rate ratio': 'paced_rate_ratio', 'Median ratio': 'median_ratio' },
    },
    rows: { 'load-generator/1 KiB': 'Kafka protocol, 8 partitions' },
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

export const mirroring: Table = {
  title: 'Mirroring: a link, against MirrorMaker 2',
  description:
    'Both copy 8 prefilled partitions from one Millrace node to another, which syncs its writes. CPU is that of the destination and MirrorMaker together, after a warm-up. MirrorMaker is tuned for throughput.',
  columns: { ...ratios, ...recordRates },
  rows: { 'mirror/100 B lz4': '100 B, lz4', 'mirror/1 KiB': '1 KiB, not compressed' },
};

/** Shown for any baseline that has its cases. */
export const streams: Table = {
  title: 'Streams: Nexmark, against Kafka Streams',
  description:
    'Both libraries process JSON from 4 partitions of the same Millrace node, on one thread, and commit every second. The rate is in thousands of input records per CPU-second of the application, after a warm-up, so a higher ratio is better. Memory is the peak resident size in MiB; the JVM has a heap of at most 512 MiB. Resume is the time in ms from a restart after `kill -9` to the first record processed.',
  columns: {
    ...{ Rate: 'ours_krecords_per_cpu_s', 'Kafka: rate': 'kafka_krecords_per_cpu_s', 'Rate ratio': 'efficiency_ratio' },
    ...{ Memory: 'ours_peak_mib', 'Memory ratio': 'memory_ratio', Resume: 'ours_resume_ms', 'Kafka: resume': 'kafka_resume_ms' },
  },
  rows: {
    'nexmark/q1': 'Convert every price',
    'nexmark/q2': 'Filter bids',
    'nexmark/q5': 'Most bids, hopping windows',
    'nexmark/q7': 'Highest bid, tumbling windows',
    'nexmark/q8': 'New sellers, join within 10 s',
    'nexmark/q8-large exactly-once': 'The same join keeps all 1.5 million records, exactly once',
  },
};

export const changeDataCapture: Table = {
  title: 'Connect: change data capture, against Debezium',
  description:
    "Both workers drain the same changes from PostgreSQL into the same Millrace node, as JSON without schemas, after a warm-up. Millrace delivers exactly once, and Debezium at least once with enlarged batches. The rate is in thousands of changes per second. CPU and peak memory in MiB are the worker's; the JVM has the heap limit of Kafka's start script, 2 GiB.",
  columns: {
    ...{ Rate: 'ours_krecords_per_s', 'Debezium: rate': 'debezium_krecords_per_s', 'Rate ratio': 'rate_ratio' },
    ...{ 'CPU ratio': 'cpu_ratio', Memory: 'ours_peak_mib', 'Memory ratio': 'memory_ratio' },
  },
  rows: { 'cdc/drain': 'One million inserts, updates and deletes, 100 per transaction' },
};

/** These tables are shown for every baseline that has results for their cases. */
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
      'The slowest record from send to arrival, in ms, while a follower is stopped with SIGSTOP for 1 s. The clients are connected to the leader. The follower is neither Millrace’s controller nor the server of JetStream’s consumer.',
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
  {
    title: 'Deploying a service, against NATS core',
    description:
      'The longest delay of a short request in each step, in ms, beside NATS with a queue group and `drain()`. Three nodes with default settings have one server each. A caller sends 200 requests/s to 6 partitions. Handlers take 1 ms, except for three per second that take 3 s. A request fails if its reply is 10 s late, and then does not count towards the delay. The load continues for 8 s after each step, and NATS loses requests to a frozen server for all that time. "Repeated" counts extra handler runs. Each step is measured once.',
    columns: {
      ...{ Delay: 'ours_delay_max_ms', Failed: 'ours_requests_failed', Repeated: 'ours_runs_repeated' },
      ...{ 'NATS: delay': 'nats_delay_max_ms', 'NATS: failed': 'nats_requests_failed', 'NATS: repeated': 'nats_runs_repeated' },
    },
    rows: {
      'deploy/roll': 'Replace the three servers in turn',
      'deploy/add': 'Add a fourth server',
      'deploy/remove': 'Remove one of three servers',
      'deploy/freeze': 'SIGSTOP of a server',
      'deploy/kill': '`kill -9` of a server and its node, the group’s coordinator',
    },
  },
];

export const sdkTables: readonly Table[] = [
  {
    title: 'Live data: loading a table, against a NATS key-value watch',
    description:
      'A table of 1000 keys with values of 100 B, after 500,000 updates that were written in bulk, with default settings. Time is in ms, on an open connection. Millrace keeps every update, and finds the latest by its key index. NATS keeps only the latest value of each key. All live data cases use each system’s official JavaScript client, and check every value that arrives. NATS uses its own protocol instead of WebSocket, and its watches keep their state in memory instead of files. Both make it cheaper.',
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
      'live-data/100 equal tables': '100 tables with the same keys',
    },
  },
  {
    title: 'Live data: a table on a link of 400 kbit/s',
    description:
      '200 keys get 1000 updates/s for 12 s, which is more than twice what the link carries. The age of a value in the table is the time in ms since it was written. Even an unlimited link would show up to 200 ms. The proxy that slows the link queues without limit, so neither server sees TCP back-pressure.',
    columns: {
      Oldest: 'ours_age_max_ms',
      Median: 'ours_p50_ms',
      'NATS: oldest': 'nats_age_max_ms',
      'NATS: median': 'nats_p50_ms',
    },
    rows: { 'live-data/slow link': '1 partition', 'live-data/slow link with 8 partitions': '8 partitions' },
  },
  {
    title: 'Live data: tables reconnect after their node is killed',
    description:
      'Time in ms from `kill -9` of one of three nodes until its tables are live on the others. Each table has 10 keys and its own connection. The node also leads one of three partitions, which get 200 updates/s together. CPU is that of the other two nodes.',
    columns: { 'All live': 'ours_resume_ms', 'Half live': 'ours_p50_ms', 'CPU µs per table': 'ours_cpu_us' },
    rows: { 'live-data/reconnect': '2000 tables' },
  },
  {
    title: 'Visitors under attack',
    description:
      'Three secured nodes, and visitors with two tables each. CPU and memory are per visitor, for its arrival and 20 changes. The p99 ratio compares a visitor with and without 100 hostile tokens. Then 300 anonymous addresses join in, and a node restarts. All clients share the two cores with the nodes. This is one run, whose p99 was already 65 ms without the attack; short runs gave ratios from 1 to 9. The CPU goes to starting tables, which read the past and ask each leader for its offsets in TypeScript.',
    columns: {
      ...{
        'All live, ms': 'ours_resume_ms',
        'p99 ratio': 'p99_ratio',
        'CPU µs': 'ours_cpu_us',
        'Centrifugo: CPU µs': 'centrifugo_cpu_us',
      },
      ...{ KiB: 'ours_kib', 'Centrifugo: KiB': 'centrifugo_kib' },
    },
    rows: { 'visitors/5000 visitors on 3 partitions': '5000 visitors, 3 partitions' },
  },
  ...serviceTables,
  {
    title: 'An honest producer while a hostile client sends its worst requests',
    description:
      'The p99 of the producer, divided by its usual value. The hostile client sends requests that are throttled or rejected, and then the largest that are exempt from the element quota. Memory is a share of the documented bound.',
    columns: { Throttled: 'p99_ratio', Exempt: 'exempt_p99_ratio', Memory: 'memory_share' },
    rows: { 'hostile-client/empty token': 'A token that permits nothing', 'hostile-client/user': 'A user' },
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
    rows: { 'cluster/produce 100 B': '100 B', 'cluster/produce 1 KiB': '1 KiB' },
  },
  {
    title: 'Three nodes: end-to-end latency',
    description: 'From the scheduled send time of a 100 B record to its arrival at a consumer, with three replicas.',
    columns: {
      ...{ 'p50 ratio': 'p50_ratio', 'p99 ratio': 'p99_ratio', '`buffered` p50 ratio': 'buffered_p50_ratio' },
      ...{ '`buffered` p99 ratio': 'buffered_p99_ratio', 'Millrace p50 ms': 'ours_p50_ms', 'Millrace p99 ms': 'ours_p99_ms' },
    },
    rows: { 'cluster/latency': '1000 records/s' },
  },
  {
    title: 'Three nodes: failover',
    description:
      'The longest gap between acknowledgements in any partition, in ms, as the median over the faults. The node that is killed or frozen leads a third of the partitions, is the controller, and is the one that the SDK is connected to. Clients have default settings, except that "tuned" sets `topic.metadata.refresh.interval.ms=100`. A rolling restart stops and starts each node in turn.',
    columns: {
      ...{ SDK: 'sdk_gap_ms', 'SDK, worst': 'sdk_worst_gap_ms', Java: 'java_gap_ms', 'Java, worst': 'java_worst_gap_ms' },
      ...{ librdkafka: 'librdkafka_gap_ms', 'librdkafka, tuned': 'tuned_gap_ms', 'Failed sends': 'sends_failed' },
      ...{ 'Kafka: Java': 'peer_java_gap_ms', 'Kafka: librdkafka': 'peer_librdkafka_gap_ms' },
      ...{ 'Kafka: tuned': 'peer_tuned_gap_ms', 'Kafka: failed sends': 'peer_sends_failed' },
    },
    rows: {
      'cluster/kill': '`kill -9`, 6 partitions',
      'cluster/kill with 1000 partitions': '`kill -9`, 1000 partitions',
      'cluster/freeze': 'SIGSTOP, 6 partitions',
      'cluster/rolling restart': 'Rolling restart, 6 partitions',
    },
  },
  {
    title: 'Three nodes: transactions',
    description:
      'One Java producer commits transactions of 100 records of 100 B in three partitions, one after another. Times are medians in ms, and CPU is in seconds per million records. Millrace syncs every write; Kafka does not.',
    columns: {
      ...{ Commit: 'ours_commit_p50_ms', 'Kafka: commit': 'kafka_commit_p50_ms', 'Commit ratio': 'p50_ratio' },
      ...{ CPU: 'ours_cpu_per_million', 'Kafka: CPU': 'kafka_cpu_per_million', 'CPU ratio': 'cpu_ratio' },
    },
    rows: { 'cluster/transactions': '100 records, 3 replicas' },
  },
  {
    title: 'Three nodes: group rebalance',
    description:
      'Time in ms from the join of a second member to its first record. Millrace has SDK members and 100 joins per run. Kafka has Java members with `group.protocol=consumer`, its default heartbeat interval of 5 s, and 4 joins per run.',
    columns: { p50: 'ours_p50_ms', p99: 'ours_p99_ms', 'Kafka: p50': 'kafka_p50_ms' },
    rows: { 'cluster/rebalance': '6 partitions, 3 replicas' },
  },
  {
    title: 'Three nodes: reassignment',
    description:
      'End-to-end p99 latency in ms of a topic with three replicas at 1000 records/s, while another topic moves between two nodes. The slowdown divides it by the p99 without a move.',
    columns: {
      ...{ p99: 'ours_p99_ms', Slowdown: 'ours_slowdown_ratio', 'Copied MB/s': 'ours_mb_per_s' },
      ...{ 'Kafka: p99': 'kafka_p99_ms', 'Kafka: slowdown': 'kafka_slowdown_ratio', 'Kafka: MB/s': 'kafka_mb_per_s' },
    },
    rows: { 'cluster/reassignment': '5 GB, throttled to 100 MB/s' },
  },
  {
    title: 'Three nodes: refilling an empty node',
    description:
      'A node starts without its data, and copies a topic from the disk of another, unthrottled. The rate counts from its registration until it is in sync. Meanwhile a producer sends 1000 records/s to a topic on all three nodes. The slowdown divides its p99 latency, in ms, by that without a refill.',
    columns: {
      ...{ 'Rate ratio': 'rate_ratio', 'MB/s': 'ours_mb_per_s', p99: 'ours_p99_ms', Slowdown: 'ours_slowdown_ratio' },
      ...{ 'Kafka: MB/s': 'kafka_mb_per_s', 'Kafka: p99': 'kafka_p99_ms', 'Kafka: slowdown': 'kafka_slowdown_ratio' },
    },
    rows: { 'cluster/refill': '5 GB' },
  },
  {
    title: 'Three nodes: idle',
    description: 'CPU per node without clients, in percent of one core.',
    columns: { Millrace: 'ours_core_percent', Kafka: 'kafka_core_percent', 'CPU ratio': 'cpu_ratio' },
    rows: { 'cluster/idle': '1000 partitions, 3 replicas' },
  },
];

export const driveFailure: Table = {
  title: 'Three nodes: one of two drives fails',
  description:
    'The longest gap between acknowledgements of the Java client, in ms, in the partitions that the node leads on each drive. The drives are ext4 filesystems in memory. Kafka loses the one of its `log.dirs` that does not hold its metadata log.',
  columns: {
    ...{ 'Failed drive': 'ours_failed_gap_ms', 'Other drive': 'ours_other_gap_ms', 'Before the failure': 'ours_calm_gap_ms' },
    ...{ 'Kafka: failed drive': 'kafka_failed_gap_ms', 'Kafka: other drive': 'kafka_other_gap_ms' },
  },
  rows: { 'drive-failure/one of two': '500 records/s for each drive' },
};

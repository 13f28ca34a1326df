// The Grafana dashboard in examples/grafana-dashboard.json. test/conformance/prometheus.test.ts runs every query against a
// cluster.

/** A query, and the legend of its series. Every `millrace_` metric in it is restricted to the selected cluster. */
type Query = readonly [expression: string, legend: string];

interface Chart {
  readonly title: string;
  readonly description: string;
  /** One of Grafana's unit IDs. */
  readonly unit: 'short' | 'bytes' | 'Bps' | 's' | 'percentunit' | 'ops';
  readonly queries: readonly Query[];
}

/** A number that is green at its healthy value, and has `color` otherwise. */
type Indicator = readonly [title: string, expression: string, healthy: number, color: 'red' | 'orange'];

const indicators: readonly Indicator[] = [
  ['Nodes down', 'sum(1 - up{job="$job"})', 0, 'red'],
  ['Controllers', 'sum(millrace_active_controller)', 1, 'red'],
  ['Offline partitions', 'max(millrace_cluster_offline_partitions)', 0, 'red'],
  ['Below min ISR', 'sum(millrace_under_min_isr_partitions)', 0, 'red'],
  ['Under-replicated', 'sum(millrace_under_replicated_partitions)', 0, 'orange'],
  ['Damaged replicas', 'sum(millrace_damaged_replicas)', 0, 'red'],
  ['Failed disks', 'sum(millrace_drive_state{state=~"failed|missing|removed|stalled"})', 0, 'red'],
  ['Full disks', 'sum(millrace_drive_state{state="full"})', 0, 'red'],
];

const rate = (metric: string) => `rate(millrace_${metric}[$__rate_interval])`;
/** A chart of a hundred nodes would hide the one that is in trouble, so charts show the ten worst. */
const worst = (expression: string, choice = 'topk') => `${choice}(10, ${expression})`;
const byNode = (expression: string, suffix = '', aggregate = 'sum'): Query => [
  worst(`${aggregate} by (instance) (${expression})`),
  `{{instance}} ${suffix}`.trim(),
];
const by = (label: string, expression: string): Query => [`sum by (${label}) (${expression})`, `{{${label}}}`];
const byDrive = (expression: string, choice?: 'bottomk'): Query => [
  worst(`sum by (instance, drive) (${expression})`, choice),
  '{{instance}} {{drive}}',
];
const total = (expression: string, legend: string): Query => [`sum(${expression})`, legend];
const p99 = (histogram: string): Query => [
  worst(`histogram_quantile(0.99, sum by (instance, le) (${rate(`${histogram}_bucket`)}))`),
  '{{instance}}',
];
const chart = (title: string, unit: Chart['unit'], description: string, ...queries: Query[]): Chart => ({
  title,
  description,
  unit,
  queries,
});

const sections: Readonly<Record<string, readonly Chart[]>> = {
  Health: [
    chart('Problems', 'short', 'The number of nodes that each problem of millrace cluster status concerns.', [
      'count by (problem) (max by (problem, node) (millrace_health_problem))',
      '{{problem}}',
    ]),
    chart('Nodes that do not respond', 'short', '1 while Prometheus cannot scrape the node.', byNode('1 - up{job="$job"}')),
    chart(
      'Replicas out of sync',
      'short',
      'By the node that is behind.',
      byNode('millrace_replicas - millrace_in_sync_replicas'),
    ),
  ],
  Traffic: [
    chart(
      'Client traffic',
      'Bps',
      'Bytes received from and sent to clients, over all nodes.',
      total(rate('gateway_kafka_received_bytes_total'), 'Kafka in'),
      total(rate('gateway_kafka_sent_bytes_total'), 'Kafka out'),
      total(rate('gateway_websocket_received_bytes_total'), 'WebSocket in'),
      total(rate('gateway_websocket_sent_bytes_total'), 'WebSocket out'),
    ),
    chart(
      'Produce latency, p99',
      's',
      'From the arrival of a produce request to its response.',
      p99('gateway_produce_duration_seconds'),
    ),
    chart('Rejected batches', 'ops', 'By error. Producers retry those caused by a change of leader.', [
      `sum by (error) (${rate('gateway_batches_rejected_total')}) > 0`,
      '{{error}}',
    ]),
    chart('Busiest topics', 'Bps', 'Bytes appended, counting every replica.', [
      `topk(10, sum by (topic) (${rate('topic_appended_bytes_total')}))`,
      '{{topic}}',
    ]),
    chart(
      'Connections',
      'short',
      'Open client connections.',
      byNode('millrace_gateway_kafka_connections', 'Kafka'),
      byNode('millrace_gateway_websocket_connections', 'WebSocket'),
    ),
    chart(
      'Throttling',
      'short',
      'Seconds of waiting that quotas impose per second.',
      by('quota', rate('gateway_quota_throttle_seconds_total')),
    ),
  ],
  Replication: [
    chart('Leaders', 'short', 'Partitions that each node leads.', byNode('millrace_leader_partitions')),
    chart(
      'Follower lag',
      'short',
      'The most offsets by which a follower is behind, by leader.',
      byNode('millrace_shard_follower_lag_max', '', 'max'),
    ),
    chart(
      'Replication traffic',
      'Bps',
      'Bytes that each node receives from leaders.',
      byNode(rate('replication_received_bytes_total')),
    ),
    chart(
      'ISR changes',
      'ops',
      'Partitions that lose or gain in-sync replicas.',
      total(rate('shard_isr_shrinks_total'), 'shrinks'),
      total(rate('shard_isr_expands_total'), 'expansions'),
    ),
    chart(
      'Partition moves',
      'short',
      'Reassignments in progress, and the moves that a rebalance has left.',
      total('millrace_reassigning_partitions', 'in progress'),
      total('millrace_rebalance_remaining_moves', 'left in the rebalance'),
    ),
  ],
  Storage: [
    chart(
      'Disk headroom',
      'bytes',
      'Space left on each drive before producers are rejected.',
      byDrive('millrace_disk_headroom_bytes', 'bottomk'),
    ),
    chart('Replicas by drive', 'short', 'Replicas on each drive.', byDrive('millrace_drive_replicas')),
    chart(
      'Moves between drives',
      'short',
      'Replicas that have yet to leave each drive.',
      byDrive('millrace_drive_moves{direction="out"}'),
    ),
    chart('Stored data', 'bytes', 'Size of all segments.', byNode('millrace_shard_data_bytes')),
    chart(
      'Journal write latency, p99',
      's',
      'The least that a producer waits for a synced write.',
      p99('shard_journal_write_duration_seconds'),
    ),
    chart(
      'Fullest journal',
      'percentunit',
      'At 100% producers wait for the disk.',
      byNode('millrace_shard_journal_used_ratio', '', 'max'),
    ),
    chart(
      'Written once and twice',
      'Bps',
      'Synced records go either straight to their segments, or to the journal and later to their segments.',
      total(rate('shard_direct_appended_bytes_total'), 'once'),
      total(rate('shard_journal_written_bytes_total'), 'twice'),
    ),
    chart(
      'Journals with a backlog',
      'short',
      'Shards whose records queue for the journal, usually because the drive is the limit.',
      byNode('millrace_shard_journal_backlogged'),
    ),
    chart(
      'Compaction backlog',
      'bytes',
      'Closed segments that wait for the log cleaner.',
      byNode('millrace_cleaner_dirty_bytes'),
    ),
    chart(
      'Scrub and repair',
      'Bps',
      'Bytes that the scrub verifies, and bytes that repairs copy from other replicas.',
      total(rate('scrub_read_bytes_total'), 'verified'),
      total(rate('repair_copied_bytes_total'), 'repaired'),
    ),
    chart(
      'Tiered storage',
      'Bps',
      'Records that move to and from the bucket.',
      total(rate('tier_uploaded_bytes_total'), 'uploaded'),
      total(rate('tier_downloaded_bytes_total'), 'downloaded'),
    ),
    chart('Upload lag', 'bytes', 'Sealed segments that wait for tiered storage.', byNode('millrace_tier_upload_lag_bytes')),
  ],
  'Consumers and transactions': [
    chart('Consumer lag', 'short', 'Records, for the groups that are furthest behind.', [
      'topk(10, max by (group, topic) (millrace_group_lag_records))',
      '{{group}} on {{topic}}',
    ]),
    chart('Consumer lag in time', 's', 'The age of the oldest unprocessed record, for the groups that are furthest behind.', [
      'topk(10, max by (group, topic) (millrace_group_lag_seconds))',
      '{{group}} on {{topic}}',
    ]),
    chart(
      'Group rebalances',
      'ops',
      'Group generations and epochs started.',
      total(rate('coordinator_rebalances_total'), 'rebalances'),
    ),
    chart('Oldest open transaction', 's', 'It holds back read_committed consumers.', [
      'max(millrace_transaction_oldest_age_seconds)',
      'age',
    ]),
  ],
  Nodes: [
    chart('Busiest data thread', 'percentunit', 'Event loop utilization.', byNode('millrace_thread_busy_ratio', '', 'max')),
    chart('CPU', 'short', 'Cores used by the node.', byNode(rate('process_cpu_seconds_total'))),
    chart('Memory', 'bytes', 'Resident memory of the node.', byNode('millrace_process_resident_memory_bytes')),
  ],
};

const datasource = { type: 'prometheus', uid: '$datasource' };
const variables = [
  { name: 'datasource', label: 'Data source', type: 'datasource', query: 'prometheus' },
  { name: 'job', label: 'Cluster', type: 'query', datasource, query: 'label_values(millrace_controller_known, job)', refresh: 2 },
];

/** Grafana's grid is 24 columns wide. */
const chartSize = { w: 8, h: 8 };
const indicatorSize = { w: 3, h: 4 };

export function grafanaDashboard(): string {
  const panels: object[] = indicators.map(indicatorPanel);
  let y = indicatorSize.h;
  for (const [title, charts] of Object.entries(sections)) {
    panels.push({ type: 'row', title, collapsed: false, panels: [], gridPos: { x: 0, y, w: 24, h: 1 } });
    panels.push(...charts.map((one, index) => chartPanel(one, index, y + 1)));
    y += 1 + Math.ceil(charts.length / 3) * chartSize.h;
  }
  const dashboard = {
    uid: 'millrace-cluster',
    title: 'Millrace cluster',
    description: 'Generated by "npm run generate" from tools/dashboard.ts.',
    schemaVersion: 39,
    editable: true,
    graphTooltip: 1,
    refresh: '30s',
    time: { from: 'now-1h', to: 'now' },
    templating: { list: variables },
    panels: panels.map((panel, index) => ({ id: index + 1, ...panel })),
  };
  return `${JSON.stringify(dashboard, undefined, 2)}\n`;
}

function indicatorPanel([title, expression, healthy, color]: Indicator, index: number): object {
  const steps = [
    { value: null, color },
    { value: healthy, color: 'green' },
    { value: healthy + 1, color },
  ];
  return {
    type: 'stat',
    title,
    datasource,
    gridPos: { x: index * indicatorSize.w, y: 0, ...indicatorSize },
    targets: [{ refId: 'A', expr: inCluster(expression), instant: true }],
    fieldConfig: { defaults: { color: { mode: 'thresholds' }, thresholds: { mode: 'absolute', steps } }, overrides: [] },
    options: { colorMode: 'background', graphMode: 'none', reduceOptions: { calcs: ['lastNotNull'] } },
  };
}

function chartPanel({ title, description, unit, queries }: Chart, index: number, top: number): object {
  return {
    type: 'timeseries',
    title,
    description,
    datasource,
    gridPos: { x: (index % 3) * chartSize.w, y: top + Math.floor(index / 3) * chartSize.h, ...chartSize },
    targets: queries.map(([expression, legendFormat], at) => ({
      refId: 'ABCDEFGH'[at],
      expr: inCluster(expression),
      legendFormat,
    })),
    fieldConfig: { defaults: { unit, min: 0 }, overrides: [] },
  };
}

function inCluster(expression: string): string {
  return expression.replace(
    /(millrace_\w+)(?:\{(.*?)\})?/g,
    (_, name, labels) => `${name}{job="$job"${labels ? `, ${labels}` : ''}}`,
  );
}

// The statements about a result that the terminal and the HTML page share.

import { type Stall, stallSecondsMin } from './faults.js';
import {
  hasFindings,
  isOverloaded,
  isRateSustained,
  type LoadResult,
  msText,
  type NodeResult,
  percentText,
  saturatedNode,
} from './result.js';
import { counted, countText, storedCount, workloadText } from './workload.js';

export const latencyNames = { acknowledgement: 'acknowledgement', endToEnd: 'end to end', sendDelay: 'send delay' } as const;
const percentileNames = { p50Ms: 'p50', p90Ms: 'p90', p99Ms: 'p99', p999Ms: 'p99.9', maxMs: 'max' } as const;

/** A table's header, followed by its rows. */
export type Table = readonly [readonly string[], ...(readonly string[])[]];

export const megabytesText = (rate: number, { workload }: LoadResult) =>
  `${Number(((rate * workload.recordSize) / 1e6).toPrecision(3))} MB/s`;

/** The conditions and the rates of a result, as pairs of a name and a text. */
export function factsOf(result: LoadResult): readonly (readonly [name: string, text: string])[] {
  const { cluster, workload, rate, deliveryRate, backlog, search, generators, seconds } = result;
  const protocol = cluster.protocol === 'kafka' ? 'the Kafka protocol' : 'WebSocket';
  const generatorTexts = generators.map(
    ({ host, threads, cores, threadBusy, recordsPerCoreSecond }) =>
      `${host}: ${counted(threads, 'thread')}, the busiest at ${percentText(threadBusy)}, ${cores.toFixed(2)} cores, ${countText(recordsPerCoreSecond)} records/s per core`,
  );
  const facts = {
    cluster: `${cluster.system}, ${counted(cluster.nodesCount, 'node')}, over ${protocol}, ${cluster.security}`,
    durability: cluster.durability,
    workload: `${workload.name}: ${workloadText(workload)}`,
    'highest rate': search && `${countText(search.maxRate)} records/s with a p99 of at most ${search.p99MsMax} ms`,
    written: `${countText(rate)} records/s, ${megabytesText(rate, result)}, measured for ${Number(seconds.toFixed(1))} s`,
    delivered: deliveryRate > 0 && `${countText(deliveryRate)} records/s, ${megabytesText(deliveryRate, result)}`,
    backlog:
      backlog &&
      `${counted(backlog.records, 'record')} read in ${backlog.seconds.toFixed(2)} s: ${countText(backlog.rate)} records/s, ${megabytesText(backlog.rate, result)}`,
    pages: pagesText(result),
    records: recordsText(result),
    'read back': readBackText(result),
    outages: stallsText(result.outages) ?? `none of ${stallSecondsMin} s or more`,
    stalls: stallsText(result.stalls),
    generator: generatorTexts.join('; '),
  };
  return Object.entries(facts).flatMap(([name, text]) => (text ? [[name, text] as const] : []));
}

export const secondsText = (seconds: number) => `${seconds.toFixed(1)} s`;

export function pagesText({ pages, findings }: LoadResult): string | undefined {
  if (pages === undefined) return undefined;
  const [arrival, again, stale] = [pages.arrivalSeconds, pages.returnSeconds, pages.staleSeconds].map(secondsText);
  const wrong = counted(findings.undelivered + findings.reordered + findings.unexpected, 'wrong row');
  return `all live after ${arrival}, and ${again} after all returned at once; stale for at most ${stale}; ${wrong}`;
}

function stallsText(stalls: readonly Stall[]): string | undefined {
  const [longest] = stalls;
  return (
    longest &&
    `${stalls.length}; the longest lasted ${secondsText(longest.seconds)}, from second ${longest.fromSecond.toFixed(1)}`
  );
}

/** The events and outages, sorted by time. */
export function eventsTable({ events, outages }: LoadResult): Table {
  const all = [
    ...events,
    ...outages.map(({ fromSecond, seconds }) => ({ second: fromSecond, text: `an outage of ${secondsText(seconds)} begins` })),
  ];
  return [
    ['time', 'event'],
    ...all.sort((one, other) => one.second - other.second).map(({ second, text }) => [secondsText(second), text]),
  ];
}

function readBackText({ readBack, records, workload }: LoadResult): string {
  const { found, expired, unchecked } = readBack;
  const stored = workload.delivery === 'request' ? 'requests and replies' : 'acknowledged records';
  return [
    `${countText(found)} of ${countText(storedCount(workload, records.acknowledged))} ${stored} found in the log`,
    expired > 0 && `${countText(expired)} expired, and not verified`,
    unchecked > 0 && `${countText(unchecked)} could not be checked, and may be lost`,
  ]
    .filter(Boolean)
    .join('; ');
}

function recordsText({ records, findings, readBack }: LoadResult): string {
  const { lost, duplicated, reordered, ...rare } = findings;
  const counts = {
    [readBack.unchecked === 0 && readBack.expired === 0 ? 'lost' : 'known to be lost']: lost,
    duplicated,
    reordered,
    ...Object.fromEntries(Object.entries({ ...rare, redelivered: records.redelivered }).filter(([, found]) => found > 0)),
  };
  const found = Object.entries(counts).map(([kind, value]) => `${countText(value)} ${kind}`);
  return `${countText(records.acknowledged)} acknowledged, ${countText(records.delivered)} delivered; ${found.join(', ')}`;
}

export function latencyTable({ latency }: LoadResult): Table {
  const rows = entriesOf(latencyNames).flatMap(([kind, name]) => {
    const measured = latency[kind];
    return measured === undefined ? [] : [[name, ...entriesOf(percentileNames).map(([field]) => msText(measured[field]))]];
  });
  return [['latency', ...Object.values(percentileNames)], ...rows];
}

export function nodesTable({ nodes }: LoadResult): Table {
  const syncText = (ms: number | undefined) => (ms === undefined ? '-' : msText(ms));
  const rows = nodes.map((node) => [
    String(node.nodeId),
    `${node.cores.toFixed(2)} cores`,
    syncText(node.syncP50Ms),
    syncText(node.syncP99Ms),
    bottleneckText(node),
  ]);
  return [['node', 'CPU', 'sync p50', 'sync p99', 'bottleneck'], ...rows];
}

function bottleneckText({ bottleneck }: NodeResult): string {
  return bottleneck === undefined ? 'none' : `${bottleneck.resource} (${percentText(bottleneck.share)} of the time)`;
}

/** The main figures of several results, with one row each. */
export function comparisonTable(results: readonly LoadResult[]): Table {
  const rows = results.map((result) => {
    const { label, rate, latency, cluster } = result;
    const percentiles = [latency.acknowledgement, latency.endToEnd].flatMap((each) =>
      each ? [each.p50Ms, each.p99Ms].map(msText) : ['-', '-'],
    );
    const outage = result.outages[0] ? secondsText(result.outages[0].seconds) : '-';
    const synced = cluster.isSynced === undefined ? 'unknown' : cluster.isSynced ? 'yes' : 'no';
    return [label, countText(rate), ...percentiles, outage, synced, recordCheckText(result)];
  });
  return [
    ['result', 'records/s', 'ack p50', 'ack p99', 'end-to-end p50', 'end-to-end p99', 'longest outage', 'synced', 'record check'],
    ...rows,
  ];
}

/** The check has passed only if every acknowledged record was read back. */
export function recordCheckText(result: LoadResult): string {
  if (hasFindings(result)) return 'failed';
  if (result.failure !== undefined) return 'ended early';
  return result.readBack.expired === 0 ? 'passed' : 'partial';
}

/** The reasons why the test has failed. */
export function problemsOf(result: LoadResult): readonly string[] {
  const { failure, findings, examples, missedThresholds } = result;
  const found = Object.entries(findings).flatMap(([kind, value]) => (value > 0 ? `${countText(value)} ${kind}` : []));
  const where = examples.length === 0 ? '' : ` For example, ${examples.join('; ')}.`;
  return [
    ...(failure === undefined ? [] : [`The test ended early: ${failure}`]),
    ...(hasFindings(result) ? [`The check of the records failed: ${found.join(', ')}.${where}`] : []),
    ...missedThresholds.map((missed) => `A threshold was missed: ${missed}.`),
  ];
}

const waitText = ({ seconds }: Stall) => `a producer waited ${secondsText(seconds)} for a partition's next acknowledgement`;

function overloadText(result: LoadResult): string {
  const [stall] = result.stalls;
  const node = saturatedNode(result);
  const cause = node ? `The bottleneck of node ${node.nodeId} was: ${node.resource}.` : 'A quota can have the same effect.';
  const symptoms = `it acknowledged ${countText(result.rate)} records/s${stall ? `, and ${waitText(stall)}` : ''}`;
  return `The cluster was overloaded: ${symptoms}. ${cause} Use --find-max to find the rate that it sustains.`;
}

/** What a reader must know before quoting the figures. */
export function warningsOf(result: LoadResult): readonly string[] {
  const { generatorBottleneck, records, workload, failure, search } = result;
  const unsent =
    records.unsent > 0 ? ` The latencies leave out ${counted(records.unsent, 'record')} that could not be sent at all.` : '';
  const [outage] = result.outages;
  const [stall] = result.stalls;
  const overload = isOverloaded(result) && overloadText(result);
  const expired = result.readBack.expired;
  const warnings = [
    expired > 0 &&
      `The record check is partial: ${counted(expired, 'record')} could not be read back. Retention or compaction was allowed to remove them, which can hide a loss.`,
    outage && `The cluster had an outage: a node failed, and ${waitText(outage)}.`,
    overload,
    stall &&
      !overload &&
      `No node was seen to fail, but ${waitText(stall)}. A node may have been frozen, cut off or briefly overloaded.`,
    generatorBottleneck && `The load generator was the bottleneck, so the figures understate the cluster. ${generatorBottleneck}`,
    !isRateSustained(result) &&
      failure === undefined &&
      `The target of ${countText(workload.rate)} records/s was not reached.${unsent}`,
    search?.maxRate === 0 &&
      failure === undefined &&
      !hasFindings(result) &&
      `The search went no lower than ${countText(search.steps.at(-1)?.targetRate ?? 0)} records/s. To find a rate below that, start at a lower --rate.`,
  ];
  return warnings.flatMap((warning) => warning || []);
}

/** Remarks that help to interpret the figures. */
export function notesOf({ workload, notes }: LoadResult): readonly string[] {
  const closedLoop =
    'Without a rate, latency is mostly the wait behind the 4 MiB that each thread keeps in flight. Give a rate to measure it.';
  const remarks = [
    workload.rate === 0 && closedLoop,
    workload.isTransactional && "A record's acknowledgement is the commit of its transaction.",
    workload.delivery === 'request' && "A request's acknowledgement is its reply. End to end is its way to the server.",
    workload.compression && !workload.payloadFile && 'Random values do not compress. Use --payload-file for realistic ones.',
  ];
  return [...remarks.flatMap((remark) => remark || []), ...notes];
}

/** The differences that make a comparison of the results unfair. */
export function differencesOf(results: readonly LoadResult[]): readonly string[] {
  const differ = (pick: (result: LoadResult) => unknown) => new Set(results.map(pick)).size > 1;
  const shape = ({ workload, search }: LoadResult) =>
    workloadText({ ...workload, ...(search && { rate: 0 }), warmupSeconds: 0, durationSeconds: 0 });
  const differences = [
    differ(({ cluster }) => cluster.durability) && 'These results were measured with different durability guarantees.',
    differ(shape) && 'These results were measured with different workloads.',
    differ(({ cluster }) => cluster.security.startsWith('TLS')) && 'Only some of these results were measured with TLS.',
  ];
  return differences.flatMap((difference) => difference || []);
}

const entriesOf = <T extends object>(table: T) => Object.entries(table) as [keyof T, T[keyof T]][];

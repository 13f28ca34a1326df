// The report of `npm run qualify`, in Markdown, and the results file beside it. Both are meant to be published.

import type { Row as Check } from '#ts/cli/doctor/format';
import { loadWarnings } from '#ts/cli/load/host-report';
import type { Answer } from '#ts/cli/load/qualify';
import type { Measurements } from '#ts/cli/tune/measurements';
import type { LoadResult } from '#ts/load/result';
import { comparisonTable } from '#ts/load/summary';
import type { HardwareProfile } from '#ts/model/config/hardware-profile';
import type { HostSetup } from '../harness/host-setup.js';
import { boundClients } from '../harness/meters/client-bound.js';
import { disturbanceWarning } from '../harness/meters/disturbance.js';
import { guarantees } from '../harness/node.js';
import { formatSpread, median, ratiosPerRun } from '../harness/statistics.js';
import { formatNumber, nameOf, type Result, type Results } from '../report/results.js';
import { GiB } from './plan.js';

/** A profile as `millrace qualify` writes it. That command has already removed what identifies the host. */
export interface QualifiedProfile extends Omit<HardwareProfile, 'measured'> {
  readonly measured: Pick<Measurements, 'coresCount' | 'memorySize'> & {
    readonly answer: Answer;
    readonly checks: readonly Check[];
    readonly loads: readonly LoadResult[];
    readonly warnings: readonly string[];
  };
}

export interface Report {
  readonly profile: QualifiedProfile;
  readonly results: Results;
  readonly setup: Omit<HostSetup, 'directories' | 'profile'>;
  readonly kafkaVersion: string;
  /** Set if the CPU figures leave out the kernel's storage threads. */
  readonly lacksKernelCpu?: boolean;
}

/** The files of a run, relative to the repository. */
export function filesOf(name: string) {
  return { report: `bench/hosts/${name}.md`, results: `bench/hosts/${name}.json`, profile: `hardware-profiles/${name}.json` };
}

/**
 * Removes the mount's device and options, and the text of errors. An error may quote any path or address, so only its kind is
 * kept. The terminal has shown the rest.
 */
export function withoutNames({ machine, measurements, ...rest }: Results): Results {
  const kindOf = (miss: string) => /^(ended with \w+|took more than \d+ s|no \w+$)/.exec(miss)?.[0] ?? 'an error';
  return {
    ...rest,
    machine: { ...machine, filesystem: { type: machine.filesystem.type, device: '', options: '' } },
    measurements: measurements.map((result) => ({
      ...result,
      misses: result.misses.map(kindOf),
      texts: { ...result.texts, ...(isSkipped(result) && { unavailable: 'Kafka was not available' }) },
    })),
  };
}

const isSkipped = ({ texts }: Result) => texts['unavailable'] !== undefined;

/** Says why a case has no valid figures, if it has none. */
export function problemOf(result: Result): string | undefined {
  if (result.verdict === 'failed') return `failed (${result.misses.join('; ')})`;
  return isSkipped(result) ? `skipped (${result.texts['unavailable']})` : undefined;
}

/** The reasons why the figures should not be quoted. A run without any is verified. */
export function doubtsOf({ profile, results, lacksKernelCpu = false }: Report): readonly string[] {
  const ofCases = results.measurements.flatMap((result) => {
    const doubt = problemOf(result) ?? disturbanceWarning(result.conditions)?.toLowerCase();
    return doubt === undefined ? [] : [`${nameOf(result)}: ${doubt}.`];
  });
  // The profile's warnings include that of a quick run.
  return [...profile.measured.warnings, ...ofCases, ...setupDoubtsOf(results.machine.commit, lacksKernelCpu)];
}

/** The doubts that are known before anything is measured. */
export function setupDoubtsOf(commit: string, lacksKernelCpu: boolean): readonly string[] {
  const hidden = "The kernel's threads cannot be seen, as in a container, so the CPU figures leave out write-back.";
  return [
    ...(/^[0-9a-f]+$/.test(commit) ? [] : ['The code that ran is not that of a commit.']),
    ...(lacksKernelCpu ? [hidden] : []),
  ];
}

/** The metrics of a case, without the variant's prefix, and the factors that convert them to the units of the tables. */
interface Metrics {
  readonly title: string;
  /** Microseconds of CPU per record. */
  readonly cpu: readonly [metric: string, factor: number];
  /** Thousand records per second. */
  readonly rate: readonly [metric: string, factor: number];
}

function metricsOf({ scenario, case: caseName }: Result): Metrics {
  if (scenario === 'kafka-produce')
    return { title: `Produce ${caseName}`, cpu: ['cpu_per_million', 1], rate: ['krecords_per_s', 1] };
  if (scenario === 'many-groups') return { title: 'Commit an offset', cpu: ['cpu_us', 1], rate: ['commits_per_s', 1 / 1000] };
  const [size, sizeText] = caseName.startsWith('100 B') ? [100, '100 B'] : [1024, '1 KiB'];
  return { title: `Consume ${sizeText}`, cpu: ['cpu_per_gb', size / 1000], rate: ['mb_per_s', 1000 / size] };
}

/** One line of each table. A produce case has two: Millrace as it syncs by default, and with the guarantee of Kafka. */
interface Line extends Metrics {
  readonly result: Result;
  readonly variant: 'ours' | 'buffered';
}

function linesOf(result: Result): readonly Line[] {
  const line: Line = { ...metricsOf(result), result, variant: 'ours' };
  if (result.scenario !== 'kafka-produce') return [line];
  return [line, { ...line, title: `${line.title}, not synced`, variant: 'buffered' }];
}

/** The cells for Millrace, Kafka and their ratio. */
function cellsOf({ result, variant }: Line, [metric, factor]: Metrics['cpu']): readonly string[] {
  const problem = problemOf(result);
  if (problem !== undefined) return [problem, '-', '-'];
  const runsOf = (name: string) => (result.runs[`${name}_${metric}`] ?? []).map((value) => value * factor);
  const [ours, kafka] = [runsOf(variant), runsOf('kafka')];
  return [ours, kafka, ratiosPerRun(ours, kafka, (value) => value)].map((runs) =>
    Number.isFinite(median(runs)) ? `${formatNumber(median(runs))}${formatSpread(runs)}` : '-',
  );
}

function bottleneckOf({ result, variant }: Line): string {
  if (problemOf(result) !== undefined) return '-';
  const isBound = (name: string) => {
    const own = Object.entries(result.numbers).filter(([metric]) => metric.startsWith(`${name}_`));
    return boundClients(Object.fromEntries(own)).length > 0;
  };
  const brokers = [...(isBound(variant) ? ['Millrace'] : []), ...(isBound('kafka') ? ['Kafka'] : [])];
  return brokers.length === 0 ? 'no' : `**yes, with ${brokers.join(' and ')}**`;
}

function table([header = [], ...rows]: readonly (readonly string[])[]): string {
  const line = (cells: readonly string[]) => `| ${cells.map((cell) => cell.replaceAll('|', '\\|')).join(' | ')} |`;
  return [line(header), `|${'---|'.repeat(header.length)}`, ...rows.map(line)].join('\n');
}

const list = (items: readonly string[]) => [...new Set(items)].map((item) => `- ${item}`).join('\n');

function comparison({ results }: Report): readonly string[] {
  const lines = results.measurements.flatMap(linesOf);
  const header = ['Case', 'Millrace', 'Kafka', 'Millrace ÷ Kafka'];
  const produced = lines.filter(({ result }) => result.scenario === 'kafka-produce');
  return [
    list([
      `Millrace acknowledges a record or a commit after it has synced it: ${guarantees.fsync}.`,
      `Kafka acknowledges without a sync, as it does by default: ${guarantees.buffered}.`,
      'In the lines marked "not synced", Millrace has `durability=buffered`, which gives the same guarantee as Kafka.',
      'A value is the median of the runs, and ± is the distance to the farthest run. The brokers take turns.',
    ]),
    '### CPU per record, in µs',
    "Less is better. This counts the broker and the kernel's storage threads, until all data is on the drives.",
    table([header, ...lines.map((line) => [line.title, ...cellsOf(line, line.cpu)])]),
    '### Rate of one client, in 1000 records/s',
    'One client rarely saturates a large host, so these rates are not its limits. The client counts as the bottleneck if one of ' +
      'its threads used 90 % of a core. The rate then understates the broker, so compare the CPU instead. Kafka also serves one ' +
      "connection's requests one at a time, so its rate here is that of about one thread, however many it has.",
    table([
      [...header, 'The client was the bottleneck'],
      ...lines.map((line) => [line.title, ...cellsOf(line, line.rate), bottleneckOf(line)]),
    ]),
    '### p99 of acknowledgements at that rate, in ms',
    "The producer is not throttled, so this includes the time in the client's own queue.",
    table([header, ...produced.map((line) => [line.title, ...cellsOf(line, ['p99_ms', 1])])]),
  ];
}

function conditions({ profile, setup: { kafka, partitions, runSeconds, runSizeMax } }: Report): string {
  const settings = Object.entries(profile.settings).map(([name, value]) => `\`${name}=${value}\``);
  const threads = `\`num.io.threads=${kafka.ioThreads}\`, \`num.network.threads=${kafka.networkThreads}\``;
  return list([
    `Both brokers have all drives, and the clients run on the same host. Records go to topics with ${partitions} partitions.`,
    `Millrace has the profile's settings: ${settings.join(', ')}.`,
    `Kafka has a heap of ${kafka.heapGib} GiB, ${threads}.`,
    "The clients are Kafka's own performance tools, with `acks=all` and batches of 64 KiB. The bench's own client commits offsets.",
    `A produce run aims at ${runSeconds} s, and has at most ${formatNumber(runSizeMax / GiB)} GiB.`,
    'Consumers read records that were just written, so a broker may still have them in memory.',
  ]);
}

export function reportText(report: Report): string {
  const { profile, results, kafkaVersion } = report;
  const { answer, checks, loads } = profile.measured;
  const { commit, kernel, node } = results.machine;
  const doubts = doubtsOf(report);
  const files = filesOf(profile.name);
  const blocks = [
    `# ${profile.name}`,
    `${profile.about} Linux ${kernel}, Node ${node}, Apache Kafka ${kafkaVersion}, Millrace at commit ${commit}.`,
    `\`npm run qualify\` wrote this page, the [hardware profile](../../${files.profile}) and the [results](../../${files.results}).`,
    ...(doubts.length === 0
      ? ['**Verified:** a full run in which every case finished, and no other load was noticed.']
      : ['**Not verified.** Do not quote these figures.', list(doubts)]),
    '## The answer',
    `**This host sustains** ${answer.sustains}`,
    `**It is limited by:** ${answer.limit}`,
    '**What to change:**',
    list(answer.changes.filter((change) => !doubts.includes(change))),
    '## Compared with Apache Kafka',
    ...comparison(report),
    '### Conditions',
    conditions(report),
    '## The loads of `millrace qualify`',
    table(comparisonTable(loads)),
    list(loadWarnings(loads)),
    '## The host',
    table([['Check', 'Verdict', 'Finding'], ...checks.map(({ check, verdict, value }) => [check, verdict, value])]),
  ];
  return `${blocks.filter((block) => block !== '').join('\n\n')}\n`;
}

/** The commands that send a run's files as a pull request. */
export function gitCommands(name: string): string {
  const branch = `host-${name}`;
  return [
    `git switch --create ${branch}`,
    `git add ${Object.values(filesOf(name)).join(' ')}`,
    `git commit --message "bench: add the results of ${name}"`,
    `git push YOUR_FORK ${branch}`,
  ].join('\n');
}

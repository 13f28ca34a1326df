// The two files that `millrace qualify` writes: a hardware profile and an HTML page. Both are meant to be published.

import { cpus } from 'node:os';
import { type Content, soft, tag } from '../../load/html/markup.js';
import { resultSections } from '../../load/html/page.js';
import { documentOf } from '../../load/html/style.js';
import type { LoadResult } from '../../load/result.js';
import { comparisonTable, warningsOf } from '../../load/summary.js';
import { counted, workloadText } from '../../load/workload.js';
import type { HardwareProfile } from '../../model/config/hardware-profile.js';
import { type Row, size } from '../doctor/format.js';
import { choose } from '../tune/choose.js';
import { profileOf } from '../tune/measure-host.js';
import type { Measurements } from '../tune/measurements.js';
import { measurementRows } from '../tune/report.js';
import { answerOf, answerRows } from './qualify.js';

interface HostReport {
  readonly checks: readonly Row[];
  readonly measurements: Measurements;
  readonly results: readonly LoadResult[];
  /** The reasons why the whole run should be repeated. */
  readonly warnings: readonly string[];
}

/** Removes the host name, paths, mount sources and options, and interface names, which can contain a MAC address. */
export function withoutNames({ checks, measurements, results, warnings }: HostReport): HostReport {
  const { topology, drives } = measurements;
  let drivesCount = 0;
  const valueFor = ({ check, value, verdict }: Row) => {
    if (check === 'data directory') return `drive ${++drivesCount}`;
    if (check === 'filesystem') return value.replace(/ .*/s, '');
    if (check === 'drives' && verdict !== 'ok') return 'a data directory has no drive of its own';
    // An error message ends at its first path.
    return value.replace(/(?<!\w)\/.*/s, '…');
  };
  const loads = results.map(({ generators, generatorBottleneck, ...result }) => ({
    ...result,
    generators: generators.map((generator) => ({ ...generator, host: 'this host' })),
    ...(generatorBottleneck && { generatorBottleneck: 'Run millrace load from other machines to find the limit.' }),
  }));
  return {
    warnings,
    checks: checks.map((row) => ({ ...row, value: valueFor(row) })),
    measurements: {
      ...measurements,
      topology: { ...topology, nics: topology.nics.map((nic, index) => ({ ...nic, name: `interface ${index + 1}` })) },
      ...(drives && { drives: drives.map((drive, index) => ({ ...drive, path: `drive ${index + 1}` })) }),
    },
    results: loads,
  };
}

/** States each warning once, after the names of the loads that have it. */
export function loadWarnings(loads: readonly LoadResult[]): readonly string[] {
  const labelsOf = (text: string) => loads.filter((load) => warningsOf(load).includes(text)).map(({ label }) => label);
  return [...new Set(loads.flatMap(warningsOf))].map((text) => `${labelsOf(text).join(', ')}: ${text}`);
}

function hostText({ measurements: { coresCount = 1, memorySize, drives }, results }: HostReport): string {
  // Node reports "unknown" for an arm64 processor that it has no name for.
  const model = cpus()[0]?.model ?? 'unknown';
  const cores = `${counted(coresCount, 'core')} (${model === 'unknown' ? process.arch : model})`;
  const hardware = `${cores}, ${size(memorySize)} of memory, ${counted(drives?.length ?? 1, 'drive')}`;
  return `Measured by millrace qualify on ${results[0]?.startedAt.slice(0, 10)}: ${hardware}.`;
}

export function hostProfile(name: string, report: HostReport): HardwareProfile {
  const { measurements, results: loads, ...rest } = report;
  const measured = { answer: answerOf(loads, rest.checks, rest.warnings), ...measurements, ...rest, loads };
  const isVerified = report.warnings.length === 0;
  return { ...profileOf(measurements, choose(measurements)), name, about: hostText(report), isVerified, measured };
}

export function hostPage(report: HostReport): string {
  const { checks, measurements, results, warnings } = report;
  const checkRows = checks.map(({ check, verdict, value, advice }) => [
    tag('span', { class: 'verdict' }, check),
    tag('span', { class: `verdict ${verdict === 'ok' ? 'met' : 'missed'}` }, verdict),
    [value, soft(advice)],
  ]);
  const settingRows = choose(measurements).map(({ setting, value = 'default', reason }) => [setting, value, reason]);
  return documentOf('Host qualification', [
    answerRows(answerOf(results, checks, warnings)).map(([heading, text]) => [
      heading ? tag('h2', {}, heading) : [],
      tag('p', {}, text),
    ]),
    soft(hostText(report)),
    section('Loads on one node, with the clients on the same host', comparisonTable(results)),
    loadWarnings(results).map((text) => tag('p', { class: 'warning caution' }, text)),
    results.map(loadDetails),
    section('Checks', [['check', 'verdict', 'finding'], ...checkRows]),
    section('Drives, cores and network', [['subject', 'measured'], ...measurementRows(measurements)]),
    section('Settings for this host', [['setting', 'value', 'reason'], ...settingRows]),
  ]);
}

function loadDetails(result: LoadResult): Content {
  const summary = tag('summary', {}, tag('b', {}, result.label), `: ${workloadText(result.workload)}`);
  return tag('details', {}, summary, resultSections(result));
}

function section(title: string, rows: readonly (readonly Content[])[]): Content {
  const cellsOf = (row: readonly Content[], index: number) => row.map((cell) => tag(index === 0 ? 'th' : 'td', {}, cell));
  const lines = rows.map(cellsOf).map((cells) => tag('tr', {}, cells));
  return [tag('h2', {}, title), tag('div', { class: 'wide spaced' }, tag('table', {}, lines))];
}

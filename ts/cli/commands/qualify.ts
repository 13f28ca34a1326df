import { statfsSync, writeFileSync } from 'node:fs';
import { basename } from 'node:path';
import { comparisonTable } from '../../load/summary.js';
import { defaultWorkload, presets } from '../../load/workload.js';
import { defineCommand } from '../command.js';
import { checkHost } from '../doctor/check-host.js';
import { table } from '../doctor/format.js';
import { canRun } from '../doctor/verdicts.js';
import { writeProfile } from '../hardware-profiles.js';
import { hostPage, hostProfile, withoutNames } from '../load/host-report.js';
import { checkWritable, tableText } from '../load/output.js';
import { figuresTable, type Load, predictedLoads, qualify } from '../load/qualify.js';
import { dataDefault, requestedDirectories } from '../settings.js';
import { choose } from '../tune/choose.js';
import { measureHost, probedDirectory, profileOf } from '../tune/measure-host.js';
import { otherLoadWarnings, watchOtherLoad } from '../tune/other-load.js';
import { predict } from '../tune/predict.js';
import { backendRows, rowsText } from '../tune/report.js';
import { diskOf } from '../tune/topology.js';
import { startTrialNode } from '../tune/trial-node.js';

const modes = {
  full: { durationFactor: 1, seconds: 20, sizeMax: 64 * 2 ** 30 },
  quick: { durationFactor: 0.25, seconds: 2, sizeMax: 2 ** 30 },
};

export const command = defineCommand({
  summary: 'Qualify this host: run doctor, tune and standard loads on a temporary node, and write a report that can be shared',
  example: 'millrace qualify --data ./data --quick',
  options: {
    data: { kind: 'text', value: 'DIR,…', help: `a directory on each drive; its contents stay unchanged ${dataDefault}` },
    quick: { kind: 'flag', help: 'take about one minute instead of three, for rough figures' },
    output: { kind: 'text', value: 'NAME', default: 'qualification', help: 'write NAME.html and the hardware profile NAME.json' },
  },
  async run({ options: { data, quick, output } }, terminal) {
    const { durationFactor, seconds, sizeMax } = modes[quick ? 'quick' : 'full'];
    const paths = requestedDirectories(data);
    const stem = output.replace(/\.(html|json)$/, '');
    const page = `${stem}.html`;
    const file = `${stem}.json`;
    for (const written of [page, file, `${file}.new`]) checkWritable(written);

    terminal.error('millrace: step 1 of 3: checking the host\n');
    const { checks } = await checkHost(paths);
    terminal.out(table(checks));
    if (!canRun(checks)) return 'failed';

    terminal.error('millrace: step 2 of 3: measuring the drives and cores\n');
    const measurements = await measureHost(paths, durationFactor, terminal);
    if (measurements === undefined) return 'failed';
    terminal.out(`\n${rowsText(backendRows(measurements))}`);

    terminal.error(`millrace: step 3 of 3: five loads of up to ${seconds} s each, on a temporary node\n`);
    const directories = paths.map(probedDirectory);
    const freeSizes = directories.map((directory) => statfsSync(directory)).map(({ bavail, bsize }) => bavail * bsize);
    // A quarter of the free space leaves room for the journals, which may hold the same bytes again.
    const loadSizeMax = Math.min(sizeMax, Math.floor(Math.min(...freeSizes) / 4));
    const otherLoad = watchOtherLoad(directories.map(diskOf));
    const node = await startTrialNode(directories, profileOf(measurements, choose(measurements)));
    const loads = standardLoads(node.kafka, measurements.coresCount, loadSizeMax);
    const measured = await qualify(node.cluster, predict(measurements), seconds, terminal, loads).finally(() => node.stop());
    if (typeof measured === 'string') return measured;

    const warnings = [...measurements.warnings, ...otherLoadWarnings(otherLoad(), 'the loads')];
    if (quick) warnings.push('This was a quick run. Run it without --quick before you quote or contribute its figures.');
    const report = withoutNames({ checks, measurements, warnings, ...measured });
    writeProfile(file, hostProfile(basename(stem), report));
    writeFileSync(page, hostPage(report));
    terminal.out(`\n${tableText(comparisonTable(report.results))}${tableText(figuresTable(report.qualification))}`);
    for (const warning of [...report.qualification.warnings, ...warnings]) terminal.error(`millrace: warning: ${warning}\n`);
    terminal.out(`Wrote ${page} and ${file}. To use these settings, start the node with --profile ${file}\n`);
    return 'done';
  },
});

/** The workloads that `tune` predicts, and three presets of `millrace load` whose clients get up to half of the cores. */
function standardLoads(kafka: string, coresCount: number | undefined, sizeMax: number): readonly Load[] {
  const preset = (name: keyof typeof presets): Load => ({
    workload: { ...defaultWorkload, ...presets[name], name, replicationFactor: 1, durability: 'fsync' },
    threadsCount: Math.min(8, Math.ceil((coresCount ?? 1) / 2)),
  });
  const throughput: Load = { ...preset('throughput'), target: { protocol: 'kafka', bootstrap: [kafka] } };
  return [...predictedLoads, throughput, preset('services'), preset('dashboard')].map(({ workload, ...load }) => ({
    ...load,
    workload: workload.rate > 0 ? workload : { ...workload, sizeMax: Math.min(workload.sizeMax || sizeMax, sizeMax) },
  }));
}

import { statfsSync, writeFileSync } from 'node:fs';
import { basename } from 'node:path';
import { comparisonTable } from '../../load/summary.js';
import { diskOf } from '../../native/block-devices.js';
import { defineCommand } from '../command.js';
import { checkHost } from '../doctor/check-host.js';
import { table } from '../doctor/format.js';
import { canRun } from '../doctor/verdicts.js';
import { writeProfile } from '../hardware-profiles.js';
import { hostPage, hostProfile, loadWarnings, withoutNames } from '../load/host-report.js';
import { checkWritable, tableText } from '../load/output.js';
import { answerOf, answerRows, runStandardLoads } from '../load/qualify.js';
import { dataDefault, requestedDirectories } from '../settings.js';
import { choose } from '../tune/choose.js';
import { measureHost, probedDirectory, profileOf } from '../tune/measure-host.js';
import { otherLoadWarnings, watchOtherLoad } from '../tune/other-load.js';
import { backendRows, rowsText } from '../tune/report.js';
import { startTrialNode } from '../tune/trial-node.js';

const modes = {
  full: { durationFactor: 1, seconds: 20, sizeMax: 64 * 2 ** 30 },
  quick: { durationFactor: 0.25, seconds: 2, sizeMax: 2 ** 30 },
};

export const command = defineCommand({
  summary: 'Find out what this host sustains, what limits it and what to change, with standard loads on a temporary node',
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
    if (!canRun(checks)) {
      terminal.out(table(checks));
      return 'failed';
    }

    terminal.error('millrace: step 2 of 3: measuring the drives and cores\n');
    const measurements = await measureHost(paths, durationFactor, terminal);
    if (measurements === undefined) return 'failed';

    terminal.error(`millrace: step 3 of 3: five loads of up to ${seconds} s each, on a temporary node\n`);
    const directories = paths.map(probedDirectory);
    const freeSizes = directories.map((directory) => statfsSync(directory)).map(({ bavail, bsize }) => bavail * bsize);
    // A quarter of the free space leaves room for the journals, which may hold the same bytes again.
    const loadSizeMax = Math.min(sizeMax, Math.floor(Math.min(...freeSizes) / 4));
    const otherLoad = watchOtherLoad(directories.map(diskOf));
    const node = await startTrialNode(directories, profileOf(measurements, choose(measurements)));
    const limits = { seconds, sizeMax: loadSizeMax, coresCount: measurements.coresCount };
    const results = await runStandardLoads(node, limits, terminal).finally(() => node.stop());
    if (typeof results === 'string') return results;

    const warnings = [...measurements.warnings, ...otherLoadWarnings(otherLoad(), 'the loads')];
    if (quick) warnings.push('This was a quick run. Run it without --quick before you quote or contribute its figures.');
    const report = withoutNames({ checks, measurements, warnings, results });
    writeProfile(file, hostProfile(basename(stem), report));
    writeFileSync(page, hostPage(report));
    terminal.out(`${rowsText(answerRows(answerOf(results, checks, warnings)))}\n${tableText(comparisonTable(results))}`);
    terminal.out(`${table(checks)}\n${rowsText(backendRows(measurements))}\n`);
    for (const warning of loadWarnings(report.results)) terminal.error(`millrace: warning: ${warning}\n`);
    terminal.out(`Wrote ${page} and ${file}. To use these settings, start the node with --profile ${file}\n`);
    return 'done';
  },
});

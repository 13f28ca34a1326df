import { jsonOption } from '../client/bootstrap.js';
import { defineCommand } from '../command.js';
import { tunedProfileFile, writeProfile } from '../hardware-profiles.js';
import { dataDefault, requestedDirectories } from '../settings.js';
import { choose } from '../tune/choose.js';
import { measureHost, probedDirectory, profileOf } from '../tune/measure-host.js';
import { choicesText, measurementRows, rowsText } from '../tune/report.js';

export const command = defineCommand({
  summary: 'Measure this machine and write a hardware profile that a node with the same data directory loads automatically',
  example: 'millrace tune --data ./data',
  options: {
    data: {
      kind: 'text',
      value: 'DIR,…',
      help: `the node's current or future data directories, whose drives are measured ${dataDefault}`,
    },
    thorough: { kind: 'flag', help: 'measure for four times as long' },
    output: {
      kind: 'text',
      value: 'FILE',
      help: 'where to write the profile (default: in each data directory, or next to it if it does not exist yet)',
    },
    ...jsonOption,
  },
  async run({ options: { data: dataOption, thorough, output, json } }, terminal) {
    const paths = requestedDirectories(dataOption);
    const [data = ''] = paths;
    const measurements = await measureHost(paths, thorough ? 4 : 1, terminal);
    if (measurements === undefined) return 'failed';
    const print = json ? () => undefined : terminal.out;
    print(`Measurements (in ${probedDirectory(data)}):\n${rowsText(measurementRows(measurements))}`);
    const choices = choose(measurements);
    const file = output ?? tunedProfileFile(data);
    const profile = profileOf(measurements, choices);
    // Every drive gets a copy, so that the node keeps its settings when it loses one.
    for (const copy of output === undefined ? paths.map(tunedProfileFile) : [output]) writeProfile(copy, profile);
    print(`\nProfile written to ${file}:\n${choicesText(choices)}\nTo see what this host sustains, run millrace qualify.\n`);
    for (const warning of measurements.warnings) terminal.error(`millrace: warning: ${warning}\n`);
    if (json) terminal.out(`${JSON.stringify({ file, profile, choices })}\n`);
    return 'done';
  },
});

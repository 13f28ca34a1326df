import type { HardwareProfile } from '../../model/config/hardware-profile.js';
import { jsonOption } from '../client/bootstrap.js';
import { defineCommand } from '../command.js';
import { tunedProfileFile, writeProfile } from '../hardware-profiles.js';
import { qualificationText, qualify, withQualification } from '../load/qualify.js';
import { dataDefault, requestedDirectories } from '../settings.js';
import { choose } from '../tune/choose.js';
import { measureHost, probedDirectory, profileOf } from '../tune/measure-host.js';
import { predict } from '../tune/predict.js';
import { choicesText, measurementRows, predictionsText, rowsText } from '../tune/report.js';
import { startTrialNode } from '../tune/trial-node.js';

/** Duration of each trial workload, after a one-second warm-up. */
const trialSeconds = 6;

export const command = defineCommand({
  summary: 'Measure this machine and write a hardware profile that a node with the same data directory loads automatically',
  example: 'millrace tune --data ./data',
  options: {
    data: {
      kind: 'text',
      value: 'DIR,…',
      help: `the node's current or future data directories, whose drives are measured ${dataDefault}`,
    },
    verify: {
      kind: 'flag',
      help: 'also check the predictions on a temporary node; millrace qualify does this and more',
    },
    thorough: { kind: 'flag', help: 'measure for four times as long' },
    output: {
      kind: 'text',
      value: 'FILE',
      help: 'where to write the profile (default: in each data directory, or next to it if it does not exist yet)',
    },
    ...jsonOption,
  },
  async run({ options: { data: dataOption, verify: shouldVerify, thorough, output, json } }, terminal) {
    const paths = requestedDirectories(dataOption);
    const [data = ''] = paths;
    const measurements = await measureHost(paths, thorough ? 4 : 1, terminal);
    if (measurements === undefined) return 'failed';
    const print = json ? () => undefined : terminal.out;
    print(`Measurements (in ${probedDirectory(data)}):\n${rowsText(measurementRows(measurements))}`);
    const choices = choose(measurements);
    const predictions = predict(measurements);
    const file = output ?? tunedProfileFile(data);
    const save = (saved: HardwareProfile) => {
      // Every drive gets a copy, so that the node keeps its settings when it loses one.
      for (const copy of output === undefined ? paths.map(tunedProfileFile) : [output]) writeProfile(copy, saved);
      return saved;
    };
    let profile = save(profileOf(measurements, choices));
    print(`\nProfile written to ${file}:\n${choicesText(choices)}`);
    if (shouldVerify) {
      const node = await startTrialNode(paths.map(probedDirectory), profile);
      const measured = await qualify(node.cluster, predictions, trialSeconds, terminal).finally(() => node.stop());
      if (typeof measured === 'string') return measured;
      profile = save(withQualification(profile, measured.qualification));
      print(`\n${qualificationText(measured.qualification)}`);
    } else {
      print(
        `\nPredicted performance with clients on this machine (check it with millrace qualify):\n${predictionsText(predictions)}`,
      );
    }
    for (const warning of measurements.warnings) terminal.error(`millrace: warning: ${warning}\n`);
    if (json) terminal.out(`${JSON.stringify({ file, profile, choices, predictions })}\n`);
    return 'done';
  },
});

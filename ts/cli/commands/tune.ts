import { realpathSync } from 'node:fs';
import { resolve } from 'node:path';
import type { HardwareProfile } from '../../model/config/hardware-profile.js';
import { probeDirectory } from '../../native/doctor.js';
import { lockHolder } from '../../native/lock-holder.js';
import { jsonOption } from '../client/bootstrap.js';
import { defineCommand, type Terminal } from '../command.js';
import { nearestExisting } from '../doctor/facts.js';
import { tunedProfileFile, writeProfile } from '../hardware-profiles.js';
import type { Cluster } from '../load/options.js';
import { qualificationText, qualify, withQualification } from '../load/qualify.js';
import { dataDefault, requestedDirectories } from '../settings.js';
import type { Choice } from '../tune/choice.js';
import { choose, reasonsOf, settingsOf } from '../tune/choose.js';
import { MachineProbe } from '../tune/measure.js';
import type { Measurements } from '../tune/measurements.js';
import { predict } from '../tune/predict.js';
import { choicesText, measurementsText, predictionsText } from '../tune/report.js';
import { startTrialNode } from '../tune/trial-node.js';

/** Free space needed for the measurement and trial files, with a margin. */
const freeNeeded = 4 * 2 ** 30;

/** Duration of each trial workload, after a one-second warm-up. */
const trialSeconds = 6;

/** Approximate duration of the measurements. */
const measuringSeconds = 34;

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
      help: 'also run millrace load qualify, against a temporary node with the profile',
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
    const probed = (data: string) => realpathSync(nearestExisting(resolve(data)));
    const [data = ''] = paths;
    const directory = probed(data);
    const problem = paths.map((path) => checkDirectory(probed(path))).find((found) => found !== undefined);
    if (problem !== undefined) {
      terminal.error(`millrace: ${problem}\n`);
      return 'failed';
    }
    const holder = lockHolder(data);
    if (holder !== undefined) terminal.error(`millrace: ${directoryInUseWarning(data, holder)}\n`);
    const print = json ? () => undefined : terminal.out;
    const showProgress = progress(terminal, (thorough ? 4 : 1) * measuringSeconds);
    const measuring = new MachineProbe(directory, thorough ? 4 : 1, showProgress);
    const drives = [];
    for (const path of paths.length > 1 ? paths : [])
      drives.push(await new MachineProbe(probed(path), thorough ? 4 : 1, showProgress).drive(resolve(path)));
    const measurements = { ...(await measuring.all()), ...(drives.length > 0 && { drives }) };
    showProgress('');
    print(`Measurements (in ${directory}):\n${measurementsText(measurements)}`);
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
      const node = await startTrialNode(directory, profile);
      const cluster = clusterAt(node.gateway);
      const measured = await qualify(cluster, predictions, trialSeconds, terminal).finally(() => node.stop());
      if (typeof measured === 'string') return measured;
      profile = save(withQualification(profile, measured.qualification));
      print(`\n${qualificationText(measured.qualification)}`);
    } else {
      print(`\nPredicted performance with clients on this machine (check it with --verify):\n${predictionsText(predictions)}`);
    }
    if (json) terminal.out(`${JSON.stringify({ file, profile, choices, predictions })}\n`);
    return 'done';
  },
});

function clusterAt(gateway: string): Cluster {
  const target = { protocol: 'websocket', bootstrap: [gateway], ssl: false, headers: {} } as const;
  return { target, metrics: target, prefix: 'tune-' };
}

function directoryInUseWarning(data: string, holder: number): string {
  return `process ${holder} is using ${data}, so the measurements will understate this machine. Stop it and run millrace tune again for accurate results`;
}

function checkDirectory(directory: string): string | undefined {
  const { error, freeSize } = probeDirectory(directory);
  if (error !== '') return `${directory}: ${error}`;
  if (freeSize < freeNeeded) return `${directory} needs at least 4 GiB free for the measurements`;
  return undefined;
}

function profileOf(measurements: Measurements, choices: readonly Choice[]): HardwareProfile {
  const about = 'Generated by millrace tune for the machine and disk it ran on.';
  const [settings, reasons] = [settingsOf(choices), reasonsOf(choices)];
  return { name: 'tuned', about, isVerified: true, settings, reasons, measured: { ...measurements } };
}

/**
 * Returns a function that updates the progress line. An empty string clears the line. If stderr is not a terminal, only the
 * expected duration is printed.
 */
function progress({ isStderrTty, error }: Terminal, expectedSeconds: number): (what: string) => void {
  if (!isStderrTty) error(`measuring, which takes about ${expectedSeconds} s on an idle host\n`);
  const clearLine = '\r\u001b[K';
  const startedAt = performance.now();
  return (what) => {
    const seconds = Math.round((performance.now() - startedAt) / 1000);
    if (isStderrTty)
      error(what === '' ? clearLine : `${clearLine}measuring (${seconds} s of about ${expectedSeconds} s): ${what} …`);
  };
}

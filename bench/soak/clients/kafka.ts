import { spawn } from 'node:child_process';
import { createWriteStream } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { killAtExit } from '../../harness/child-server.js';
import { abortPeriod, churnMs, patienceMs, recordSize, roundMs, topics, writersOf } from '../plan.js';
import type { Load } from './load.js';

/** Starts SoakLoad.java. `command` runs it. */
export function startJava(load: Load, [file, ...args]: readonly [string, ...string[]]): void {
  const { processes, caFile, password } = load.cluster;
  const plan = { topics, writers: writersOf('java', load.rate), abortPeriod, churnMs, patienceMs, recordSize, roundMs };
  const java = start(load, file, [
    '-Xmx256m',
    ...args,
    JSON.stringify({ ...plan, address: processes.address, caFile, password }),
  ]);
  load.writingEnded.addEventListener('abort', () => java.stdin.write('\n'));
}

/** Starts a librdkafka reader of the committed transfers. */
export function startKcat(load: Load): void {
  const { processes, caFile, password } = load.cluster;
  const settings = [
    ...['security.protocol=SASL_SSL', `ssl.ca.location=${caFile}`, 'isolation.level=read_committed'],
    ...['sasl.mechanism=SCRAM-SHA-256', 'sasl.username=reader', `sasl.password=${password}`],
  ].flatMap((setting) => ['-X', setting]);
  const source = ['-b', processes.address, '-t', topics.transfers.name, '-o', 'beginning', '-m', String(patienceMs / 1000)];
  start(load, 'kcat', ['-C', '-E', '-u', '-q', '-f', 'read librdkafka %p %o %k\n', ...source, ...settings]);
}

function start({ directory, report }: Load, file: string, args: readonly string[]) {
  const child = spawn(file, args);
  const log = join(directory, `${file}.log`);
  killAtExit(child);
  createInterface({ input: child.stdout }).on('line', report);
  child.stderr.pipe(createWriteStream(log));
  // A write fails only if the process has exited, which is reported below.
  child.stdin.on('error', () => undefined);
  child.on('error', (error) => report(`violation failed to start ${file}: ${error.message}; check that it is installed`));
  child.on('exit', (code, signal) => report(`violation ${file} exited with ${code ?? signal}; see ${log}`));
  return child;
}

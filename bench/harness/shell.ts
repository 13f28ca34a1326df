import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { cliMain } from '#paths';
import { defaultEnvironment } from './child-server.js';
import type { ResourceUsage } from './meters/usage.js';

export const millrace = `"${process.execPath}" "${cliMain}"`;

/** Runs a shell command. Returns its wall time and the CPU time of its children, as reported by the shell's `times`. */
export async function timed(command: string): Promise<ResourceUsage['client']> {
  const startTime = performance.now();
  const child = spawn('/bin/sh', ['-e', '-c', `${command}\ntimes`], {
    stdio: ['ignore', 'pipe', 'pipe'],
    env: defaultEnvironment(),
  });
  let [stdout, stderr] = ['', ''];
  child.stdout.setEncoding('utf8').on('data', (text: string) => {
    stdout = (stdout + text).slice(-4096);
  });
  child.stderr.setEncoding('utf8').on('data', (text: string) => {
    stderr = (stderr + text).slice(-4096);
  });
  const [code] = (await once(child, 'close')) as [number | null];
  const wallSeconds = (performance.now() - startTime) / 1000;
  if (code !== 0) throw new Error(`${command}: exited with ${code}: ${stderr}`);
  // The last line holds the user and system time of the shell's children: "0m1.250000s 0m0.310000s".
  const last = stdout.trim().split('\n').at(-1) ?? '';
  const times = [...last.matchAll(/(\d+)m([\d.]+)s/g)].map(([, minutes, rest]) => Number(minutes) * 60 + Number(rest));
  return { wallSeconds, cpuSeconds: times.reduce((sum, time) => sum + time, 0) };
}

export function expectLineCount(command: string, count: number): Promise<ResourceUsage['client']> {
  return timed(`test "$(${command} | wc -l)" -eq ${count}`);
}

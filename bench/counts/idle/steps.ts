// Counts the work of nodes in *steps*. A step is one iteration of a loop in Rust or JavaScript, or one call of a JavaScript
// function. Each place in the code, a *site*, has a counter in a shared file, so that reading them does not involve the node.
// Threads add to them without a lock, so a step is lost now and then.

import { closeSync, mkdirSync, openSync, readdirSync, readFileSync, readSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { addon, dist } from '#paths';
import { readCounters } from '../shards/counters.js';
import { buildMeter } from '../threads.js';
import { instrumentAddon } from './instrument-addon.js';
import { instrumentBundle } from './instrument-bundle.js';
import { fixedSites, type Meter, type Site, sitesMax } from './layout.js';
import type { Sample } from './verdict.js';

export class StepMeter {
  /** The last one is the system calls of all nodes. */
  readonly sites: Site[] = [];
  readonly #directory: string;

  /** Makes the nodes that start from now on count their steps. */
  constructor(directory: string) {
    if (process.arch !== 'x64') throw new Error(`the loops of the addon can be counted only on x64, not on ${process.arch}`);
    this.#directory = directory;
    this.sites[fixedSites.copies] = { meter: 'Rust steps', name: 'memcpy, memmove and memset, per 256 bytes' };
    this.sites[fixedSites.searches] = { meter: 'JavaScript steps', name: 'includes, indexOf and lastIndexOf of arrays' };
    this.sites[fixedSites.heap] = { meter: 'heap bytes', name: '' };
    const addSite = (meter: Meter) => (name: string) => this.sites.push({ meter, name }) - 1;
    mkdirSync(join(directory, 'program'));
    // The load generator is a quarter of the program, and no part of a node.
    for (const file of readdirSync(join(dist, 'program')).filter((name) => /(?<!^generator-worker)\.js$/.test(name))) {
      const source = readFileSync(join(dist, 'program', file), 'utf8');
      writeFileSync(join(directory, 'program', file), instrumentBundle(source, addSite('JavaScript steps')));
    }
    const instrumented = instrumentAddon(addon, addSite('Rust steps'));
    writeFileSync(join(directory, 'millrace.node'), instrumented.addon);
    writeFileSync(join(directory, 'breakpoints'), instrumented.breakpoints);
    if (addSite('system calls')('') >= sitesMax) throw new Error(`there are ${this.sites.length} sites: raise sitesMax`);
    Object.assign(process.env, {
      LD_PRELOAD: ['idle/step-meter.c', 'shards/call-meter.c'].map((source) => buildMeter(source, directory)).join(' '),
      NODE_OPTIONS: `--import=${new URL('./step-meter.js', import.meta.url)}`,
      STEP_METER_DIRECTORY: directory,
      CALL_METER_FILE: join(directory, 'calls'),
    });
  }

  /** Runs `work` repeatedly. Each sample starts where the previous one has ended, so no step falls between two. */
  async sample(pids: readonly number[], samplesCount: number, work: () => Promise<unknown>): Promise<readonly Sample[]> {
    const readings = [this.#read(pids)];
    while (readings.length <= samplesCount) readings.push(await work().then(() => this.#read(pids)));
    return readings.slice(1).map((after, at) => {
      const [before, sample] = [readings[at] as Uint32Array, new Map<number, number>()];
      for (let index = 0; index < after.length; index++)
        if (after[index] !== before[index]) sample.set(index, ((after[index] ?? 0) - (before[index] ?? 0)) >>> 0);
      return sample;
    });
  }

  /** The counters of each node in turn. They wrap around at 32 bits. */
  #read(pids: readonly number[]): Uint32Array {
    const { length } = this.sites;
    const counts = new Uint32Array(pids.length * length);
    for (const [index, pid] of pids.entries()) {
      const file = openSync(join(this.#directory, `steps-${pid}`), 'r');
      readSync(file, counts.subarray(index * length, (index + 1) * length));
      closeSync(file);
    }
    counts[length - 1] = readCounters(join(this.#directory, 'calls')).system_calls;
    return counts;
  }
}

import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import type { Browser } from 'playwright-core';
import { installed } from '../../../bench/peers/installed.js';
import type { ProcessCluster } from '../../support/cluster-process.mjs';
import type { MemberEvent } from '../../support/groups/member-history.js';
import { installedJars, quickJava } from '../java.js';
import { runMember } from './sdk-member.mjs';

export type MemberKind = 'tab' | 'node' | 'java';

export interface RunningMember {
  readonly name: string;
  /** Closes the tab, or sends SIGKILL. */
  kill(): Promise<unknown>;
  /** Only processes can be signalled. */
  signal?(signal: 'SIGSTOP' | 'SIGCONT'): void;
}

const pathOf = (name: string) => fileURLToPath(new URL(name, import.meta.url));

/** Starts the members of the mixed group, and collects their events. */
export class Members {
  readonly events: MemberEvent[] = [];
  /** Members that ended by themselves. */
  readonly failures: string[] = [];
  readonly #cluster: ProcessCluster;
  readonly #browser: Browser;
  readonly #running = new Set<RunningMember>();
  #count = 0;

  constructor(cluster: ProcessCluster, browser: Browser) {
    this.#cluster = cluster;
    this.#browser = browser;
  }

  /** An SDK member connects to `nodeId` first. A tab is loaded from node 1, which must be running. */
  async start(kind: MemberKind, nodeId: number): Promise<RunningMember> {
    const name = `${kind}-${++this.#count}`;
    const { gateways: all, kafkaAddresses } = this.#cluster;
    const gateways = [...all.slice(nodeId - 1), ...all.slice(0, nodeId - 1)];
    let member: RunningMember;
    if (kind === 'tab') member = await this.#openTab(name, gateways);
    else if (kind === 'node') member = this.#spawn(name, process.execPath, [pathOf('node-member.mjs'), gateways.join()]);
    else member = this.#spawn(name, 'java', [...quickJava, '-cp', await javaClassPath(), 'JavaMember', kafkaAddresses.join()]);
    this.#running.add(member);
    return member;
  }

  async killAll(): Promise<void> {
    await Promise.all([...this.#running].map((member) => member.kill()));
  }

  async #openTab(name: string, gateways: readonly string[]): Promise<RunningMember> {
    const page = await this.#browser.newPage();
    await page.exposeFunction('report', (event: MemberEvent) => void this.events.push({ ...event, member: name }));
    await page.goto(`${this.#cluster.node(1).url}/healthz`);
    let isKilled = false;
    page
      .evaluate(`import('/sdk.js').then((sdk) => (${runMember})(sdk, ${JSON.stringify(gateways)}, 1, report))`)
      .catch((error: Error) => error.message)
      .then((outcome) => isKilled || this.failures.push(`${name}: ${outcome}`));
    const kill = () => {
      isKilled = true;
      return page.close();
    };
    return { name, kill };
  }

  #spawn(name: string, command: string, args: readonly string[]): RunningMember {
    const child = spawn(command, args, { stdio: ['ignore', 'pipe', 'pipe'], timeout: 300_000, killSignal: 'SIGKILL' });
    let errors = '';
    child.stderr.on('data', (chunk) => {
      errors = (errors + chunk).slice(-2000);
    });
    createInterface({ input: child.stdout }).on('line', (line) => this.events.push({ ...JSON.parse(line), member: name }));
    const closed = once(child, 'close').then(([status]) => status === null || this.failures.push(`${name}: ${errors}`));
    const kill = () => {
      child.kill('SIGKILL');
      return closed;
    };
    return { name, kill, signal: (signal) => child.kill(signal) };
  }
}

async function javaClassPath(): Promise<string> {
  const jars = join(await installedJars('java'), '*');
  const source = pathOf('JavaMember.java');
  const classes = await installed('java-member-classes', [source, pathOf('../java/checksums.txt')], async (home) => {
    await mkdir(home, { recursive: true });
    await promisify(execFile)('javac', ['-Xlint:-options', '-d', home, '-cp', jars, source]);
  });
  return `${classes}:${jars}`;
}

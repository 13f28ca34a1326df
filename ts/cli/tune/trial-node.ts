import { mkdtempSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { startTemporaryNode, type TemporaryNode } from '@millrace/client/internal/testing/temporary-node';
import type { HardwareProfile } from '../../model/config/hardware-profile.js';
import { commandFile } from '../program.js';

/** The clock tick of /proc (USER_HZ), which is 10 ms on Linux. */
const tickMs = 10;

export interface CpuTimes {
  readonly processMs: number;
  /** CPU time by thread id. */
  readonly threadsMs: ReadonlyMap<string, number>;
}

/** An ordinary node process, started with a given profile and a temporary data directory. */
export class TrialNode {
  readonly gateway: string;
  readonly #node: TemporaryNode;

  private constructor(node: TemporaryNode) {
    this.#node = node;
    this.gateway = node.gateway;
  }

  /** Starts the node. If it does not become ready, throws an error containing its stderr. */
  static async start(directory: string, profile: HardwareProfile): Promise<TrialNode> {
    const folder = mkdtempSync(resolve(directory, '.millrace-tune-'));
    const file = join(folder, 'profile.json');
    writeFileSync(file, JSON.stringify(profile));
    return new TrialNode(await startTemporaryNode([process.execPath, fileURLToPath(commandFile)], folder, { profile: file }));
  }

  cpu(): CpuTimes {
    const { pid } = this.#node;
    const tasks = `/proc/${pid}/task`;
    const threads = readdirSync(tasks).map((task) => [task, readCpuMs(join(tasks, task, 'stat'))] as const);
    return { processMs: readCpuMs(`/proc/${pid}/stat`), threadsMs: new Map(threads) };
  }

  stop(): Promise<void> {
    return this.#node.stop();
  }
}

/**
 * Reads utime and stime (fields 14 and 15 in proc(5)), counting from after the command name, which may contain any
 * character. Returns 0 if the thread has exited.
 */
function readCpuMs(path: string): number {
  try {
    const text = readFileSync(path, 'utf8');
    const [user, system] = text
      .slice(text.lastIndexOf(')') + 2)
      .split(' ')
      .slice(11, 13)
      .map(Number);
    return ((user ?? 0) + (system ?? 0)) * tickMs;
  } catch {
    return 0;
  }
}

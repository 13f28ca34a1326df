import { readdirSync, readFileSync } from 'node:fs';
import { setTimeout } from 'node:timers/promises';

/**
 * Sends SIGSTOP and resolves once every thread of the process has stopped. The signal alone is not enough: until the kernel
 * schedules the thread that receives it, the other threads keep answering requests.
 */
export async function freeze(pid: number): Promise<void> {
  process.kill(pid, 'SIGSTOP');
  while (!readdirSync(`/proc/${pid}/task`).every((threadId) => isStopped(pid, threadId))) await setTimeout(1);
}

function isStopped(pid: number, threadId: string): boolean {
  try {
    return /^State:\s+[TZ]/m.test(readFileSync(`/proc/${pid}/task/${threadId}/status`, 'utf8'));
  } catch {
    // The thread has exited since the directory was listed.
    return true;
  }
}

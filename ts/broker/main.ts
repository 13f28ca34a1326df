import type { BrokerConfig } from '../model/config/broker-config.js';
import type { ExitReason } from '../model/exit-codes.js';
import { returnLargeMemory } from '../native/process.js';
import { exitOnFailure } from './fault.js';
import type { NodeTerminal } from './lifecycle.js';
import { shardsOf } from './threads/thread-plan.js';
import { prepareThreads } from './threads/threads.js';

/**
 * Runs a node in this process until a signal stops it. The printed pid is this process's.
 *
 * Loading code takes half of the startup time, so the data threads start loading before this thread loads the rest of its
 * own code. Keep this file's imports minimal, because every thread waits for them.
 */
export async function runNode(config: BrokerConfig, terminal: NodeTerminal): Promise<ExitReason> {
  process.on('uncaughtException', exitOnFailure);
  returnLargeMemory();
  const workers = prepareThreads(shardsOf(config));
  const { runUntilSignal } = await import('./lifecycle.js');
  return runUntilSignal(config, workers, terminal);
}

import { join } from 'node:path';
import type { MillraceNode } from '../../harness/node.js';
import { sleep } from '../../harness/scenario.js';
import { buildMeter, readThreadCounts } from '../threads.js';
import { type Counters, readCounters } from './counters.js';

const connectAttemptsMax = 100;

/** Makes nodes started after this call count their calls. Call it after `meterThreads`. */
export function meterCalls(directory: string): void {
  const native = buildMeter('shards/call-meter.c', directory);
  const meter = new URL('./addon-meter.js', import.meta.url);
  meter.searchParams.set('native', native);
  process.env['NODE_OPTIONS'] += ` --import=${meter.href}`;
  // native-meter.c must come first, because it looks at the address of its caller.
  process.env['LD_PRELOAD'] += ` ${native}`;
}

/** A node together with the counters of call-meter.c. */
export class MeteredNode {
  readonly node: MillraceNode;
  readonly #shards: number;
  readonly #file: string;

  private constructor(node: MillraceNode, shards: number, file: string) {
    this.node = node;
    this.#shards = shards;
    this.#file = file;
  }

  static async start(directory: string, shards: number, startNode: () => Promise<MillraceNode>): Promise<MeteredNode> {
    const file = join(directory, `counters-${shards}`);
    process.env['CALL_METER_FILE'] = file;
    const node = await startNode();
    // Once the threads report, native-meter.c keeps their inline writes from backing off.
    await readThreadCounts(node.pid, directory);
    return new MeteredNode(node, shards, file);
  }

  counters(): Counters {
    return readCounters(this.#file);
  }

  /**
   * Connects until the node picks another thread than for the previous connection, if there is one. Otherwise the counts would
   * depend on whether a producer and its consumer happen to share a thread. `connect` must wait for a response.
   */
  async connectToOtherThread<Client extends { close(): unknown }>(connect: () => Promise<Client>): Promise<Client> {
    const previous = this.counters().accepting_thread;
    for (const unwanted: Client[] = []; unwanted.length < connectAttemptsMax;) {
      const client = await connect();
      if (this.#shards > 1 && this.counters().accepting_thread === previous) unwanted.push(client);
      else return Promise.all(unwanted.map((each) => each.close())).then(() => client);
    }
    throw new Error(`thread ${previous} accepted ${connectAttemptsMax} connections in a row: check that all gateways listen`);
  }

  /** Waits until the node has made a system call since `before`, and then none for a millisecond. */
  async untilIdle(before: Counters): Promise<void> {
    for (let last = before.system_calls; ;) {
      await sleep(1);
      const now = this.counters().system_calls;
      if (now === last && now !== before.system_calls) return;
      last = now;
    }
  }
}

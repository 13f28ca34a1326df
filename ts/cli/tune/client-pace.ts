import { spawn } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { BatchWriter } from '@millrace/client';
import type { Transport } from '@millrace/client/internal/core/connection/transport';
import { dial } from '@millrace/client/internal/node/websocket';
import { firstLine } from '@millrace/client/internal/testing/temporary-node';
import { programFile } from '../program.js';
import { ingest, steady } from './workloads.js';

const sink = fileURLToPath(programFile('sink'));

const inFlight = 32;
/** Several connections are measured because one is occasionally a third slower for its whole lifetime. */
const connectionsCount = 3;
/** Measurement windows per connection. The first ones include JIT warm-up, and others may be disturbed by noise. */
const windowsCount = 4;
/** Warm-up time, which keeps JIT compilation and cold caches out of the round-trip times. */
const warmupMs = 1_000;
const steadyValue = new Uint8Array(steady.valueSize).fill(7);
const ingestValue = new Uint8Array(ingest.recordSize).fill(7);

function makeBatch(): BatchWriter {
  const batch = new BatchWriter();
  for (let record = 0; record < ingest.recordsPerBatch; record++) batch.append(Date.now(), null, ingestValue, []);
  return batch;
}

async function withSink<T>(measure: (url: string) => Promise<T>): Promise<T> {
  const child = spawn(process.execPath, [sink], { stdio: ['pipe', 'pipe', 'inherit'] });
  const closed = new Promise((resolve) => child.once('close', resolve));
  try {
    const port = await firstLine(child);
    if (port === undefined) throw new Error('the sink process did not start');
    return await measure(`ws://127.0.0.1:${port}`);
  } finally {
    child.kill('SIGKILL');
    // Until the child has ended, its CPU time counts as another program's.
    await closed;
  }
}

/** Measures the microseconds that a JavaScript client needs per 64 KiB batch when the server is not the bottleneck. */
export function measureClient(budgetMs: number): Promise<number> {
  return withSink(async (url) => {
    const periods: number[] = [];
    for (let connection = 0; connection < connectionsCount; connection++) {
      periods.push(await bestWindow(url, budgetMs / connectionsCount / windowsCount));
    }
    return Math.min(...periods);
  });
}

function bestWindow(url: string, windowMs: number): Promise<number> {
  const periods: number[] = [];
  let windowStart = performance.now();
  let count = 0;
  return new Promise((resolve, reject) => {
    const transport: Transport = dial(url, {
      onOpen: () => {
        for (let sent = 0; sent < inFlight; sent++) transport.send(makeBatch().finish());
      },
      onMessage: () => {
        count += 1;
        const elapsedMs = performance.now() - windowStart;
        if (elapsedMs >= windowMs) {
          periods.push((elapsedMs * 1000) / count);
          windowStart = performance.now();
          count = 0;
        }
        if (periods.length < windowsCount) return transport.send(makeBatch().finish());
        transport.close(1000, '');
        resolve(Math.min(...periods));
      },
      onClose: ({ reason }) => reject(new Error(`the sink closed the connection: ${reason}`)),
    });
  });
}

/**
 * Measures round-trip times in milliseconds for single records sent to an otherwise idle process, at the rate of the steady
 * workload. They include pauses in either process and those caused by other programs.
 */
export function measureEcho(budgetMs: number): Promise<number[]> {
  return withSink(async (url) => {
    const pendingResponses: (() => void)[] = [];
    const transport = await open(url, () => pendingResponses.shift()?.());
    const latencies: number[] = [];
    const begin = performance.now();
    const sendRequest = async () => {
      const sentAt = performance.now();
      const batch = new BatchWriter();
      batch.append(Date.now(), null, steadyValue, []);
      transport.send(batch.finish());
      await new Promise<void>((resolve) => pendingResponses.push(resolve));
      if (sentAt - begin >= warmupMs) latencies.push(performance.now() - sentAt);
    };
    const requests: Promise<void>[] = [];
    while (performance.now() - begin < warmupMs + budgetMs) {
      while (requests.length < ((performance.now() - begin) * steady.ratePerSecond) / 1000) requests.push(sendRequest());
      await new Promise((resolve) => setTimeout(resolve, 1));
    }
    await Promise.all(requests);
    transport.close(1000, '');
    return latencies;
  });
}

function open(url: string, onMessage: () => void): Promise<Transport> {
  return new Promise((resolve, reject) => {
    const transport: Transport = dial(url, {
      onOpen: () => resolve(transport),
      onMessage,
      onClose: ({ reason }) => reject(new Error(`the sink closed the connection: ${reason}`)),
    });
  });
}

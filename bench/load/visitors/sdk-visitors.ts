// Visitors that use the real SDK. They take the commands of the native driver, and make the same checks.

import { AsyncLocalStorage } from 'node:async_hooks';
import { subscribe } from 'node:diagnostics_channel';
import type { Socket } from 'node:net';
import { monitorEventLoopDelay } from 'node:perf_hooks';
import tls from 'node:tls';
import * as sdk from '@millrace/client';
import { sleep } from '../../harness/scenario.js';
import { serveParent } from './child.js';
import { type CrowdStatus, ownKeyOf, sharedKeys } from './site.js';

interface Visitor {
  readonly name: string;
  readonly token: string;
  /** A node admits addresses in turns, so visitors that shared one would wait longer. */
  readonly localAddress: string;
  readonly tables: sdk.Table<string, string>[];
  /** Its latest connection. */
  socket?: Socket;
  /** The index of its node, now and at the time of `mark`. */
  server?: number;
  markedOn?: number | undefined;
  staleSinceMs?: number | undefined;
  staleMaxMs?: number | undefined;
  expectedVersion?: number | undefined;
}

let [visitors, addresses, expectedVersions]: [Visitor[], string[], number[]] = [[], [], []];
let [lastLiveMs, unstartedCount] = [0, 0];
let events: Record<string, number> = {};
const problems: string[] = [];
const delays = monitorEventLoopDelay({ resolution: 100 });

// Neither a client's sockets nor its events are public, so the asynchronous context tells which visitor they belong to.
const current = new AsyncLocalStorage<Visitor>();
const connectTls = tls.connect;
tls.connect = (options: unknown) => {
  const socket = connectTls({ ...(options as object), localAddress: current.getStore()?.localAddress } as tls.ConnectionOptions);
  Object.assign(current.getStore() ?? {}, { socket });
  return socket;
};
subscribe('millrace:connection.connecting', () => count('dial'));
subscribe('millrace:connection.lost', (event) => count((event as { reason: string }).reason));
subscribe('millrace:connection.open', (event) => {
  Object.assign(current.getStore() ?? {}, { server: (event as { nodeId: number }).nodeId - 1 });
  lastLiveMs = Date.now();
});

function count(event: string): void {
  events[`SDK: ${event}`] = (events[`SDK: ${event}`] ?? 0) + 1;
}

const isLive = ({ tables }: Visitor) => tables.length === 2 && tables.every(({ status }) => status === 'live');
const versionIn = (value: string | undefined) => Number(value?.split(' ')[1] ?? 0);
const staleMaxMsOf = ({ staleMaxMs, staleSinceMs }: Visitor) =>
  staleSinceMs === undefined ? staleMaxMs : Math.max(staleMaxMs ?? 0, Date.now() - staleSinceMs);

async function arrive(visitor: Visitor): Promise<void> {
  const { name, token, tables } = visitor;
  const client = await sdk.connect(addresses, {
    auth: { token: () => token },
    directConnections: false,
    connectTimeoutMs: 120_000,
  });
  for (const [topic, keys] of Object.entries({ prices: sharedKeys, orders: [ownKeyOf(name)] })) {
    const table = client.table(topic, { valueDeserializer: sdk.text.deserialize }) as sdk.Table<string, string>;
    tables.push(table);
    table.on('change', ({ key, value }) => {
      if (topic === 'prices' && key.startsWith('retired/') && (value === undefined || table.status !== 'live')) return;
      if (!keys.includes(key) || value?.startsWith(`${key} `) === false) problems.push(`${name} has received ${key}: ${value}`);
    });
    table.on('error', (error) => problems.push(`${topic} of ${name}: ${error}`));
    table.on('status', (status) => {
      if (status !== 'live') visitor.staleSinceMs ??= Date.now();
      if (!isLive(visitor)) return;
      [lastLiveMs, visitor.staleMaxMs, visitor.staleSinceMs] = [Date.now(), staleMaxMsOf(visitor), undefined];
    });
  }
}

async function connectAll(rate: number): Promise<void> {
  unstartedCount = visitors.length;
  for (const visitor of visitors) {
    if (visitor.socket !== undefined) visitor.socket.destroy();
    else current.run(visitor, arrive, visitor).catch((error) => problems.push(`${visitor.name} cannot connect: ${error}`));
    await sleep(1000 / rate);
    unstartedCount--;
  }
}

function isWrong({ name, tables: [prices, orders], expectedVersion }: Visitor): boolean {
  const isSharedRight = sharedKeys.every((key, index) => versionIn(prices?.get(key)) === expectedVersions[index]);
  return !isSharedRight || versionIn(orders?.get(ownKeyOf(name))) !== expectedVersion;
}

function statusOf(): CrowdStatus {
  const [live, stale] = [visitors.filter(isLive), visitors.filter((visitor) => staleMaxMsOf(visitor) !== undefined)];
  return {
    waitingCount: Math.max(unstartedCount, visitors.length - live.length),
    wrongCount: visitors.filter(isWrong).length,
    liveCounts: addresses.map((_, index) => live.filter(({ server }) => server === index).length),
    staleCounts: addresses.map((_, index) => stale.filter(({ markedOn }) => markedOn === index).length),
    lastLiveMs,
    staleMaxMs: Math.max(0, ...stale.map((visitor) => staleMaxMsOf(visitor) ?? 0)),
    delayMaxMs: Math.round(delays.max / 1e6),
    events,
    problems: problems.slice(0, 5),
  };
}

const sdkVisitors = {
  prepare({ ports, names, tokens }: { ports: readonly number[]; names: readonly string[]; tokens: readonly string[] }) {
    addresses = ports.map((port) => `wss://127.0.0.1:${port}`);
    visitors = names.map((name, index) => ({
      name,
      token: tokens[index] ?? '',
      localAddress: `127.15.${index >> 7}.${1 + (index & 127)}`,
      tables: [],
    }));
    delays.enable();
  },
  run(command: string): CrowdStatus {
    const [name, ...words] = command.split(' ');
    const numbers = words.map(Number);
    if (name === 'connect') void connectAll(numbers[0] ?? 1);
    else if (name === 'expect') {
      expectedVersions = numbers;
      for (const [index, visitor] of visitors.entries()) visitor.expectedVersion = numbers[sharedKeys.length + index];
    } else if (name === 'mark') {
      events = {};
      delays.reset();
      for (const visitor of visitors) [visitor.markedOn, visitor.staleMaxMs] = [visitor.server, undefined];
    }
    return statusOf();
  },
};

export type SdkVisitors = typeof sdkVisitors;
serveParent(sdkVisitors);

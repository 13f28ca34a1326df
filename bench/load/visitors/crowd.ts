// Honest visitors. Each has its own connection and token, the table `prices`, and its own rows of `orders`.

import tls from 'node:tls';
import * as sdk from '@millrace/client';
import { Centrifuge } from 'centrifuge/build/protobuf';
import { WebSocket } from 'ws';
import { serveParent } from './child.js';

export interface Visitor {
  readonly name: string;
  readonly token: string;
  readonly addresses: string[];
}

interface Table {
  /** The value that arrived last. */
  value?: string | undefined;
  /** When it became stale. Undefined while it is live. */
  staleSinceMs?: number | undefined;
}

const connectingMax = 100;
const tables: Table[] = [];
const problems: string[] = [];
let [lastLiveMs, longestStaleMs, dialsCount] = [0, 0, 0];

// Visitors come from many addresses, and neither client has an option for that. The curve is the one that browsers use.
const [connectTls, secureContext] = [tls.connect, tls.createSecureContext({ ecdhCurve: 'X25519' })];
tls.connect = (options: unknown) =>
  connectTls({
    ...(options as object),
    secureContext,
    localAddress: `127.1.0.${1 + (dialsCount++ % 250)}`,
  } as tls.ConnectionOptions);

async function openTables({ name, token, addresses }: Visitor): Promise<unknown> {
  const client = await sdk.connect(addresses, {
    auth: { token: () => token },
    directConnections: false,
    connectTimeoutMs: 120_000,
  });
  const open = (topic: string) => {
    const [rows, table] = [client.table(topic, { valueDeserializer: sdk.text.deserialize }), {} as Table];
    tables.push(table);
    rows.on('change', ({ key, value }) => {
      if (topic === 'orders' && !key.startsWith(`${name}/`)) problems.push(`${name} has received ${key}`);
      if (key.endsWith('/0')) table.value = value ?? undefined;
    });
    rows.on('error', (error) => problems.push(`${topic} of ${name}: ${error}`));
    rows.on('status', (status) => {
      if (status === 'live')
        [lastLiveMs, longestStaleMs] = [Date.now(), Math.max(longestStaleMs, Date.now() - (table.staleSinceMs ?? Infinity))];
      table.staleSinceMs = status === 'live' ? undefined : (table.staleSinceMs ?? Date.now());
    });
    return rows.ready();
  };
  return Promise.all(['prices', 'orders'].map(open));
}

function openChannels({ name, token, addresses: [address] }: Visitor): Promise<unknown> {
  const client = new Centrifuge(`${address}/connection/websocket`, { websocket: WebSocket, token, timeout: 60_000 });
  client.connect();
  const open = (channel: string) => {
    const [subscription, table] = [client.newSubscription(`history:${channel}`), {} as Table];
    tables.push(table);
    subscription.on('publication', ({ data }) => {
      table.value = Buffer.from(data).toString();
    });
    subscription.subscribe();
    return subscription.ready(60_000);
  };
  return Promise.all(['prices', name].map(open));
}

const crowd = {
  async arrive({ visitors, isCentrifugo }: { readonly visitors: Visitor[]; readonly isCentrifugo: boolean }) {
    const arriveInTurn = async () => {
      for (let next = visitors.pop(); next !== undefined; next = visitors.pop())
        await (isCentrifugo ? openChannels : openTables)(next);
    };
    await Promise.all(Array.from({ length: Math.min(connectingMax, Math.ceil(visitors.length / 25)) }, arriveInTurn));
  },
  /** `value` is what the first key of every table should have. */
  status: (value: string) => ({
    staleCount: tables.filter(({ staleSinceMs }) => staleSinceMs !== undefined).length,
    outdatedCount: tables.filter((table) => table.value !== value).length,
    problems: problems.slice(0, 5),
    lastLiveMs,
    longestStaleMs,
    dialsCount,
  }),
};

export type Crowd = typeof crowd;
serveParent(crowd);

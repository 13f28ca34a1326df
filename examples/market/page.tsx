/** @jsxImportSource react */
// The market page. This file has everything that concerns Millrace, and views.tsx only draws.
import { connect } from '@millrace/client';
import { MillraceProvider, useClient, useConnectionStatus, useStream, useTable } from '@millrace/client/react';
import { StrictMode, useMemo, useState } from 'react';
import { createRoot } from 'react-dom/client';
import { type OrderRequest, topics } from './model.mjs';
import { Chart, Cluster, Orders, Watchlist } from './views.js';

const query = new URLSearchParams(location.search);
const visitor = query.get('visitor') ?? 'ann';
const firstSymbols = query.get('watch')?.split(',') ?? ['BOLX', 'DATQ', 'LUMX', 'TORQ', 'ZENX'];

async function fetchText(path: string): Promise<string> {
  const response = await fetch(path);
  if (!response.ok) throw new Error(await response.text());
  return response.text();
}

const logIn = async () =>
  connect(await fetchText('/gateways'), { auth: { token: () => fetchText(`/token?visitor=${visitor}`) } });

function Market() {
  const [symbols, setSymbols] = useState(firstSymbols);
  // The node sends only these keys, and only the latest value of each.
  const prices = useTable(topics.prices, { filter: { keys: symbols }, intervalMs: 250 });
  // The token limits this table to the visitor's own orders.
  const orders = useTable(topics.orders);

  const client = useClient();
  const producer = useMemo(() => client?.producer(), [client]);
  const order = (value: OrderRequest) =>
    producer?.send({ topic: topics.requests, key: `${visitor}/${crypto.randomUUID()}`, value });

  return (
    <main>
      <Watchlist symbols={symbols} prices={prices} onChange={setSymbols} onOrder={order} />
      <Orders visitor={visitor} orders={orders} />
      <History symbols={symbols} />
    </main>
  );
}

function History({ symbols }: { symbols: string[] }) {
  const [chosen, setChosen] = useState('');
  const symbol = symbols.includes(chosen) ? chosen : (symbols[0] ?? '');
  // One price a second for the last five minutes, from the same topic as the table.
  const history = useStream(topics.prices, { filter: { keys: [symbol] }, windowMs: 300_000, sampleMs: 1000 });
  return <Chart symbols={symbols} symbol={symbol} history={history} onChoose={setChosen} />;
}

function Header() {
  const nodes = useTable(topics.nodes);
  return <Cluster nodes={nodes.data} connection={useConnectionStatus()} />;
}

createRoot(document.body.appendChild(document.createElement('div'))).render(
  <StrictMode>
    <MillraceProvider connect={logIn}>
      <Header />
      <Market />
    </MillraceProvider>
  </StrictMode>,
);

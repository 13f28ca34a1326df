/** @jsxImportSource react */
// The market page. This file has everything that concerns Millrace, and views.tsx only draws.
import { connect } from '@millrace/client';
import { MillraceProvider, useClient, useConnectionStatus, useKey, useStream, useTable } from '@millrace/client/react';
import { StrictMode, useEffect, useState } from 'react';
import { createRoot } from 'react-dom/client';
import { newAccount } from './account.mjs';
import { type NewOrder, popularSymbols, type Request, topics } from './model.mjs';
import { Balance, Chart, Header, Orders, Review, Ticket, Trades, Watchlist } from './views.js';

const query = new URLSearchParams(location.search);
const visitor = query.get('visitor') ?? 'ann';

async function fetchText(path: string): Promise<string> {
  const response = await fetch(path);
  if (!response.ok) throw new Error(await response.text());
  return response.text();
}

const logIn = async () =>
  connect(await fetchText('/gateways'), { auth: { token: () => fetchText(`/token?visitor=${visitor}`) } });

function Market() {
  const client = useClient();
  const [symbols, setSymbols] = useState(query.get('watch')?.split(',') ?? popularSymbols);
  const [symbol, setSymbol] = useState(symbols[0] ?? '');
  const [problem, setProblem] = useState('');

  // The node sends only these keys, and only the latest value of each.
  const prices = useTable(topics.prices, { filter: { keys: symbols }, intervalMs: 250 });
  // One price a second for the last five minutes, from the same topic.
  const chart = useStream(topics.prices, { filter: { keys: [symbol] }, windowMs: 300_000, sampleMs: 1000 });
  // The newest trades. `loadOlder` adds the page before them.
  const trades = useStream(topics.trades, { from: { last: 12 }, limit: 12 });
  // The token opens only this visitor's key in these two topics.
  const account = useKey(topics.accounts, visitor);
  const pieces = useStream(topics.reviews, { filter: { keys: [visitor] }, from: { last: 100 } }).records.map(
    ({ value }) => value,
  );
  const online = useTable(topics.online, { last: 8 });
  const nodes = useTable(topics.nodes);

  // The key expires 15 s after the visitor's last tab has stopped writing it.
  useEffect(() => {
    const producer = client?.producer();
    const beat = () => producer?.send({ topic: topics.online, key: visitor, value: true }).catch(console.warn);
    const timer = setInterval(beat, 5000);
    void beat();
    return () => clearInterval(timer);
  }, [client]);

  async function ask(value: Request) {
    setProblem('');
    try {
      // Until the timeout, a restarted exchange runs the requests that a crash has interrupted.
      const reply = await client?.request({ topic: topics.requests, key: visitor, value }, { timeoutMs: 120_000 });
      setProblem(reply?.value.problem ?? '');
    } catch (error) {
      setProblem((error as Error).message);
    }
  }
  // The ID lets the exchange recognize a request that is delivered twice.
  const place = (order: Omit<NewOrder, 'id' | 'placedAt'>) =>
    ask({ type: 'place', order: { ...order, id: crypto.randomUUID(), placedAt: Math.round(client?.clusterTimeMs ?? 0) } });

  // The pieces of the review that began last.
  const reviewId = pieces.findLast((piece) => piece?.index === 0)?.id;
  const review = pieces.map((piece) => (piece?.id === reviewId ? piece?.text : '')).join('');
  const mine = account.value ?? (account.status === 'loading' ? undefined : newAccount());
  return (
    <main>
      <Header visitor={visitor} online={online.data} nodes={nodes.data} connection={useConnectionStatus()} />
      <Watchlist symbols={symbols} chosen={symbol} prices={prices} onChange={setSymbols} onChoose={setSymbol} />
      <Chart symbol={symbol} chart={chart}>
        <Ticket symbol={symbol} price={prices.data.get(symbol)?.price} problem={problem} onPlace={place} />
      </Chart>
      <Balance account={mine} state={account} />
      <Review text={review} onAsk={() => ask({ type: 'review' })} />
      <Orders orders={mine?.orders ?? []} onCancel={(id) => ask({ type: 'cancel', id })} />
      <Trades trades={trades} />
    </main>
  );
}

createRoot(document.body.appendChild(document.createElement('div'))).render(
  <StrictMode>
    <MillraceProvider connect={logIn}>
      <Market />
    </MillraceProvider>
  </StrictMode>,
);

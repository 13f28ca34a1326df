/** @jsxImportSource react */
import type { ConnectionStatus, StreamResult, TableResult } from '@millrace/client/react';
import { memo, useState } from 'react';
import { allSymbols, type Order, type OrderRequest, type Price } from './model.mjs';

const signed = new Intl.NumberFormat('en', { style: 'percent', minimumFractionDigits: 2, signDisplay: 'always' });
const timeOfDay = new Intl.DateTimeFormat('en-GB', { timeStyle: 'medium' });

export function Cluster({ nodes, connection }: { nodes: ReadonlyMap<string, string>; connection: ConnectionStatus }) {
  const { status, nodeId, error } = connection;
  return (
    <header>
      <h1>Millrace Market</h1>
      <p role="status" aria-label="Connection">
        {status === 'connected' ? `This page uses node ${nodeId}` : status}
        {error && `: ${error.message}`}
      </p>
      <ul aria-label="Nodes">
        {[...nodes].sort().map(([id, state]) => (
          <li key={id} className={`badge ${state === 'active' ? 'live' : 'closed'}`}>
            node {id} {state === 'active' ? 'up' : 'killed'}
          </li>
        ))}
      </ul>
    </header>
  );
}

function Freshness({ label, table: { status, lagMs, error } }: { label: string; table: TableResult<string, unknown> }) {
  return (
    <p role="status" aria-label={label} className={`badge ${status}`}>
      {error === undefined ? `${status} · lag ${(lagMs / 1000).toFixed(1)} s` : `${status}: ${error.message}`}
    </p>
  );
}

interface WatchlistProps {
  symbols: string[];
  prices: TableResult<string, Price>;
  onChange(symbols: string[]): void;
  onOrder(request: OrderRequest): Promise<unknown> | undefined;
}

export function Watchlist({ symbols, prices, onChange, onOrder }: WatchlistProps) {
  const [problem, setProblem] = useState('');
  const add = (form: FormData) => {
    const symbol = String(form.get('symbol')).trim().toUpperCase();
    setProblem(allSymbols.includes(symbol) ? '' : `There is no symbol "${symbol}". Choose one from the list.`);
    if (allSymbols.includes(symbol) && !symbols.includes(symbol)) onChange([...symbols, symbol]);
  };
  const order = (request: OrderRequest) => {
    setProblem('');
    onOrder(request)?.catch((error: Error) => setProblem(`The order failed: ${error.message}`));
  };
  return (
    <section>
      <div className="title">
        <h2>
          Watchlist <small>{symbols.length} of 1,000 symbols</small>
        </h2>
        <Freshness label="Prices" table={prices} />
      </div>
      <table aria-label="Prices" className={prices.status}>
        <tbody>
          {symbols.map((symbol) => (
            <tr key={symbol}>
              <th>{symbol}</th>
              <Quote price={prices.data.get(symbol)} />
              <td className="actions">
                {(['buy', 'sell'] as const).map((side) => (
                  <button key={side} type="button" disabled={!prices.data.has(symbol)} onClick={() => order({ symbol, side })}>
                    {side}
                  </button>
                ))}
                <button type="button" aria-label="remove" onClick={() => onChange(symbols.filter((other) => other !== symbol))}>
                  ×
                </button>
              </td>
            </tr>
          ))}
        </tbody>
      </table>
      <form action={add}>
        <input name="symbol" aria-label="Symbol" placeholder="Symbol, such as VERX" list="symbols" autoComplete="off" required />
        {symbolList}
        <button type="submit">watch</button>
        <span role="alert">{problem}</span>
      </form>
    </section>
  );
}

const symbolList = (
  <datalist id="symbols">
    {allSymbols.map((symbol) => (
      <option key={symbol} value={symbol} />
    ))}
  </datalist>
);

/** One watchlist row: a symbol's price, and a chart of its last 60 prices. React renders it again only when its props change. */
const Quote = memo(({ price: latest }: { price: Price | undefined }) => {
  const [history, setHistory] = useState<Price[]>([]);
  if (latest === undefined) return <td colSpan={3} />;
  if (latest.time !== history.at(-1)?.time) setHistory([...history.slice(-59), latest]);
  const values = history.map(({ price }) => price);
  const [low, high] = [Math.min(...values), Math.max(...values)];
  const points = values.map((value, index) => `${index},${(high - value) / (high - low || 1)}`).join(' ');
  const trend = latest.price < latest.open ? 'sell' : 'buy';
  return (
    <>
      <td className={`chart ${trend}`}>
        <svg viewBox={`0 0 ${values.length} 1`} preserveAspectRatio="none" aria-hidden="true">
          <polyline points={points} />
        </svg>
      </td>
      <td className="number" data-time={latest.time}>
        {latest.price.toFixed(2)}
      </td>
      <td className={`number ${trend}`}>{signed.format(latest.price / latest.open - 1)}</td>
    </>
  );
});

interface ChartProps {
  symbols: string[];
  symbol: string;
  history: StreamResult<unknown, Price>;
  onChoose(symbol: string): void;
}

export function Chart({ symbols, symbol, history: { records, status, error }, onChoose }: ChartProps) {
  const prices = records.map(({ value }) => value.price);
  const [low, high] = [Math.min(...prices), Math.max(...prices)];
  const [start, end] = [records[0]?.timestamp ?? 0, records.at(-1)?.timestamp ?? 0];
  const points = records.map(({ timestamp, value }) => [
    (timestamp - start) / (end - start || 1),
    (high - value.price) / (high - low || 1),
  ]);
  return (
    <section className="history">
      <div className="title">
        <h2>
          <select aria-label="Chart of" value={symbol} onChange={({ target }) => onChoose(target.value)}>
            {symbols.map((each) => (
              <option key={each}>{each}</option>
            ))}
          </select>
          <small>up to five minutes, one price a second</small>
        </h2>
        <p role="status" aria-label="History" className={`badge ${status}`}>
          {status} · {error?.message ?? `${records.length} points`}
        </p>
      </div>
      {records.length > 0 && (
        <figure className={status}>
          <svg viewBox="0 0 1 1" preserveAspectRatio="none" role="img" aria-label={`${symbol} between ${low} and ${high}`}>
            <polyline points={points.join(' ')} />
          </svg>
          <p className="note">
            <span>{high.toFixed(2)}</span>
            <span>{low.toFixed(2)}</span>
          </p>
          <p className="note">
            <span>{timeOfDay.format(start)}</span>
            <span>{timeOfDay.format(end)}</span>
          </p>
        </figure>
      )}
    </section>
  );
}

export function Orders({ visitor, orders }: { visitor: string; orders: TableResult<string, Order> }) {
  const other = visitor === 'ann' ? 'ben' : 'ann';
  const newest = [...orders.data].sort(([, a], [, b]) => b.time - a.time).slice(0, 10);
  return (
    <section>
      <div className="title">
        <h2>{visitor}’s orders</h2>
        <Freshness label="Orders" table={orders} />
      </div>
      <table aria-label="Orders" className={orders.status}>
        <tbody>
          {newest.map(([key, { symbol, side, price, time }]) => (
            <tr key={key}>
              <td className={side}>{side}</td>
              <th>{symbol}</th>
              <td className="number">{price.toFixed(2)}</td>
              <td className="number note">{timeOfDay.format(time)}</td>
            </tr>
          ))}
        </tbody>
      </table>
      <p className="note">
        This page’s token can read only the keys that start with <code>{visitor}/</code>.{' '}
        <a href={`/?visitor=${other}`} target="_blank" rel="noreferrer">
          Open as {other}
        </a>
      </p>
    </section>
  );
}

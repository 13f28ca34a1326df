/** @jsxImportSource react */
import type { ConnectionStatus, StreamResult, TableResult } from '@millrace/client/react';
import type { FormEvent, ReactNode } from 'react';
import { available } from './account.mjs';
import { type Account, allSymbols, type NewOrder, type Order, type Trade } from './model.mjs';

type Price = { price: number; open: number; time: number };
type State = { status: string; lagMs?: number; error: Error | undefined };

const money = (cents: number) => (cents / 100).toLocaleString('en', { style: 'currency', currency: 'USD' });
const percent = new Intl.NumberFormat('en', { style: 'percent', minimumFractionDigits: 2, signDisplay: 'always' }).format;
const clock = new Intl.DateTimeFormat('en-GB', { timeStyle: 'medium' }).format;

const Panel = ({ name, title = name, state, children }: { name: string; title?: string; state?: State; children: ReactNode }) => (
  <section aria-label={name} className={state?.status} style={{ gridArea: name }}>
    <h2>{title}</h2>
    <p role="status" className={state && `badge ${state.status}`}>
      {state?.error?.message ?? state?.status}{' '}
      {state?.status === 'stale' && state.lagMs ? `${Math.round(state.lagMs / 1000)} s` : ''}
    </p>
    {children}
  </section>
);

type HeaderProps = { visitor: string; connection: ConnectionStatus } & Record<'online' | 'nodes', ReadonlyMap<string, unknown>>;

export const Header = ({ visitor, online, nodes, connection: { status, nodeId, error } }: HeaderProps) => (
  <header>
    <h1>Millrace Market</h1>
    <ul aria-label="Online">
      {[...online.keys()].sort().map((name) => (
        <li key={name} className={name === visitor ? 'person me' : 'person'}>
          {name}
        </li>
      ))}
    </ul>
    <p role="status">{status === 'connected' ? `This page uses node ${nodeId}` : `${status} ${error?.message ?? ''}`}</p>
    {[...nodes].sort().map(([id, state]) => (
      <p
        key={id}
        className={state === 'active' ? 'badge live' : 'badge closed'}
      >{`node ${id} ${state === 'active' ? 'up' : 'killed'}`}</p>
    ))}
  </header>
);

type WatchlistProps = { symbols: string[]; chosen: string; prices: TableResult<string, Price> };
type WatchlistEvents = { onChange(symbols: string[]): void; onChoose(symbol: string): void };
const symbolOptions = allSymbols.map((symbol) => <option key={symbol}>{symbol}</option>);

export const Watchlist = ({ symbols, chosen, prices, onChange, onChoose }: WatchlistProps & WatchlistEvents) => (
  <Panel name="Watchlist" state={prices}>
    <div className="rows">
      {symbols.map((symbol) => {
        const { price = 0, open = 1, time } = prices.data.get(symbol) ?? {};
        return (
          <button key={symbol} type="button" aria-pressed={symbol === chosen} data-time={time} onClick={() => onChoose(symbol)}>
            <b>{symbol}</b> <span>{time && money(price)}</span>
            <span className={price < open ? 'sell' : 'buy'}>{time && percent(price / open - 1)}</span>
          </button>
        );
      })}
    </div>
    <select aria-label="Watch" value="" onChange={({ target }) => onChange([...new Set([target.value, ...symbols])])}>
      <option value="">Watch one of 1,000 symbols</option>
      {symbolOptions}
    </select>
  </Panel>
);

export function Chart({
  symbol,
  chart,
  children,
}: {
  symbol: string;
  chart: StreamResult<string, Price | null>;
  children: ReactNode;
}) {
  const prices = chart.records.flatMap(({ value }) => value ?? []);
  const [low, high] = [Math.min(...prices.map(({ price }) => price)), Math.max(...prices.map(({ price }) => price))];
  const [start, end] = [prices[0]?.time ?? 0, prices.at(-1)?.time ?? 0];
  const points = prices
    .map(({ time, price }) => [(time - start) / (end - start || 1), (high - price) / (high - low || 1)])
    .join(' ');
  return (
    <Panel name="Chart" title={symbol} state={chart}>
      <svg viewBox="0 0 1 1.1" preserveAspectRatio="none" role="img" aria-label={`${prices.length} prices`}>
        <polygon points={`0,1.1 ${points} 1,1.1`} />
        <polyline points={points} />
      </svg>
      <small>{prices.length > 0 && `${money(low)} to ${money(high)} since ${clock(start)}`}</small>
      {children}
    </Panel>
  );
}

type TicketProps = { symbol: string; price: number | undefined; problem: string };

export function Ticket({
  symbol,
  price,
  problem,
  onPlace,
}: TicketProps & { onPlace(order: Omit<NewOrder, 'id' | 'placedAt'>): void }) {
  function submit(event: FormEvent<HTMLFormElement>) {
    event.preventDefault();
    const form = new FormData(event.currentTarget, (event.nativeEvent as SubmitEvent).submitter);
    const side = form.get('side') === 'buy' ? 'buy' : 'sell';
    const limit = Math.round(100 * Number(form.get('limit')) || (price ?? 0) * (side === 'buy' ? 1.01 : 0.99));
    onPlace({
      side,
      symbol,
      price: limit,
      quantity: Number(form.get('quantity')),
      lifetimeMs: 1000 * Number(form.get('seconds')),
    });
  }
  return (
    <form onSubmit={submit}>
      <label>
        Shares <input name="quantity" type="number" min="1" max="10000" defaultValue="10" required />
      </label>
      <label>
        Limit ($) <input name="limit" type="number" min="0.01" max="100000" step="0.01" placeholder="market" />
      </label>
      <label>
        Valid for (s) <input name="seconds" type="number" min="1" max="300" defaultValue="30" required />
      </label>
      {['buy', 'sell'].map((side) => (
        <button key={side} type="submit" name="side" value={side} className={side} disabled={price === undefined}>
          {side}
        </button>
      ))}
      <p role="alert">{problem}</p>
    </form>
  );
}

export const Balance = ({ account, state }: { account: Account | undefined; state: State }) => (
  <Panel name="Balance" state={state}>
    <strong>{account && money(available(account).cash)}</strong>
    <small>{account && `to spend, and ${money(account.cash - available(account).cash)} reserved`}</small>
    <ul>
      {Object.entries(account?.shares ?? {}).map(([symbol, count]) => count > 0 && <li key={symbol}>{`${count} ${symbol}`}</li>)}
    </ul>
  </Panel>
);

export const Review = ({ text, onAsk }: { text: string | undefined; onAsk(): void }) => (
  <Panel name="Analyst">
    <blockquote>{text}</blockquote>
    <button type="button" onClick={onAsk}>
      Review my account
    </button>
  </Panel>
);

export const Orders = ({ orders, onCancel }: { orders: Order[]; onCancel(id: string): void }) => (
  <Panel name="Orders" title="Your orders">
    <ol className="rows">
      {orders.map(({ id, side, quantity, symbol, price, status, problem, placedAt, lifetimeMs }) => (
        <li key={id}>
          <b>
            <span className={side}>{side}</span> {quantity} {symbol}
          </b>{' '}
          <span>{money(price)}</span>
          <span>
            <i className={`badge ${status}`} title={problem}>
              {status}
            </i>
          </span>
          <small>{status === 'open' ? `until ${clock(placedAt + lifetimeMs)}` : clock(placedAt)}</small>
          <span>
            {status === 'open' && (
              <button type="button" onClick={() => onCancel(id)}>
                cancel
              </button>
            )}
          </span>
        </li>
      ))}
    </ol>
  </Panel>
);

export const Trades = ({ trades }: { trades: StreamResult<string, Trade | null> }) => (
  <Panel name="Trades" title="All trades" state={trades}>
    <ol className="rows">
      {trades.records.toReversed().map(
        ({ key, timestamp, value }) =>
          value && (
            <li key={key} data-id={key}>
              <b className={value.side}>{`${value.quantity} ${value.symbol}`}</b> <span>{money(value.price)}</span>
              <small>{clock(timestamp)}</small>
            </li>
          ),
      )}
    </ol>
    <button type="button" disabled={!trades.hasOlder} onClick={trades.loadOlder}>
      Older trades
    </button>
  </Panel>
);

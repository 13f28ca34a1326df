// The rules of an account. Its cash, shares and orders are one value, so one `client.update` changes them together.
// Each rule returns the changed account, or undefined if there is nothing to do. Any of them can therefore be repeated.

/** @import { Account, NewOrder, Order } from './model.mjs' */

/** @returns {Account} */
export const newAccount = () => ({ cash: 1_000_000, shares: {}, orders: [], forgottenUntil: 0, unpublishedTrades: [] });

/** Open orders reserve cash or shares. An order that closes in any way stops counting here, so nothing needs a refund. */
export function available(/** @type {Account} */ { cash, shares, orders }, symbol = '') {
  const free = { cash, shares: shares[symbol] ?? 0 };
  for (const order of orders.filter(({ status }) => status === 'open')) {
    if (order.side === 'buy') free.cash -= order.quantity * order.price;
    else if (order.symbol === symbol) free.shares -= order.quantity;
  }
  return free;
}

/** @param {Account} account @param {NewOrder} order */
function problemOf(account, { side, symbol, quantity, price }) {
  const { cash, shares } = available(account, symbol);
  if (side === 'buy' && quantity * price > cash) return 'You do not have enough cash.';
  if (side === 'sell' && quantity > shares) return `You have ${shares} ${symbol} to sell.`;
  return account.orders.filter(({ status }) => status === 'open').length < 10 ? undefined : 'You have ten open orders.';
}

/** A rejected order is stored too. Otherwise a repeat of its request could succeed. @param {NewOrder} order */
export function place(order, account = newAccount()) {
  if (order.placedAt <= account.forgottenUntil || account.orders.some(({ id }) => id === order.id)) return undefined;
  const problem = problemOf(account, order);
  account.orders.unshift({ ...order, status: problem ? 'rejected' : 'open', problem });
  // The account keeps 20 closed orders. It could not recognize a repeat of an older one, so it ignores all that are as old.
  const forgotten = account.orders.filter(({ status }) => status !== 'open').slice(20);
  account.orders = account.orders.filter((each) => !forgotten.includes(each));
  account.forgottenUntil = Math.max(account.forgottenUntil, ...forgotten.map(({ placedAt }) => placedAt));
  return account;
}

/** Only an open order closes, so the first of a fill, a cancellation and an expiry wins. */
export function close(/** @type {string} */ id, /** @type {Order['status']} */ status, account = newAccount(), price = 0) {
  const order = account.orders.find((each) => each.id === id && each.status === 'open');
  if (order === undefined) return undefined;
  order.status = status;
  if (status !== 'filled') return account;
  const { side, symbol, quantity } = order;
  const bought = side === 'buy' ? quantity : -quantity;
  order.price = price;
  account.cash -= bought * price;
  account.shares[symbol] = (account.shares[symbol] ?? 0) + bought;
  account.unpublishedTrades.push({ id: crypto.randomUUID(), side, symbol, quantity, price });
  return account;
}

/** An expiry can overtake its order. Placing the order here keeps it from opening afterwards. @param {NewOrder} order */
export function expire(order, account = newAccount()) {
  const placed = place(order, account);
  return close(order.id, 'expired', account) ?? placed;
}

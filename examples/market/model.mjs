// What the exchange and the page both know: the symbols, and the values of the topics.

/** @typedef {{ price: number, open: number, time: number }} Price The value in `prices`, whose key is a symbol. */
/** @typedef {{ symbol: string, side: 'buy' | 'sell' }} OrderRequest The value in `order-requests`, whose key is VISITOR/ID. */
/** @typedef {OrderRequest & { price: number, time: number }} Order The value in `orders`, under the key of its request. */

/** 1,000 invented symbols. */
export const allSymbols = ['BDGKLMPTVZ', 'AEIOU', 'BDLMNPRSTV', 'QX'].reduce(
  (starts, letters) => starts.flatMap((start) => [...letters].map((letter) => start + letter)),
  [''],
);

// The public API of the package.

export type { StoreQuery, StoreRow } from './contract.js';

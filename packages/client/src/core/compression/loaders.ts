import type { CodecLoaders } from './codec.js';
import { gzip } from './gzip.js';

/** Portable codec loaders. A runtime with a faster gzip overrides that entry. */
export const codecLoaders: CodecLoaders = {
  // Nodes compress large tables and pages of history with gzip, so a page must not need another file for it.
  gzip: async () => gzip,
  snappy: () => import('./snappy.js').then((module) => module.snappy),
  lz4: () => import('./lz4.js').then((module) => module.lz4),
  zstd: () => import('./zstd.js').then((module) => module.loadZstd()),
};

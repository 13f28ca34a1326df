import type { CodecLoaders } from './codec.js';

/** Portable codec loaders. A runtime with a faster gzip overrides that entry. */
export const codecLoaders: CodecLoaders = {
  gzip: () => import('./gzip.js').then((module) => module.gzip),
  snappy: () => import('./snappy.js').then((module) => module.snappy),
  lz4: () => import('./lz4.js').then((module) => module.lz4),
  zstd: () => import('./zstd.js').then((module) => module.loadZstd()),
};

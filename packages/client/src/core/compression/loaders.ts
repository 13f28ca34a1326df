import type { CodecLoaders } from './codec.js';

/** Portable codec loaders. A runtime with a faster gzip overrides that entry. */
export const codecLoaders: CodecLoaders = {
  gzip: async () => (await import('./gzip.js')).gzip,
  snappy: async () => (await import('./snappy.js')).snappy,
  lz4: async () => (await import('./lz4.js')).lz4,
  zstd: async () => (await import('./zstd.js')).loadZstd(),
};

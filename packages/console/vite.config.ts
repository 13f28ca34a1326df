import { fileURLToPath } from 'node:url';
import { defaultClientConditions, defineConfig } from 'vite';

const at = (path: string) => fileURLToPath(new URL(path, import.meta.url));

/** Builds the console into dist/console, from where the gateway serves it. */
export default defineConfig({
  root: at('src'),
  resolve: { conditions: ['@millrace/source', ...defaultClientConditions] },
  build: {
    outDir: at('../../dist/console'),
    emptyOutDir: true,
    target: 'es2022',
    sourcemap: true,
    // There is a single script, so nothing needs preloading.
    modulePreload: { polyfill: false },
    // Do not inline assets as data: URLs, which the Content-Security-Policy would have to allow.
    assetsInlineLimit: 0,
    // Do not warn about slow plugins on a busy machine.
    rolldownOptions: { checks: { pluginTimings: false } },
  },
  oxc: { jsx: { runtime: 'automatic', importSource: 'preact' } },
  logLevel: 'warn',
});

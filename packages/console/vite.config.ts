import { readFileSync } from 'node:fs';
import { posix } from 'node:path';
import { fileURLToPath } from 'node:url';
import MarkdownIt from 'markdown-it';
import { defaultClientConditions, defineConfig } from 'vite';

const at = (path: string) => fileURLToPath(new URL(path, import.meta.url));

const runbooksStyle = `
:root { color-scheme: light dark; background: Canvas; font: 15px / 1.5 system-ui, sans-serif; }
body { max-width: 90ch; margin: 0 auto 80vh; padding: 16px; }
pre, table { display: block; overflow-x: auto; }
pre { padding: 8px 12px; background: #8882; }
th, td { padding: 4px 12px 4px 0; text-align: left; vertical-align: top; }
a[data-file]::after { content: " (" attr(data-file) ")"; }
:target { background: #f0b34955; }`;

/** Turns docs/OPERATING.md into a page, so that the console can link to a runbook without the internet. */
function runbooksPage(): string {
  const html = new MarkdownIt()
    .render(readFileSync(at('../../docs/OPERATING.md'), 'utf8'))
    .replace(/<h3>(\w+)</g, (_, name: string) => `<h3 id="${name.toLowerCase()}">${name}<`)
    // The node serves no other documents, so a link to one becomes its path in the release.
    .replace(/<a href="([^"#<]{1,200})(?:#[^"<]{0,200})?">/g, (_, file: string) => `<a data-file="${posix.join('docs', file)}">`)
    .replace(/<(pre|table)>/g, '<$1 tabindex="0">');
  const head = `<meta charset="utf-8"><meta name="viewport" content="width=device-width"><link rel="icon" href="/favicon.svg">`;
  return `<!doctype html><html lang="en">${head}<title>Millrace runbooks</title><style>${runbooksStyle}</style><main>${html}</main></html>`;
}

/** Fetches zstd's module when the page loads, because the node may be down when a batch needs it. */
const earlyZstdWasm = `
const load = async () => new Uint8Array(await (await fetch('/zstd.wasm')).arrayBuffer());
const early = load().catch(() => undefined);
export const zstdWasm = async () => (await early) ?? load();`;

/** Builds the console into dist/console, from where the gateway serves it. */
export default defineConfig({
  root: at('src'),
  resolve: { conditions: ['@millrace/source', ...defaultClientConditions] },
  plugins: [
    { name: 'zstd-wasm', load: (id) => (id.endsWith('/compression/zstd-wasm.ts') ? earlyZstdWasm : undefined) },
    {
      name: 'runbooks',
      generateBundle() {
        this.emitFile({ type: 'asset', fileName: 'runbooks.html', source: runbooksPage() });
      },
    },
  ],
  build: {
    outDir: at('../../dist/console'),
    emptyOutDir: true,
    target: 'es2024',
    sourcemap: true,
    // There is a single script, so nothing needs preloading.
    modulePreload: { polyfill: false },
    // Do not inline assets as data: URLs, which the Content-Security-Policy would have to allow.
    assetsInlineLimit: 0,
    chunkSizeWarningLimit: 1_000,
    rolldownOptions: {
      // Codecs and schema formats are part of the script, because the node that served it may be down when they are needed.
      output: { codeSplitting: false },
      // Do not warn about slow plugins on a busy machine.
      checks: { pluginTimings: false },
    },
  },
  oxc: { jsx: { runtime: 'automatic', importSource: 'preact' } },
  logLevel: 'warn',
});

import { type Content, tag, textOf } from './markup.js';

/** A self-contained HTML document with the stylesheet below. The title is also its heading. */
export function documentOf(title: string, body: Content): string {
  const head = [
    tag('meta', { charset: 'utf-8' }),
    tag('meta', { name: 'viewport', content: 'width=device-width, initial-scale=1' }),
    tag('title', {}, title),
    tag('style', {}, { html: style }),
  ];
  const html = tag('html', { lang: 'en' }, tag('head', {}, head), tag('body', {}, tag('h1', {}, title), body));
  return `<!doctype html>\n${textOf(html)}\n`;
}

/** The colours of lines, in an order in which neighbours differ clearly. */
export const colours = ['blue', 'orange', 'green', 'purple', 'pink', 'gold', 'red', 'grey'];

/** The reports' stylesheet. Colour is never the only cue: verdicts are also spelled out and lines have titles. */
const style = `
:root { color-scheme: light dark; --back: #fcfcfb; --ink: #1d2329; --soft: #5d6771; --rule: #dfe3e6; --panel: #f3f5f6;
  --blue: #1f6fc4; --orange: #d2691e; --green: #2f8f5b; --purple: #8a5bbf; --pink: #c2478f; --gold: #b08a2e;
  --red: #a83a3a; --grey: #8b939b; --good: #1f7a45; --bad: #b3261e; }
@media (prefers-color-scheme: dark) {
  :root { --back: #14181c; --ink: #e6eaed; --soft: #9aa5af; --rule: #2d343b; --panel: #1b2126;
    --blue: #5aa5f2; --orange: #f0955a; --green: #5fc48d; --purple: #b690e6; --pink: #e884bd; --gold: #d9b45a;
    --red: #e07b7b; --grey: #87919b; --good: #6bcf94; --bad: #ff8a80; }
}
* { box-sizing: border-box; }
body { margin: 0 auto; max-width: 1080px; padding: 32px 24px 96px; background: var(--back); color: var(--ink);
  font: 15px/1.5 system-ui, sans-serif; }
h1 { font-size: 26px; line-height: 1.2; margin: 0 0 4px; }
h2 { font-size: 19px; margin: 56px 0 4px; }
h3 { font-size: 14px; margin: 0 0 8px; }
p { margin: 4px 0 12px; max-width: 76ch; }
.soft { color: var(--soft); }
dl { display: grid; grid-template-columns: max-content 1fr; gap: 2px 16px; margin: 16px 0; }
dt { color: var(--soft); }
dd { margin: 0; overflow-wrap: anywhere; }
.warning { border-left: 4px solid var(--bad); background: var(--panel); padding: 8px 12px; margin: 12px 0; max-width: none; }
.caution { border-color: var(--gold); }
.wide { overflow-x: auto; } .spaced { margin: 16px 0 24px; }
.tiles { display: grid; grid-template-columns: repeat(auto-fit, minmax(180px, 1fr)); gap: 16px; margin: 24px 0; }
.tiles > div { padding: 14px 16px; background: var(--panel); border-radius: 8px; font-size: 13px; }
.figure { font-size: 28px; font-weight: 600; line-height: 1.3; font-variant-numeric: tabular-nums; }
table { border-collapse: collapse; width: 100%; font-size: 13px; font-variant-numeric: tabular-nums; }
th, td { text-align: left; vertical-align: top; padding: 6px 12px 6px 0; border-bottom: 1px solid var(--rule); }
th { color: var(--soft); font-weight: 600; }
.number { text-align: right; white-space: nowrap; }
.met { color: var(--good); } .missed, .failed { color: var(--bad); } .verdict { font-weight: 600; white-space: nowrap; }
.plots { display: grid; grid-template-columns: repeat(auto-fill, minmax(min(100%, 480px), 1fr)); gap: 24px; align-items: start; }
figure { margin: 0; padding: 16px; background: var(--panel); border-radius: 8px; }
.legend { display: flex; flex-wrap: wrap; gap: 4px 20px; padding: 0; margin: 8px 0 16px; list-style: none; font-size: 13px; }
figure .legend { margin: 4px 0 0; }
.legend svg { width: 12px; height: 12px; margin-right: 6px; vertical-align: -1px; }
svg { display: block; width: 100%; height: auto; } .legend svg { display: inline; }
svg text { font: 12px system-ui, sans-serif; fill: var(--ink); }
svg .tick { fill: var(--soft); font-size: 11px; }
.grid { stroke: var(--rule); } .run { stroke: var(--ink); stroke-width: 1.5; opacity: .55; }
.outage { fill: var(--bad); opacity: .16; }
.stroke { fill: none; stroke-width: 2; stroke-linejoin: round; } .dashed { stroke-width: 1.3; stroke-dasharray: 4 3; }
${colours
  .map((name) => `.fill.${name}, .dot.${name} { fill: var(--${name}); } .stroke.${name} { stroke: var(--${name}); }`)
  .join('\n')}
@media print { body { max-width: none; } figure, tr { break-inside: avoid; } }
`;

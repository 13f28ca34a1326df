import { type Browser, chromium } from 'playwright-core';
import { chromiumPath } from '#chromium';
import { ofNode } from '../../harness/cluster.js';
import { originOf } from '../cluster.js';
import { patienceMs, roundMs } from '../plan.js';
import type { Load } from './load.js';
import { type Subscriber, subscribe } from './subscriber.js';

const tokenLifetimeMs = 120_000;

/** Runs each subscriber in its own Chromium page, with the SDK that the node serves and a token that it must keep renewing. */
export async function openPages({ cluster, report }: Load, subscribers: readonly Subscriber[]): Promise<Browser> {
  const browser = await chromium.launch({ executablePath: chromiumPath(), args: ['--disable-gpu'], timeout: patienceMs });
  const context = await browser.newContext({ ignoreHTTPSErrors: true, bypassCSP: true });
  const { admin } = await cluster.connect('reader');
  await context.exposeFunction('gateways', (rotation: number) => cluster.gateways(rotation));
  await context.exposeFunction('report', (lines: string) => lines.split('\n').forEach(report));
  await context.exposeFunction('issueToken', (readTopics: string[]) =>
    admin.issueToken({ readTopics, lifetimeMs: tokenLifetimeMs, limits: { consumerByteRate: 1 << 30, requestPercentage: 50 } }),
  );
  for (const [index, subscriber] of subscribers.entries()) {
    const page = await context.newPage();
    page.on('crash', () => report(`violation the page of ${subscriber.name} crashed`));
    page.on('pageerror', (error) => report(`violation uncaught error in ${subscriber.name}: ${error}`));
    await page.goto(`${originOf(ofNode(cluster.processes.nodes, 1))}/healthz`, { timeout: patienceMs });
    await page.evaluate(scriptOf(subscriber, index));
  }
  return browser;
}

const scriptOf = (subscriber: Subscriber, rotation: number) => `import('/sdk.js').then(({ connect }) => {
  const subscriber = ${JSON.stringify(subscriber)};
  const auth = { token: async () => (await issueToken(subscriber.topics)).token };
  const lines = [];
  setInterval(() => lines.length > 0 && report(lines.splice(0).join('\\n')), ${roundMs});
  const open = async (attempt) => connect(await gateways(${rotation} + attempt), { auth, connectTimeoutMs: ${patienceMs} });
  (${subscribe})(subscriber, open, (line) => lines.push(line.replaceAll('\\n', ' ')));
})`;

// Simulates the visitors of a shop, who click from page to page and then leave.
import { setTimeout as sleep } from 'node:timers/promises';
import { connect, defineTopic } from '@millrace/client';

/** The pages that a visitor may open next. @type {Record<string, string[]>} */
const links = {
  '/': ['/search', '/search', '/shoes', '/jackets', '/sale', '/help'],
  '/search': ['/shoes', '/shoes', '/jackets', '/search'],
  '/sale': ['/shoes', '/jackets'],
  '/shoes': ['/cart', '/search', '/jackets'],
  '/jackets': ['/cart', '/search', '/shoes'],
  '/cart': ['/checkout', '/'],
  '/checkout': ['/'],
  '/help': ['/'],
};

const client = await connect(process.env['GATEWAY'] ?? '127.0.0.1:9080');
const producer = client.producer();
const clicks = defineTopic('clicks');

/** @param {string} visitor */
async function browse(visitor) {
  for (;;) {
    await sleep(Math.random() * 15_000);
    let page = Math.random() < 0.7 ? '/' : '/sale';
    do {
      await producer.write({ topic: clicks, key: visitor, value: { page } });
      await sleep(200 + Math.random() * 1500);
      const next = links[page] ?? [];
      page = next[Math.floor(Math.random() * next.length)] ?? '/';
    } while (Math.random() < 0.72);
    await sleep(6000);
  }
}

console.log('300 visitors are browsing');
await Promise.all(Array.from({ length: 300 }, (_, index) => browse(`visitor-${index + 1}`)));

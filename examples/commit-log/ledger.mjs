// A ledger whose source of truth is a topic. A command is first appended to the log and then applied in the log's order, so every
// process reaches the same balances without locks. The local snapshot only saves time.
//
// Usage: node ledger.mjs deposit TO AMOUNT | transfer FROM TO AMOUNT | show [ENTRIES]
import { existsSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { connect, defineTopic } from '@millrace/client';

/** @typedef {{ from: string | undefined, to: string, amount: number }} Entry */

/** One partition gives the entries one order, and they never expire. @type {import('@millrace/client').DeclaredTopic<Entry>} */
const topic = defineTopic('ledger', { partitions: 1, configs: { 'retention.ms': '-1' } });
const snapshotFile = 'ledger.json';

class Ledger {
  /** @type {Map<string, number>} */
  balances = new Map();
  nextOffset = 0;
  wasAccepted = true;

  /** This must depend on nothing but the entries: no clock, no randomness. */
  apply(/** @type {Entry} */ { from, to, amount }, /** @type {number} */ offset) {
    const balanceOf = (/** @type {string} */ name) => this.balances.get(name) ?? 0;
    this.nextOffset = offset + 1;
    this.wasAccepted = amount > 0 && (from === undefined || balanceOf(from) >= amount);
    if (!this.wasAccepted) return;
    if (from !== undefined) this.balances.set(from, balanceOf(from) - amount);
    this.balances.set(to, balanceOf(to) + amount);
  }

  load() {
    if (!existsSync(snapshotFile)) return;
    const { balances, nextOffset } = JSON.parse(readFileSync(snapshotFile, 'utf8'));
    this.balances = new Map(balances);
    this.nextOffset = nextOffset;
  }

  /** Saves the balances and their offset in one atomic step. */
  save() {
    const draft = `${snapshotFile}.${process.pid}`;
    writeFileSync(draft, JSON.stringify({ balances: [...this.balances], nextOffset: this.nextOffset }));
    renameSync(draft, snapshotFile);
  }
}

const [command = 'show', ...args] = process.argv.slice(2);
const client = await connect(process.env['GATEWAY'] ?? '127.0.0.1:9080');
await client.admin.ensureTopic(topic);

const ledger = new Ledger();
const isHistory = command === 'show' && args.length > 0;
if (!isHistory) ledger.load();

/** Appends the command, and returns the offset after it. */
async function append() {
  const [from, to = '', amount] = command === 'deposit' ? [undefined, ...args] : args;
  const { offset } = await client.producer().send({ topic, value: { from, to, amount: Number(amount) } });
  return Number(offset) + 1;
}

let end = {};
if (command !== 'show') end = { endOffset: await append() };
else if (isHistory) end = { endOffset: Number(args[0]) };

const startOffset = ledger.nextOffset;
const entries = client.read({ topic, partition: 0, from: { offset: startOffset }, ...end });
for await (const { value, offset } of entries) ledger.apply(value, offset);
if (!isHistory) ledger.save();
await client.close();

const balances = [...ledger.balances].map((row) => row.join(' ')).join(', ');
const result = command === 'show' || ledger.wasAccepted ? balances : 'rejected';
console.log(`  ${[command, ...args].join(' ')}: ${result} (entries replayed: ${ledger.nextOffset - startOffset})`);

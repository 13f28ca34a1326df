import { createInterface } from 'node:readline';

/**
 * The driver side of the protocol of test/support/driver.mjs: reads one JSON line with a command name and arguments, and
 * writes one line in response.
 * @param {Readonly<Record<string, (args: any) => unknown>>} commands
 */
export async function respondToAll(commands) {
  for await (const line of createInterface({ input: process.stdin })) {
    const [name, args] = JSON.parse(line);
    const response = JSON.stringify(await responseOrError(commands, name, args), (_, value) =>
      typeof value === 'bigint' ? Number(value) : value,
    );
    process.stdout.write(`${response}\n`);
  }
  process.exit(0);
}

/** @param {Readonly<Record<string, (args: any) => unknown>>} commands @param {string} name @param {any} args */
async function responseOrError(commands, name, args) {
  try {
    const command = commands[name];
    if (command === undefined) throw new Error(`unknown command ${name}`);
    return { result: (await command(args)) ?? null };
  } catch (error) {
    return { error: describeError(error) };
  }
}

/**
 * Flattens an error and its causes, because clients wrap the broker's error.
 * @param {any} error
 * @returns {string}
 */
function describeError(error) {
  const inner = [...(error?.errors ?? []), ...(error?.cause === undefined ? [] : [error.cause])].map(describeError);
  return [`${error?.type ?? error?.apiId ?? error?.code ?? ''} ${error?.message ?? error}`, ...inner].join(' / ');
}

/** Produces consecutive numbers as record values, five at a time, until `end` is called. */
export class Numbers {
  /** @type {[number, number][]} */
  acks = [];
  #isEnding = false;
  #ended;

  /** @param {(values: string[]) => Promise<number>} send resolves with the offset of the first value */
  constructor(send) {
    this.#ended = this.#produce(send);
    // `end` reports any failure.
    this.#ended.catch(() => undefined);
  }

  /** @param {(values: string[]) => Promise<number>} send */
  async #produce(send) {
    for (let number = 0; !this.#isEnding; number += 5) {
      const numbers = [0, 1, 2, 3, 4].map((more) => number + more);
      const base = await send(numbers.map(String));
      for (const [index, each] of numbers.entries()) this.acks.push([each, base + index]);
      await new Promise((resolve) => setTimeout(resolve, 10));
    }
  }

  async end() {
    this.#isEnding = true;
    await this.#ended;
    return this.acks;
  }
}

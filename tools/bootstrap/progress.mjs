// Shows the running build steps on stderr, because stdout belongs to the tool that runs afterwards. A terminal gets one line
// that is redrawn every second. A log gets a line per step every ten seconds.

const lineEveryMs = 10_000;
const redrawEveryMs = 1_000;
const clearLine = '\r\x1b[K';

/** @type {Set<Progress>} */
const running = new Set();

/** The progress of one step, shown from construction until `end`. */
export class Progress {
  /** What the step is doing now, if it can tell. */
  detail = '';
  #name;
  #output;
  #startedMs = performance.now();
  #timer;

  /** @param {string} name @param {{ write(text: string): unknown, isTTY?: boolean, columns?: number }} [output] */
  constructor(name, output = process.stderr) {
    this.#name = name;
    this.#output = output;
    running.add(this);
    this.#show();
    this.#timer = setInterval(() => this.#show(), output.isTTY ? redrawEveryMs : lineEveryMs);
  }

  /** @param {'done' | 'failed'} outcome */
  end(outcome) {
    clearInterval(this.#timer);
    running.delete(this);
    this.detail = outcome;
    this.#output.write(`${this.#output.isTTY ? clearLine : ''}${this.#text()}\n`);
    if (this.#output.isTTY) this.#show();
  }

  #text() {
    const seconds = Math.round((performance.now() - this.#startedMs) / 1000);
    return `${this.#name} … ${seconds} s${this.detail === '' ? '' : `, ${this.detail}`}`;
  }

  #show() {
    const { isTTY, columns } = this.#output;
    // A line that wraps could not be redrawn.
    const all = [...running].map((step) => step.#text()).join(' | ');
    this.#output.write(isTTY ? `${clearLine}${all.slice(0, (columns || 80) - 1)}` : `${this.#text()}\n`);
  }
}

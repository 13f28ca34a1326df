import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { Readable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { fileURLToPath } from 'node:url';

export const main = fileURLToPath(new URL('../../../../dist/cli/main.js', import.meta.url));

/**
 * @typedef {object} Ended
 * @property {number | null} code The exit code, or null if the process was killed.
 * @property {readonly string[]} acks The complete lines of stdout.
 * @property {string} stderr
 */

/** A running `millrace log append` process that is fed lines until it exits or is killed. */
export class AppendProcess {
  #child;
  #out = '';
  #stderr = '';
  /** @type {Promise<number | null>} */
  #closed;

  /** @param {readonly string[]} args */
  constructor(args) {
    this.#child = spawn(process.execPath, [main, 'log', 'append', ...args], { stdio: ['pipe', 'pipe', 'pipe'] });
    this.#closed = once(this.#child, 'close').then(([code]) => code);
    this.#child.stdin.on('error', () => undefined);
    this.#child.stdout.setEncoding('latin1').on('data', (text) => {
      this.#out += text;
    });
    this.#child.stderr.setEncoding('utf8').on('data', (text) => {
      this.#stderr += text;
    });
  }

  get hasAcked() {
    return this.#out !== '';
  }

  /**
   * Writes chunks to stdin as fast as the process reads them, until it exits or the chunks run out.
   * @param {Iterable<string>} chunks
   */
  async feed(chunks) {
    const feeding = new AbortController();
    // A pipeline with `end: false` may not notice that its target closed, and here the process is expected to die.
    this.#closed.finally(() => feeding.abort());
    const options = { end: false, signal: feeding.signal };
    await pipeline(Readable.from(chunks), this.#child.stdin, options).catch(() => undefined);
  }

  endInput() {
    this.#child.stdin.end();
  }

  /** @param {'SIGKILL' | 'SIGINT'} signal */
  signal(signal) {
    this.#child.kill(signal);
  }

  /**
   * Waits for the process and its pipes to close, and returns its exit code and output.
   * @param {number} hangMs
   * @returns {Promise<Ended>}
   */
  async ended(hangMs) {
    const limit = setTimeout(() => {
      this.#stderr += `the process did not exit within ${hangMs} ms\n`;
      this.#child.kill('SIGKILL');
    }, hangMs);
    const code = await this.#closed;
    clearTimeout(limit);
    const lines = this.#out.split('\n');
    // After the last newline there is either nothing or a partial line.
    lines.pop();
    return { code, acks: lines, stderr: this.#stderr };
  }
}

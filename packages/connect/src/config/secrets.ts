// References to secrets in settings, and their removal from everything that the worker shows.

import { readFile, stat } from 'node:fs/promises';
import type { Logger } from '../api/connector.js';
import type { AccessPolicy } from '../security/access.js';

/** What Kafka shows in place of a password. */
export const hiddenText = '[hidden]';

const referencePattern = /\$\{(env|file):([^{}]+)\}/g;
/** Matches the password and the host of a URL together, because the password ends at the last "@" before the path. */
const passwordAndHost = /(:\/\/[^\s/:@]*:)([^\s/]+)/g;
const secretParameter = /([?&](?:password|token|secret|api_?key)=)([^&\s]+)/gi;
const fileSizeMax = 1024 * 1024;
/** Limits for one configuration: the number of references to secrets, and the total length of their values. */
const referenceCountMax = 100;
const referencedLengthMax = 64 * 1024;
/**
 * The most strings that are redacted for one configuration, counting each escaped form and part of a secret. Every message is
 * searched for all of them.
 */
const formCountMax = 1_000;

/** A setting as responses show it. References stay visible, because they say only where a secret is. */
export function shownValue(text: string, isSecret: boolean): string {
  const hide = (secret: string) => (secret.replace(referencePattern, '') === '' ? secret : hiddenText);
  return isSecret ? hide(text) : replaceUrlPasswords(text, hide);
}

function replaceUrlPasswords(text: string, replace: (password: string) => string): string {
  return text
    .replace(passwordAndHost, (whole, before: string, rest: string) => {
      const end = rest.lastIndexOf('@');
      return end > 0 ? before + replace(rest.slice(0, end)) + rest.slice(end) : whole;
    })
    .replace(secretParameter, (_, before: string, password: string) => before + replace(password));
}

/**
 * Throws unless the setting is a secret one, because other settings could copy the value into records or topic names. Also throws
 * if a reference is in the host of a URL, which appears in errors and DNS queries.
 */
function checkPlacement(text: string, isSecret: boolean): void {
  if (!isSecret)
    throw new Error('on a secured cluster, only a secret setting such as a password can have a reference; write the value');
  // Try two values for the references. If the URL without its path and query differs, a reference is in that part.
  const [first, second] = ['1', '2'].map((value) => {
    const url = text.replace(referencePattern, value);
    return URL.canParse(url) && /^https?:/.test(new URL(url).protocol) ? new URL('/', url).href : '';
  });
  if (first !== second) throw new Error('on a secured cluster, a reference can be a whole URL, or part of its path or query');
}

/** The secrets of one configuration. */
export class Secrets {
  readonly #access: AccessPolicy;
  readonly #values = new Set<string>();
  #referenceCount = 0;
  #referencedLength = 0;

  constructor(access: AccessPolicy) {
    this.#access = access;
  }

  /** Replaces the references in a setting. Every referenced value counts as a secret. */
  async resolve(text: string, isSecret: boolean): Promise<string> {
    const values: string[] = [];
    for (const [, provider, location = ''] of text.matchAll(referencePattern)) {
      if (++this.#referenceCount > referenceCountMax) throw new Error(`a configuration can have ${referenceCountMax} references`);
      const value = provider === 'env' ? this.#access.variable(location) : await this.#readFile(location);
      if (this.#access.isSecured) checkPlacement(text, isSecret);
      this.#referencedLength += value.length;
      if (this.#referencedLength > referencedLengthMax)
        throw new Error(`the references of a configuration can stand for ${referencedLengthMax} characters`);
      values.push(value);
    }
    for (const value of values) this.#add(value);
    const resolved = text.replace(referencePattern, () => values.shift() ?? '');
    replaceUrlPasswords(resolved, (password) => {
      this.#add(password);
      return password;
    });
    if (isSecret) this.#add(resolved);
    return resolved;
  }

  redact(text: string): string {
    if (this.#values.size === 0) return text;
    const longestFirst = [hiddenText, ...this.#values]
      .filter((value) => text.includes(value))
      .sort((a, b) => b.length - a.length);
    return longestFirst.reduce((pieces, value) => pieces.flatMap((piece) => piece.split(value)), [text]).join(hiddenText);
  }

  /** Adds a secret to redact, with its escaped forms and its parts. An error may quote only the token of "Bearer TOKEN". */
  #add(secret: string): void {
    const parts = secret.split(/[\s,:|?&=]+/).filter((part) => part.length >= 8);
    const escaped = [JSON.stringify(secret).slice(1, -1), encodeURIComponent(secret)];
    for (const form of [secret, secret.trim(), ...escaped, ...parts, secret.toLowerCase()]) {
      if (this.#values.size === formCountMax) throw new Error(`the secrets of a configuration can have ${formCountMax} parts`);
      if (form !== '') this.#values.add(form);
    }
  }

  /** Reads a secret from a file. The location `PATH` means the whole file, and `PATH:KEY` means its line `KEY=value`. */
  async #readFile(location: string): Promise<string> {
    const [path = '', key] = location.split(':');
    const real = await this.#access.secretPath(path);
    const stats = await stat(real);
    if (!stats.isFile() || stats.size > fileSizeMax) throw new Error(`${path} must be a regular file of at most 1 MiB`);
    const content = await readFile(real, 'utf8');
    if (key === undefined) return content.replace(/\r?\n$/, '');
    const value = [...content.matchAll(/^([^=\n\r\u2028\u2029]*)=[ \t]*(.*)/gm)].find(([, name]) => name?.trim() === key)?.[2];
    if (value === undefined) throw new Error(`${path} has no line that starts with ${key}=`);
    return value;
  }
}

export function redactingLogger(log: Logger, subject: string, secrets: Secrets): Logger {
  return {
    info: (message) => log.info(`${subject}: ${secrets.redact(message)}`),
    warn: (message) => log.warn(`${subject}: ${secrets.redact(message)}`),
  };
}

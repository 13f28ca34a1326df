/**
 * Malformed input, or a value that cannot be encoded. This is the only error that the codec throws. For a request it is the
 * client's fault and closes the connection. For a response it is a broker bug.
 */
export class CodecError extends Error {
  override readonly name = 'CodecError';
  readonly reason: string;
  /** The byte position in the input or output at which the error was detected. */
  readonly position: number;
  #path = '';
  /** The message's name and version, such as `Fetch request v12`. */
  messageName = '';

  constructor(reason: string, position: number) {
    super();
    this.reason = reason;
    this.position = position;
  }

  /** The path from the message to the field, such as `topics[3].name`. */
  get path(): string {
    return this.#path;
  }

  override get message(): string {
    const at = this.#path === '' ? '' : ` ${this.#path}`;
    return `${this.messageName}${at}: ${this.reason}, at byte ${this.position}`;
  }

  /**
   * Prepends a field name or array index to the path. The path is built while the error unwinds, so successful decoding
   * does not track it.
   */
  prependPath(segment: string | number): void {
    const separator = this.#path === '' || this.#path.startsWith('[') ? '' : '.';
    this.#path = `${typeof segment === 'number' ? `[${segment}]` : segment}${separator}${this.#path}`;
  }
}

/**
 * For use in a catch block: prepends this level's field name or index to a `CodecError` and returns the error for
 * rethrowing.
 */
export function withPath(error: unknown, segment: string | number): unknown {
  if (error instanceof CodecError) error.prependPath(segment);
  return error;
}

// Splits the bytes that the file source has read into lines. A line above `max.line.bytes` is cut into several pieces, between
// UTF-8 characters.

export interface Line {
  readonly bytes: Buffer;
  /** True for each piece of an overlong line except the last. */
  readonly continues: boolean;
}

export const newlineByte = 0x0a;
const carriageReturn = 0x0d;
const lineCountMax = 8_192;

/**
 * Splits off whole lines, and returns how many bytes they took. With `isFinal`, the rest counts as a line even without a newline.
 */
export function splitLines(
  chunk: Buffer,
  lineSizeMax: number,
  isFinal: boolean,
): { readonly lines: readonly Line[]; readonly size: number } {
  const lines: Line[] = [];
  let start = 0;
  while (lines.length < lineCountMax) {
    // A writer without O_APPEND leaves a hole of zeros when its file is truncated.
    while (chunk[start] === 0) start++;
    const newline = chunk.indexOf(newlineByte, start);
    const rawEnd = newline < 0 ? chunk.length : newline;
    const end = rawEnd > start && chunk[rawEnd - 1] === carriageReturn ? rawEnd - 1 : rawEnd;
    if (end - start > lineSizeMax) {
      const cut = characterStart(chunk, start + lineSizeMax);
      lines.push({ bytes: chunk.subarray(start, cut), continues: true });
      start = cut;
    } else if (newline >= 0 || (isFinal && start < chunk.length)) {
      lines.push({ bytes: chunk.subarray(start, end), continues: false });
      start = Math.min(rawEnd + 1, chunk.length);
    } else {
      break;
    }
  }
  return { lines, size: start };
}

/** Moves back over the at most three continuation bytes of a UTF-8 character. */
function characterStart(chunk: Buffer, position: number): number {
  let start = position;
  while (position - start < 3 && ((chunk[start] ?? 0) & 0xc0) === 0x80) start--;
  return start;
}

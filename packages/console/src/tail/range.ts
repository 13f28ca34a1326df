/** The rows to render in a virtual list with a fixed row height, and the pixel offset of the first one. */
export interface Range {
  readonly from: number;
  /** Exclusive end row. */
  readonly to: number;
  readonly top: number;
}

export interface Viewport {
  readonly scrollTop: number;
  readonly height: number;
}

/** Extra rows rendered beyond each edge, so that fast scrolling shows no gaps. */
const overscan = 10;

export function rangeOf(first: number, end: number, rowHeight: number, { scrollTop, height }: Viewport): Range {
  const count = end - first;
  const at = Math.min(count, Math.max(0, Math.floor(scrollTop / rowHeight) - overscan));
  const to = Math.min(count, Math.ceil((scrollTop + height) / rowHeight) + overscan);
  return { from: first + at, to: first + Math.max(at, to), top: at * rowHeight };
}

/** The scroll position that makes a row fully visible with the least movement. */
export function scrollToRow(number: number, first: number, rowHeight: number, { scrollTop, height }: Viewport): number {
  const top = (number - first) * rowHeight;
  if (top < scrollTop) return top;
  return top + rowHeight > scrollTop + height ? top + rowHeight - height : scrollTop;
}

// Files that may exceed the general line limit, each with its own limit. Every entry needs a comment on why the file cannot
// be split.
export const fileSizes: ReadonlyMap<string, number> = new Map<string, number>([]);

// PostgreSQL's text formats for arrays and hstore.

type Item = string | null;

/** Splits text into quoted and bare items, skipping the `separators` between them. A bare item ends at a comma. */
function splitItems(text: string, separators: string): Item[] {
  const items: Item[] = [];
  for (let index = 0; index < text.length; index++) {
    if (separators.includes(text.charAt(index))) continue;
    const start = index;
    if (text[start] === '"') {
      for (index++; index < text.length && text[index] !== '"'; index++) if (text[index] === '\\') index++;
      items.push(text.slice(start + 1, index).replace(/\\(.)/g, '$1'));
    } else {
      while (index < text.length && text[index] !== ',') index++;
      const item = text.slice(start, index);
      items.push(item === 'NULL' ? null : item);
    }
  }
  return items;
}

const quoteItem = (item: Item) => (item === null ? 'NULL' : `"${item.replace(/["\\]/g, '\\$&')}"`);

/** Parses an array. Returns undefined if it has several dimensions, or a lower bound other than 1, as in `[0:1]={a,b}`. */
export function parseArray(text: string): Item[] | undefined {
  return text.startsWith('[') || text.startsWith('{{') ? undefined : splitItems(text.slice(1, -1), ',');
}

export function formatArray(items: readonly Item[]): string {
  return `{${items.map(quoteItem).join(',')}}`;
}

export function hstoreToJson(text: string): string {
  const items = splitItems(text, '=>, ').map((item) => JSON.stringify(item));
  const pairs = Array.from({ length: items.length / 2 }, (_, pair) => `${items[2 * pair]}:${items[2 * pair + 1]}`);
  return `{${pairs.join(',')}}`;
}

export function formatHstore(pairs: object): string {
  return Object.entries(pairs)
    .map(([key, value]) => `${quoteItem(key)}=>${quoteItem(value === null ? null : String(value))}`)
    .join(',');
}

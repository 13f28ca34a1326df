// Reads the two XML documents that the client meets: errors and listings. Their elements have no attributes, and none
// contains another of the same name.

const entities: Readonly<Record<string, string>> = { amp: '&', lt: '<', gt: '>', quot: '"', apos: "'" };

/** The raw content of each element with this name. */
export function elementsOf(xml: string, name: string): string[] {
  const [, ...starts] = xml.split(`<${name}>`);
  return starts.flatMap((rest) => rest.split(`</${name}>`, 2).slice(0, -1));
}

/** The text of the first element with this name. */
export function textOf(xml: string, name: string): string | undefined {
  return elementsOf(xml, name)[0]?.replace(/&(#?\w+);/g, (reference, entity: string) =>
    entity.startsWith('#') ? String.fromCodePoint(Number(`0${entity.slice(1)}`)) : (entities[entity] ?? reference),
  );
}

export function isErrorDocument(body: Buffer): boolean {
  return /^\s*(<\?xml[^>]*>\s*)?<Error[\s>]/.test(body.toString('latin1', 0, 1024));
}

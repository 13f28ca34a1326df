/** Markup has a different type from text, so that text from a file is always escaped. */
export interface Markup {
  readonly html: string;
}
export type Content = string | number | Markup | readonly Content[];
type Attributes = Readonly<Record<string, string | number | undefined>>;

const voidElements = new Set(['meta', 'line', 'rect', 'circle', 'path']);

/** Creates an HTML or SVG element. */
export function tag(name: string, attributes: Attributes, ...content: readonly Content[]): Markup {
  const given = Object.entries(attributes).filter(([, value]) => value !== undefined);
  const written = given.map(([key, value]) => ` ${key}="${escaped(typeof value === 'number' ? rounded(value) : String(value))}"`);
  const openTag = `<${name}${written.join('')}>`;
  return {
    html: voidElements.has(name) && content.length === 0 ? openTag.replace(/>$/, '/>') : `${openTag}${textOf(content)}</${name}>`,
  };
}

/** Secondary text, in a softer colour. */
export const soft = (text: string, name = 'div') => tag(name, { class: 'soft' }, text);

export function textOf(content: Content): string {
  if (typeof content === 'string') return escaped(content);
  if (typeof content === 'number') return rounded(content);
  return 'html' in content ? content.html : content.map(textOf).join('');
}

/** Rounds a drawing coordinate to a hundredth of a pixel. */
function rounded(value: number): string {
  return String(Math.round(value * 100) / 100);
}

function escaped(text: string): string {
  return text.replace(/[&<>"]/g, (character) => ({ '&': '&amp;', '<': '&lt;', '>': '&gt;' })[character] ?? '&quot;');
}

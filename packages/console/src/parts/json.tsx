import { jsonTokens } from '../format/json-tokens.js';

/** JSON text with syntax highlighting. */
export function Json({ source }: { readonly source: string }) {
  return (
    <>
      {jsonTokens(source).map(({ kind, text }, index) =>
        kind === 'plain' ? (
          text
        ) : (
          <span key={index} class={`json-${kind}`}>
            {text}
          </span>
        ),
      )}
    </>
  );
}

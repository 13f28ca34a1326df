/** Column headings of a table. `isNumber` aligns them with right-aligned cells. */
export function Headings({ names, isNumber = false }: { readonly names: readonly string[]; readonly isNumber?: boolean }) {
  return (
    <>
      {names.map((name) => (
        <th key={name} scope="col" class={isNumber ? 'number' : undefined}>
          {name}
        </th>
      ))}
    </>
  );
}

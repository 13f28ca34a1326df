import { formatNames } from '@millrace/client/internal/registry/display';
import { useSignal } from '@preact/signals';
import { registry } from '../live/schemas.js';
import { Empty, LoadStatus } from '../parts/basics.js';
import { LinkCell, NumberCells, numeric, Table } from '../parts/table.js';
import { FilterField, FilterHint } from './filter.js';
import { useLoaded } from './use-loaded.js';

/** Each row fetches its own latest version, because the schemas of all subjects could be many megabytes. */
const shownMax = 50;

export function SchemasView() {
  const subjects = useLoaded(() => registry().listSubjects(), []);
  const filter = useSignal('');
  return (
    <section aria-labelledby="schemas-title">
      <div class="bar">
        <h1 id="schemas-title">Schemas</h1>
        <FilterField what="subjects" placeholder="Filter by subject" filter={filter} />
      </div>
      <LoadStatus loaded={subjects} what="subjects" />
      {subjects.is === 'ready' && <SubjectList subjects={subjects.value} filter={filter.value} />}
    </section>
  );
}

function SubjectList({ subjects, filter }: { readonly subjects: readonly string[]; readonly filter: string }) {
  if (subjects.length === 0)
    return (
      <Empty title="No schemas yet">
        <p>Point a serializer at {location.origin}/registry, or register a file.</p>
        <pre>millrace schema register orders-value order.avsc</pre>
      </Empty>
    );
  const matching = subjects.filter((subject) => subject.toLowerCase().includes(filter.trim().toLowerCase()));
  if (matching.length === 0) return <Empty title={`No subject contains “${filter}”`} />;
  return (
    <>
      <Table label="Subjects" columns={['Subject', 'Format', numeric('Latest version', 'Schema ID')]}>
        {matching.slice(0, shownMax).map((subject) => (
          <SubjectRow key={subject} subject={subject} />
        ))}
      </Table>
      <FilterHint total={matching.length} shownMax={shownMax} />
    </>
  );
}

function SubjectRow({ subject }: { readonly subject: string }) {
  const loaded = useLoaded(() => registry().getVersion(subject), [subject]);
  const latest = loaded.is === 'ready' ? loaded.value : undefined;
  return (
    <tr>
      <LinkCell to={{ view: 'subject', subject }} text={subject} />
      <td>{latest ? formatNames[latest.type] : '–'}</td>
      <NumberCells of={[latest?.version ?? '–', latest?.id ?? '–']} />
    </tr>
  );
}

import { formatNames } from '@millrace/client/internal/registry/display';
import { useSignal } from '@preact/signals';
import { useRef } from 'preact/hooks';
import { count } from '../format/numbers.js';
import { registry } from '../live/schemas.js';
import { Empty, Headings, Loading } from '../parts/basics.js';
import { hashOf } from '../route.js';
import { useActions } from './context.js';
import { useLoaded } from './use-loaded.js';

/** Each row fetches its own latest version, because the schemas of all subjects could be many megabytes. */
const shownMax = 50;

export function SchemasView() {
  const subjects = useLoaded(() => registry().listSubjects(), []);
  const filter = useSignal('');
  const field = useRef<HTMLInputElement>(null);
  useActions({ find: () => field.current?.focus() });
  return (
    <section aria-labelledby="schemas-title">
      <div class="bar">
        <h1 id="schemas-title">Schemas</h1>
        <input
          ref={field}
          type="search"
          aria-label="Filter subjects"
          placeholder="Filter by subject"
          value={filter.value}
          onInput={(event) => (filter.value = event.currentTarget.value)}
        />
      </div>
      {subjects.is === 'loading' && <Loading what="subjects" />}
      {subjects.is === 'failed' && (
        <Empty title="Failed to load the subjects" isAlert>
          <p>{subjects.why}</p>
        </Empty>
      )}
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
      <div class="scroll">
        <table aria-label="Subjects">
          <thead>
            <tr>
              <Headings names={['Subject', 'Format']} />
              <Headings names={['Latest version', 'Schema ID']} isNumber />
            </tr>
          </thead>
          <tbody>
            {matching.slice(0, shownMax).map((subject) => (
              <SubjectRow key={subject} subject={subject} />
            ))}
          </tbody>
        </table>
      </div>
      {matching.length > shownMax && (
        <p class="muted">{`Showing the first ${shownMax} of ${count(matching.length)}. Use the filter to find the others.`}</p>
      )}
    </>
  );
}

function SubjectRow({ subject }: { readonly subject: string }) {
  const loaded = useLoaded(() => registry().getVersion(subject), [subject]);
  const latest = loaded.is === 'ready' ? loaded.value : undefined;
  return (
    <tr>
      <th scope="row">
        <a href={hashOf({ view: 'subject', subject })}>{subject}</a>
      </th>
      <td>{latest ? formatNames[latest.type] : '–'}</td>
      <td class="number">{latest?.version ?? '–'}</td>
      <td class="number">{latest?.id ?? '–'}</td>
    </tr>
  );
}

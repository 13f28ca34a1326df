import { diffSchemas, formatNames, schemaText } from '@millrace/client/internal/registry/display';
import type { SchemaVersion } from '@millrace/client/registry';
import { useSignal } from '@preact/signals';
import { useMemo } from 'preact/hooks';
import { count } from '../format/numbers.js';
import { registry } from '../live/schemas.js';
import { Fact, LoadStatus, Options } from '../parts/basics.js';
import { Diff, Json } from '../parts/json.js';
import { hashOf } from '../route.js';
import { useLoaded } from './use-loaded.js';

const linesMax = 10_000;

async function loadVersions(subject: string, version: number | undefined, otherVersion: number | undefined) {
  const client = registry();
  const [shown, other, compatibility, mode] = await Promise.all([
    client.getVersion(subject, version),
    otherVersion === undefined ? undefined : client.getVersion(subject, otherVersion),
    client.getCompatibility(subject),
    client.getMode(subject),
  ]);
  return { shown, other, compatibility, mode };
}

export function SubjectView({ subject }: { readonly subject: string }) {
  const version = useSignal<number | undefined>(undefined);
  const otherVersion = useSignal<number | undefined>(undefined);
  const listed = useLoaded(() => registry().listVersions(subject), []);
  const loaded = useLoaded(() => loadVersions(subject, version.value, otherVersion.value), [version.value, otherVersion.value]);
  const versions = listed.is === 'ready' ? listed.value : [];
  return (
    <section aria-labelledby="subject-title">
      <div class="bar">
        <h1 id="subject-title">{subject}</h1>
        <span class="grow" />
        <VersionChoice label="Show" unset="Latest version" versions={versions} chosen={version} />
        <VersionChoice label="Compare with" unset="Nothing" versions={versions} chosen={otherVersion} />
      </div>
      <LoadStatus
        loaded={loaded}
        what="schema"
        next={
          <>
            Go to the <a href="#/schemas">list of subjects</a>.
          </>
        }
      />
      {loaded.is === 'ready' && <Version {...loaded.value} />}
    </section>
  );
}

interface VersionChoiceProps {
  readonly label: string;
  /** The text of the option that chooses no version. */
  readonly unset: string;
  readonly versions: readonly number[];
  readonly chosen: { value: number | undefined };
}

function VersionChoice({ label, unset, versions, chosen }: VersionChoiceProps) {
  return (
    <label>
      <span class="muted">{label} </span>
      <select value={chosen.value ?? ''} onChange={(event) => (chosen.value = Number(event.currentTarget.value) || undefined)}>
        <option value="">{unset}</option>
        <Options of={versions.toReversed().map((version) => [version, `Version ${version}`] as const)} />
      </select>
    </label>
  );
}

function Version({ shown, other, compatibility, mode }: Awaited<ReturnType<typeof loadVersions>>) {
  const text = schemaText(shown);
  return (
    <>
      <dl class="facts">
        <Fact name="Format" value={formatNames[shown.type]} />
        <Fact name="Version" value={shown.version} />
        <Fact name="Schema ID" value={shown.id} />
        <Fact name="Compatibility" value={compatibility} />
        <Fact name="Mode" value={mode} />
        {shown.references.map(({ name, subject, version }) => (
          <Fact
            key={name}
            name={`Reference ${name}`}
            value={<a href={hashOf({ view: 'subject', subject })}>{`${subject}, version ${version}`}</a>}
          />
        ))}
      </dl>
      {other ? (
        <Changes before={other} after={shown} />
      ) : (
        <pre class="schema">{shown.type === 'PROTOBUF' ? text : <Json source={text} />}</pre>
      )}
    </>
  );
}

function Changes({ before, after }: { readonly before: SchemaVersion; readonly after: SchemaVersion }) {
  const lines = useMemo(() => diffSchemas(before, after), [before.id, after.id]);
  const countOf = (wanted: string) => count(lines.filter(({ mark }) => mark === wanted).length);
  return (
    <>
      <p class="muted">
        {`Lines changed from version ${before.version} to version ${after.version}: ${countOf('+')} added, ${countOf('-')} removed.`}
        {lines.length > linesMax && ` Showing the first ${count(linesMax)} lines; millrace schema diff prints all.`}
      </p>
      <Diff lines={lines.slice(0, linesMax)} />
    </>
  );
}

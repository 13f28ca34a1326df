import { basename } from 'node:path';
import { type LoadResult, resultSchema } from '../../load/result.js';
import { comparisonTable, differencesOf, problemsOf, warningsOf } from '../../load/summary.js';
import { parseJson } from '../../rpc/schema.js';
import { jsonOption } from '../client/bootstrap.js';
import { printable } from '../client/columns.js';
import { readFileOfOption } from '../client/secrets.js';
import { defineCommand } from '../command.js';
import { clusterOptions, testOf, testOptions, withCluster, workloadOptions } from '../load/options.js';
import {
  checkWritable,
  interruption,
  jsonText,
  resultText,
  runWithProgress,
  tableText,
  verdictOf,
  writePage,
} from '../load/output.js';
import { UsageError } from '../usage-error.js';

const htmlOption = { html: { kind: 'text', value: 'FILE', help: 'write a self-contained HTML report to this file' } } as const;

export const command = defineCommand({
  summary: 'Load-test a running Millrace, Apache Kafka or Redpanda cluster, on topics that it creates and deletes',
  example: 'millrace load --rate 1000 --duration 2 --warmup 1 --record-size 100',
  options: { ...clusterOptions, ...workloadOptions, ...testOptions, ...jsonOption, ...htmlOption },
  sections: [
    { title: 'Cluster', options: Object.keys(clusterOptions) },
    { title: 'Workload', options: Object.keys(workloadOptions) },
    { title: 'Test and result', options: [...Object.keys(testOptions), 'json', 'html'] },
  ],
  run({ options }, terminal) {
    const test = testOf(options);
    if (options.html !== undefined) checkWritable(options.html);
    return withCluster(options, terminal, async (cluster) => {
      const result = await runWithProgress({ ...cluster, ...test, signal: interruption(terminal) }, terminal);
      if (result === undefined) return 'failed';
      terminal.out(options.json ? jsonText(result) : resultText(result));
      if (options.html !== undefined) writePage(options.html, [result], terminal);
      return verdictOf(result, terminal);
    });
  },
});

export const loadCompare = defineCommand({
  summary: 'Compare results that millrace load --json has printed',
  example: 'millrace load compare kafka.json millrace.json --html compared.html',
  positionals: [{ name: 'FILE', help: 'one or more results', isRepeated: true }],
  options: htmlOption,
  run({ options: { html }, positionals: files }, terminal) {
    if (html !== undefined) checkWritable(html);
    const read = files.map(readResult);
    const isAmbiguous = new Set(read.map(({ label }) => label)).size < read.length;
    const results = read.map((result, index) =>
      isAmbiguous ? { ...result, label: basename(files[index] ?? '', '.json') } : result,
    );
    const warnings = results.flatMap((result) =>
      [...problemsOf(result), ...warningsOf(result)].map((warning) => printable(`${result.label}: ${warning}`)),
    );
    terminal.out(
      `${tableText(comparisonTable(results))}${[...differencesOf(results), ...warnings].join('\n')}`.replace(/\n{0,2}$/, '\n'),
    );
    if (html !== undefined) writePage(html, results, terminal);
    return 'done';
  },
});

function readResult(file: string): LoadResult {
  const result = parseJson(resultSchema, Buffer.from(readFileOfOption('millrace load compare', file)));
  if (result === undefined) throw new UsageError(`${file} is not a result of millrace load --json`);
  return result;
}

// A real Prometheus server that scrapes nodes every second and evaluates alert rules.
import { spawn } from 'node:child_process';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { reserveHost } from './cluster-process.mjs';

/**
 * @typedef {object} Rule
 * @property {string} name
 * @property {string} query
 * @property {'ok' | 'err' | 'unknown'} health
 * @property {'inactive' | 'pending' | 'firing'} state
 * @property {string} [lastError]
 */

/**
 * @typedef {{ readonly metric: Readonly<Record<string, string>>, readonly value: readonly [time: number, value: string] }} Series
 */

/** The text of examples/alerts.yml. */
export const shippedRules = () => readFileSync(new URL('../../examples/alerts.yml', import.meta.url), 'utf8');

/**
 * @param {string} folder Receives the settings and the data.
 * @param {readonly string[]} targets
 * @param {object} [options]
 * @param {string} [options.rules]
 * @param {object} [options.scrape] Further settings of the scrape job, such as those for TLS.
 */
export async function startPrometheus(folder, targets, { rules = shippedRules(), scrape = {} } = {}) {
  const settings = {
    global: { scrape_interval: '1s', evaluation_interval: '1s' },
    rule_files: ['alerts.yml'],
    scrape_configs: [{ job_name: 'millrace', static_configs: [{ targets }], ...scrape }],
  };
  mkdirSync(folder, { recursive: true });
  writeFileSync(join(folder, 'alerts.yml'), rules);
  // JSON is valid YAML.
  writeFileSync(join(folder, 'prometheus.yml'), JSON.stringify(settings));
  const address = `${await reserveHost()}:9090`;
  const args = [
    `--config.file=${folder}/prometheus.yml`,
    `--storage.tsdb.path=${folder}/data`,
    `--web.listen-address=${address}`,
  ];
  const server = spawn('prometheus', args, { stdio: 'ignore' });
  /** @param {string} path @returns {Promise<{ groups?: { rules: Rule[] }[], result?: Series[] } | undefined>} */
  const get = async (path) => {
    const response = await fetch(`http://${address}/api/v1/${path}`).catch(() => undefined);
    return response?.ok ? Object(await response.json()).data : undefined;
  };
  /** Returns undefined if the query is invalid, or the server has not started yet. @param {string} query */
  const series = async (query) => (await get(`query?query=${encodeURIComponent(query)}`))?.result;
  return {
    series,
    rules: async () => (await get('rules'))?.groups?.[0]?.rules ?? [],
    count: async (/** @type {string} */ query) => (await series(query))?.length,
    value: async (/** @type {string} */ query) => Number((await series(query))?.[0]?.value[1]),
    stop: () => void server.kill(),
  };
}

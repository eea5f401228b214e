// What the nodes have recorded on the chain about the accounts that use them.
import { get, tablePath } from '../../api.js';
import { number, shortList, t, time } from '../../format.js';
import { live } from '../../live.js';
import { Card, Empty, Table } from '../../parts/basics.js';
import { loadParties, PartyName } from '../../parts/party.js';
import { Name, titleOf } from '../../parts/values.js';
import { html } from '../../ui.js';
import { Outcome } from './log.js';

const activityTable = 'audit.activity';
const dayMs = 86400000;
const maxLines = 500;
const counts = ['requests', 'rows', 'decrypted'];

/** A file of a log is named after the time of its start, and lasts for a day at most. */
const fileAt = (ms) => `${new Date(Math.min(ms, Date.UTC(9999))).toJSON().replace(/[-:.]/g, '')}.jsonl`;

/** `selections` has the conditions for each node. */
async function* rowsOfNodes(selections, sinceMs, untilMs, { signal, onProgress }) {
  const files = { 'file.gte': fileAt(sinceMs - dayMs), 'file.lte': fileAt(untilMs + dayMs) };
  let done = 0;
  for (const selection of selections) {
    let page;
    do {
      page = await get(`${tablePath(activityTable)}/rows`, { ...selection, ...files, limit: 1000, after: page?.next }, { signal });
      yield* page.rows.map(({ row }) => ({ ...row, ms: Date.parse(row.time) })).filter((x) => x.ms >= sinceMs && x.ms < untilMs);
      onProgress({ done: (done += page.rows.length) });
    } while (page.next);
  }
}

/** Returns the `results` of comparisons, and `totals` of the rest by node, account, table and kind. */
export async function loadActivity(
  { table, account, kind, since_ms: sinceMs = 0, until_ms: untilMs = Infinity },
  options,
  { names, tableOf },
) {
  const { home } = live.session;
  const hasAll = tableOf(activityTable).all_rows;
  const [{ nodes }, parties] = await Promise.all([get('/v1/nodes'), loadParties()]);
  // Any node can have served the party: as its former host, or its accounts as guests.
  const selections = nodes.map(({ node }) => (hasAll || node === home ? { node } : { node, party: home }));
  const visible = parties.filter((x) => hasAll || x.party === home || x.host === home).map((x) => x.party);
  const fits = (wanted, text) => !wanted || wanted === text || text.startsWith(`${wanted}@`);
  const [results, totals] = [[], new Map()];
  for await (const row of rowsOfNodes(selections, sinceMs, untilMs, options)) {
    if (!fits(table, row.subject) || !fits(account, row.account) || !fits(kind, row.kind)) continue;
    const group = JSON.stringify([row.node, row.account, row.subject, row.kind]);
    const earlier = totals.get(group) ?? {};
    const sums = counts.map((name) => [name, BigInt(row[name]) + (earlier[name] ?? 0n)]);
    if (row.result) results.push(row);
    else totals.set(group, { ...row, ...Object.fromEntries(sums), ms: Math.max(row.ms, earlier.ms ?? 0) });
  }
  const byTable = (a, b) => names.indexOf(a.subject) - names.indexOf(b.subject); // built-in ones come last
  return { parties: visible, results: results.sort((a, b) => b.ms - a.ms), totals: [...totals.values()].sort(byTable) };
}

const Lines = ({ title, rows, tableOf, columns, children }) => html`
  <${Card} title=${title}>
    ${
      rows.length === 0
        ? html`<${Empty}>${t('audit.none')}<//>`
        : html`
      <${Table} rows=${rows.slice(0, maxLines)} columns=${[
        [t('audit.node'), (x) => html`<${PartyName} name=${x.node} />`],
        [t('account'), (x) => html`<${Name}>${x.account}<//>`],
        [t('table'), (x) => html`<${Name}>${titleOf(tableOf(x.subject))}<//>`],
        ...columns,
      ]} />`
    }
    ${rows.length > maxLines && html`<footer class="muted">${t('only_first', { n: maxLines })}</footer>`}
    ${children}
  <//>`;

export function Activity({ parties, results, totals, tableOf, filter: { table, account, kind = 'comparison' } }) {
  const idle = table && !account ? parties.filter((party) => !results.some((x) => x.party === party)) : [];
  const count = (name) => [t(`audit.count.${name}`), (x) => number(x[name]), 'number'];
  return html`
    ${!tableOf(activityTable).all_rows && html`<p class="notice plain">${t('audit.own_party', live.session)}</p>`}
    ${
      kind === 'comparison' &&
      html`
      <${Lines} title=${t('audit.results')} rows=${results} tableOf=${tableOf}
        columns=${[count('rows'), [t('result'), (x) => html`<${Outcome} ...${x} of=${x.result} />`], [t('time'), (x) => time(x.ms)]]}>
        ${idle.length > 0 && html`<footer>${t('audit.not_compared', { names: shortList(idle, maxLines) })}</footer>`}
      <//>`
    }
    <${Lines} title=${t('audit.totals')} rows=${totals} tableOf=${tableOf}
      columns=${[[t('audit.kind'), (x) => t(`audit.kind.${x.kind}`)], ...counts.map(count), [t('audit.last'), (x) => time(x.ms)]]} />`;
}

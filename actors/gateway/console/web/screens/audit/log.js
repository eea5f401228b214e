// The entries of this node's audit log.
import { get } from '../../api.js';
import { list, number, t, time } from '../../format.js';
import { isHosted } from '../../live.js';
import { Warning } from '../../parts/admin.js';
import { Badge, Card, Empty, Pager, Table } from '../../parts/basics.js';
import { labelOf, Name, titleOf } from '../../parts/values.js';
import { html } from '../../ui.js';

const pageEntries = 100;
const maxKeys = 100;

/** The node reads only a part of its log for each request, so an empty page is not the end. */
export async function loadEntries({ before, ...filter }, { signal }) {
  const found = { entries: [], damaged: 0, next: before };
  do {
    const page = await get('/v1/audit/entries', { ...filter, before: found.next, limit: pageEntries - found.entries.length }, { signal });
    found.entries.push(...page.entries);
    found.damaged += page.damaged_lines;
    found.next = page.next;
  } while (found.next && found.entries.length < pageEntries);
  found.entries.sort((a, b) => b.time_ms - a.time_ms);
  return found;
}

export function Outcome({ of, differences, name }) {
  if (of === 'ok') return t('audit.ok');
  if (of !== 'equal' && of !== 'different') return html`<${Badge} tone="bad">${t('audit.failed')}<//><small><code>${of}</code></small>`;
  return html`
    <${Badge} tone=${of === 'equal' ? 'good' : 'warn'}>${t(`comparison.${of}`, { differences: differences ? number(differences) : '?' })}<//>
    <small><${Name}>${name}<//></small>`;
}

function Decrypted({ table, of: { fields, keys } }) {
  const lines = [...keys.slice(0, maxKeys), ...(keys.length > maxKeys ? ['…'] : [])].map((key) => html`<small><${Name}>${key}<//></small>`);
  return html`
    <${Name}>${list(fields.map((name) => labelOf(table, name)))}<//>
    ${keys.length === 1 ? lines : html`<details><summary>${t('rows.count', { n: keys.length })}</summary>${lines}</details>`}`;
}

const Request = ({ of: { kind, interface: via, action, selection, requests } }) => html`
  <details>
    <summary class="shown">${t(`audit.kind.${kind}`)}${requests > 1 && ` × ${number(requests)}`}</summary>
    <small><code>${via} ${action}</code></small><code>${selection}</code>
  </details>`;

export const Entries = ({ entries, damaged, next, tableOf, filter }) => html`
  ${damaged > 0 && html`<${Warning}><p>${t('audit.damaged', { n: damaged })} ${!isHosted() && html`<a href="#/audit/verify">${t('audit.verify')}</a>`}</p><//>`}
  ${filter.key && html`<p class="notice plain">${t('audit.key.about')}</p>`}
  <${Card}>
    ${
      entries.length === 0
        ? html`<${Empty} icon="find" hint=${t('audit.none.hint')}>${t('audit.none')}<//>`
        : html`
      <${Table} rows=${entries} columns=${[
        [t('time'), (x) => time(x.time_ms)],
        [
          t('account'),
          (x) =>
            html`<${Name}>${x.account || t('audit.stranger')}<//><small>${x.address === '*' ? t('audit.addresses') : x.address}</small>`,
        ],
        [t('audit.kind'), (x) => html`<${Request} of=${x} />`, 'wrapped'],
        [t('table'), (x) => html`<${Name}>${titleOf(tableOf(x.table))}<//>`],
        [t('rows'), (x) => x.table && number(x.rows), 'number'],
        [t('audit.decrypted'), (x) => x.decrypted && html`<${Decrypted} table=${tableOf(x.table)} of=${x.decrypted} />`, 'wrapped'],
        [t('result'), (x) => html`<${Outcome} ...${x} of=${x.outcome} />`],
      ]} />`
    }
    <${Pager} name="before" next=${next} />
  <//>`;

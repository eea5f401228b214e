// The rows of a table with filters, and its latest changes.
import { describeTable, get, tablePath } from '../api.js';
import { t } from '../format.js';
import { useLoad } from '../live.js';
import { Card, Empty, Loaded, Page, Pager, Problem, Table, Tabs, Value } from '../parts/basics.js';
import { Change, changeId, fieldOf } from '../parts/changes.js';
import { saveCsv } from '../parts/csv.js';
import { FieldInput, isNumeric } from '../parts/fields.js';
import { to, toRecord } from '../routes.js';
import { html, useState } from '../ui.js';

const mostColumns = 16;

const TablePage = ({ name, tab, actions, children }) => html`
  <${Page} title=${name} back=${['#/find', t('tables')]} actions=${actions}>
    <${Tabs} of=${[[to(['table', name]), t('rows'), tab === 'rows'], [to(['changes', name]), t('changes.latest'), tab === 'changes']]} />
    ${children}
  <//>`;

/** Offers only what the key or an index answers: values of its first fields, then one range. */
function Filter({ table, by, conditions }) {
  const orders = [table.key, ...table.indexes];
  const [order, setOrder] = useState(orders[Number(by)] ? Number(by) : 0);
  const [texts, setTexts] = useState(conditions);
  const [ranged, setRanged] = useState(Object.keys(conditions).find((x) => !x.endsWith('.eq'))?.split('.')[0]);
  const last = orders[order].findIndex((name) => name === ranged || !texts[`${name}.eq`]);
  const fields = last < 0 ? orders[order] : orders[order].slice(0, last + 1);
  const kindsOf = (name) => (name === ranged ? ['gte', 'lte'] : ['eq']);

  function submit(event) {
    event.preventDefault();
    const keys = fields.flatMap((name) => kindsOf(name).map((kind) => `${name}.${kind}`)).filter((key) => texts[key]);
    location.hash = to(['table', table.table], { by: order, ...Object.fromEntries(keys.map((key) => [key, texts[key]])) });
  }

  return html`
    <form class="filter" onSubmit=${submit}>
      <select aria-label=${t('filter.by')} value=${order} onChange=${(event) => setOrder(Number(event.target.value))}>
        ${orders.map((names, i) => html`<option value=${i}>${t(i ? 'filter.index' : 'filter.key', { names: names.join(', ') })}</option>`)}
      </select>
      ${fields.map((name) => html`
        <span key=${name} class="actions">
          <code>${name}</code>
          <select aria-label=${t('filter.how', { name })} value=${name === ranged ? name : ''} onChange=${(event) => setRanged(event.target.value)}>
            <option value="">${t('filter.eq')}</option>
            <option value=${name}>${t('filter.range')}</option>
          </select>
          ${kindsOf(name).map((kind) => html`
            <${FieldInput} type=${table.fields[name]} aria-label="${name} ${t(`filter.${kind}`)}" value=${texts[`${name}.${kind}`] ?? ''}
              placeholder=${kind === 'eq' ? '' : t(`filter.${kind}`)} onText=${(text) => setTexts({ ...texts, [`${name}.${kind}`]: text })} />`)}
        </span>`)}
      <button>${t('filter')}</button>
      ${Object.keys(conditions).length > 0 && html`<a href=${to(['table', table.table])}>${t('filter.clear')}</a>`}
    </form>`;
}

function Rows({ table, page, filtered }) {
  const columns = table.columns.slice(0, mostColumns).map((name, i) => [
    html`<span translate=${false}>${name}</span>`,
    ({ key, row }) => {
      const value = html`<${Value} of=${fieldOf(row, name)} />`;
      return i === 0 || table.key.includes(name) ? html`<a href=${toRecord(table.table, key)}>${value}</a>` : value;
    },
    i > 0 && isNumeric(table.fields[name]) ? 'number' : 'clipped',
  ]);
  return html`
    <${Card}>
      ${page.rows.length ? html`<${Table} columns=${columns} rows=${page.rows} />`
        : html`<${Empty}>${t(page.next ? 'page.empty' : filtered ? 'rows.no_match' : 'rows.none')}<//>`}
      <${Pager} name="after" next=${page.next} />
    <//>
    ${table.columns.length > mostColumns && html`<p class="muted">${t('rows.more_fields', { n: table.columns.length })}</p>`}`;
}

export function TableRows({ parts: [name], query: { by, after, ...conditions } }) {
  const described = useLoad(() => describeTable(name));
  const rows = useLoad(() => get(`${tablePath(name)}/rows`, { ...conditions, after }), (page) => page.rows.map((x) => JSON.stringify(x.key)));
  const [saving, setSaving] = useState({});

  function save() {
    setSaving({ busy: true });
    saveCsv(described.data, conditions).then(() => setSaving({}), (error) => setSaving({ error }));
  }

  const actions = described.data && html`
    <span class="muted">${t('rows.total', { n: described.data.records })}</span>
    <button disabled=${saving.busy} onClick=${save}>${t(saving.busy ? 'csv.busy' : 'csv')}</button>`;
  return html`
    <${TablePage} name=${name} tab="rows" actions=${actions}>
      ${saving.error && html`<${Problem} error=${saving.error} retry=${save} />`}
      <${Loaded} from=${described}>${(table) => html`
        <${Filter} table=${table} by=${by} conditions=${conditions} />
        <${Loaded} from=${rows}>${(page) => html`<${Rows} table=${table} page=${page} filtered=${Object.keys(conditions).length > 0} />`}<//>`}
      <//>
    <//>`;
}

export function TableChanges({ parts: [name], query: { before } }) {
  const loaded = useLoad(() => get(`${tablePath(name)}/changes`, { before, calls: true }), (page) => page.changes.map(changeId));
  return html`
    <${TablePage} name=${name} tab="changes">
      <${Loaded} from=${loaded}>${({ changes, next }) => html`
        <${Card}>
          ${changes.length === 0 && html`<${Empty}>${t(next ? 'page.empty' : 'changes.none')}<//>`}
          ${changes.map((x) => html`<${Change} of=${x}><a href=${toRecord(name, x.key)}><${Value} of=${x.key.join(', ')} /></a><//>`)}
          <${Pager} name="before" next=${next} />
        <//>`}
      <//>
    <//>`;
}

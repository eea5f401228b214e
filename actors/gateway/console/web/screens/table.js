// The rows of a table with filters, and its latest changes.
import { describeTable, get, tablePath } from '../api.js';
import { list, t } from '../format.js';
import { useLoad } from '../live.js';
import { Card, Empty, Loaded, Page, Pager, Problem, Table, Tabs, Value } from '../parts/basics.js';
import { Change, changeId } from '../parts/changes.js';
import { saveCsv } from '../parts/csv.js';
import { CheckedInput, faultOf, isNumeric } from '../parts/fields.js';
import { Forms } from '../parts/forms.js';
import { fieldOf, FieldValue, isolated, keyText, Label, labelOf, titleOf, typeOf } from '../parts/values.js';
import { to, toRecord } from '../routes.js';
import { html, useState } from '../ui.js';

const mostColumns = 16;

const TablePage = ({ name, table, tab, actions, children }) => html`
  <${Page} title=${table ? titleOf(table) : name} back=${['#/find', t('tables')]} actions=${actions}>
    <${Tabs} of=${[[to(['table', name]), t('rows'), tab === 'rows'], [to(['changes', name]), t('changes.latest'), tab === 'changes']]} />
    ${children}
  <//>`;

/** Offers only what the key or an index answers: values of its first fields, then one range. */
function Filter({ table, by, conditions }) {
  const orders = [table.key, ...table.indexes];
  const [order, setOrder] = useState(orders[Number(by)] ? Number(by) : 0);
  const [texts, setTexts] = useState(conditions);
  const [ranges, setRanges] = useState(Object.fromEntries(Object.keys(conditions).map((x) => [x.split('.')[0], !x.endsWith('.eq')])));
  const kindOf = (name) => typeOf(table.fields[name]).kind;
  const isRange = (name) => fieldOf(ranges, name) ?? kindOf(name) === 'datetime';
  const last = orders[order].findIndex((name) => isRange(name) || !texts[`${name}.eq`]);
  const fields = last < 0 ? orders[order] : orders[order].slice(0, last + 1);
  const relationsOf = (name) => (isRange(name) ? ['gte', 'lte'] : ['eq']);
  const label = (name) => isolated(labelOf(table, name));

  function submit(event) {
    event.preventDefault();
    // A range that ends at 23:59 includes that minute.
    const bound = (name, is, text) => (is === 'lte' && kindOf(name) === 'datetime' ? text?.replace(':00.000Z', ':59.999Z') : text);
    const given = fields.flatMap((name) => relationsOf(name).map((is) => [`${name}.${is}`, bound(name, is, texts[`${name}.${is}`])]));
    location.hash = to(['table', table.table], { by: order, ...Object.fromEntries(given.filter(([, text]) => text)) });
  }

  function input(name, is) {
    const text = texts[`${name}.${is}`] ?? '';
    const isFree = !text || (is !== 'eq' && kindOf(name) === 'text'); // a bound can be shorter than a valid text
    return html`
      ${is === 'lte' && '–'}
      <${CheckedInput} key=${is} owner=${table} field=${name} name="${name}.${is}" aria-label="${label(name)} ${t(`filter.${is}`)}" value=${text}
        placeholder=${is === 'eq' ? '' : t(`filter.${is}`)} fault=${isFree ? undefined : faultOf(table.fields[name], text)}
        onText=${(typed) => setTexts({ ...texts, [`${name}.${is}`]: typed })} />`;
  }

  return html`
    <form class="filter" onSubmit=${submit}>
      <select aria-label=${t('filter.by')} value=${order} onChange=${(event) => setOrder(Number(event.target.value))}>
        ${orders.map((names, i) => !names.some((name) => fieldOf(table.hidden, name) === 'all') && html`
          <option value=${i}>${t(i ? 'filter.index' : 'filter.key', { names: list(names.map(label)) })}</option>`)}
      </select>
      ${fields.map((name) => html`
        <span key=${name} class="actions">
          <${Label} owner=${table} name=${name} />
          ${kindOf(name) === 'bool' || kindOf(name) === 'one_of' ? t('filter.eq') : html`
            <select aria-label=${t('filter.how', { name: label(name) })} value=${isRange(name) ? 'range' : ''}
              onChange=${(event) => setRanges({ ...ranges, [name]: Boolean(event.target.value) })}>
              <option value="">${t('filter.eq')}</option>
              <option value="range">${t('filter.range')}</option>
            </select>`}
          ${relationsOf(name).map((is) => input(name, is))}
        </span>`)}
      <button>${t('filter')}</button>
      ${Object.keys(conditions).length > 0 && html`<a href=${to(['table', table.table])}>${t('filter.clear')}</a>`}
    </form>`;
}

function Rows({ table, page, filtered }) {
  const columns = table.columns.slice(0, mostColumns).map((name, i) => [
    html`<${Label} owner=${table} name=${name} />`,
    ({ key, row }) => {
      const value = html`<${FieldValue} table=${table} name=${name} row=${row} />`;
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
    <button disabled=${saving.busy} onClick=${save}>${t(saving.busy ? 'csv.busy' : 'csv')}</button>
    <${Forms} table=${described.data} />`;
  return html`
    <${TablePage} name=${name} table=${described.data} tab="rows" actions=${actions}>
      ${saving.error && html`<${Problem} error=${saving.error} retry=${save} />`}
      <${Loaded} from=${described}>${(table) => html`
        <${Filter} table=${table} by=${by} conditions=${conditions} />
        <${Loaded} from=${rows}>${(page) => html`<${Rows} table=${table} page=${page} filtered=${Object.keys(conditions).length > 0} />`}<//>`}
      <//>
    <//>`;
}

export function TableChanges({ parts: [name], query: { before } }) {
  const loaded = useLoad(() => Promise.all([get(`${tablePath(name)}/changes`, { before, calls: true }), describeTable(name)]),
    ([page]) => page.changes.map(changeId));
  return html`
    <${TablePage} name=${name} table=${loaded.data?.[1]} tab="changes">
      <${Loaded} from=${loaded}>${([{ changes, next }, table]) => html`
        <${Card}>
          ${changes.length === 0 && html`<${Empty}>${t(next ? 'page.empty' : 'changes.none')}<//>`}
          ${changes.map((x) => html`
            <${Change} table=${table} of=${x}><a href=${toRecord(name, x.key)}><${Value} of=${keyText(table, x.key)} /></a><//>`)}
          <${Pager} name="before" next=${next} />
        <//>`}
      <//>
    <//>`;
}

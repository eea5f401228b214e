// The rows of a table with filters and sorting, and its latest changes.
import { describeTable, get, rowPath, tablePath } from '../api.js';
import { list, t } from '../format.js';
import { useEvent, useLoad } from '../live.js';
import { Card, Empty, Loaded, Page, Pager, Problem, Table, Tabs, Value } from '../parts/basics.js';
import { Change, changeId } from '../parts/changes.js';
import { saveCsv } from '../parts/csv.js';
import { CheckedInput, faultOf, isNumeric, upperBound } from '../parts/fields.js';
import { Forms } from '../parts/forms.js';
import { JobState, runSql, saveWorkbook, useJob, useQuery } from '../parts/query.js';
import { fieldOf, FieldValue, isolated, keyText, Label, labelOf, titleOf, typeOf } from '../parts/values.js';
import { to, toRecord } from '../routes.js';
import { sortedRows } from '../sql.js';
import { html, useLayoutEffect, useState } from '../ui.js';

const mostColumns = 16;
const sortedPageRows = 50;

export const TablePage = ({ name, table, tab, conditions, actions, children }) => html`
  <${Page} title=${table ? titleOf(table) : name} back=${['#/find', t('tables')]} actions=${actions}>
    <${Tabs} of=${[
      [to(['table', name]), t('rows'), tab === 'rows'],
      [to(['sums', name], conditions), t('sums'), tab === 'sums'],
      [to(['changes', name]), t('changes.latest'), tab === 'changes'],
    ]} />
    ${children}
  <//>`;

/** Offers only what the key or an index answers: values of its first fields, then one range. */
function Filter({ table, by, sort, conditions }) {
  const orders = [table.key, ...table.indexes];
  const [order, setOrder] = useState(orders[Number(by)] ? Number(by) : 0);
  const [texts, setTexts] = useState(conditions);
  const [ranges, setRanges] = useState(Object.fromEntries(Object.keys(conditions).map((x) => [x.split('.')[0], !x.endsWith('.eq')])));
  const kindOf = (name) => typeOf(table.fields[name]).kind;
  const isRange = (name) => fieldOf(ranges, name) ?? kindOf(name).endsWith('datetime');
  const last = orders[order].findIndex((name) => isRange(name) || !texts[`${name}.eq`]);
  const fields = last < 0 ? orders[order] : orders[order].slice(0, last + 1);
  const relationsOf = (name) => (isRange(name) ? ['gte', 'lte'] : ['eq']);
  const label = (name) => isolated(labelOf(table, name));

  function submit(event) {
    event.preventDefault();
    const bound = (name, is, text) => (is === 'lte' ? upperBound(table.fields[name], text) : text);
    const given = fields.flatMap((name) => relationsOf(name).map((is) => [`${name}.${is}`, bound(name, is, texts[`${name}.${is}`])]));
    location.hash = to(['table', table.table], { by: order, sort, ...Object.fromEntries(given.filter(([, text]) => text)) });
  }

  function input(name, is) {
    const text = texts[`${name}.${is}`] ?? '';
    const isFree = !text || (is !== 'eq' && kindOf(name) === 'text'); // a bound can be shorter than a valid text
    return html`
      ${is === 'lte' && '–'}
      <${CheckedInput} key=${is} owner=${table} field=${name} name="${name}.${is}" aria-label="${label(name)} ${t(`filter.${is}`)}" value=${text}
        placeholder=${is === 'eq' ? '' : t(`filter.${is}`)} fault=${isFree ? undefined : faultOf(table.fields[name], text)}
        isBound=${is !== 'eq'} onText=${(typed) => setTexts({ ...texts, [`${name}.${is}`]: typed })} />`;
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

/** `view` is {by, sort, conditions}. */
function Rows({ table, page, view: { by, sort, conditions } }) {
  const filtered = Object.keys(conditions).length > 0;
  const direction = (name) => (sort === name ? 'ascending' : sort === `-${name}` ? 'descending' : undefined);
  function title(name) {
    const label = html`<${Label} owner=${table} name=${name} />`;
    const next = { ascending: `-${name}`, descending: undefined, undefined: name }[direction(name)];
    return fieldOf(table.hidden, name) === 'all' ? label : html`<a class="sort" href=${to(['table', table.table], { by, ...conditions, sort: next })}>${label}</a>`;
  }
  const columns = table.columns.slice(0, mostColumns).map((name, i) => [
    title(name),
    ({ key, row }) => {
      const value = html`<${FieldValue} table=${table} name=${name} row=${row} />`;
      return i === 0 || table.key.includes(name) ? html`<a href=${toRecord(table.table, key)}>${value}</a>` : value;
    },
    i > 0 && isNumeric(table.fields[name]) ? 'number' : 'clipped',
    direction(name),
  ]);
  return html`
    <${Card}>
      ${page.rows.length ? html`<${Table} columns=${columns} rows=${page.rows} />`
        : html`<${Empty}>${t(page.next ? 'page.empty' : filtered ? 'rows.no_match' : 'rows.none')}<//>`}
      <${Pager} name="after" next=${page.next} />
    <//>
    ${table.columns.length > mostColumns && html`<p class="muted">${t('rows.more_fields', { n: table.columns.length })}</p>`}`;
}

function RowsInKeyOrder({ table, view, after }) {
  const rows = useLoad(() => get(`${tablePath(table.table)}/rows`, { ...view.conditions, after }), (page) => page.rows.map((x) => JSON.stringify(x.key)));
  return html`<${Loaded} from=${rows}>${(page) => html`<${Rows} table=${table} page=${page} view=${view} />`}<//>`;
}

/** SQL fails on a value that the account cannot read, so it only sorts the keys. `after` is "HEIGHT-ROWS". */
async function loadSorted(table, { sort, conditions }, after, options) {
  const [, at, skipped = 0] = after?.match(/^(\d{1,15})-(\d{1,9})$/)?.map(Number) ?? [];
  const query = `${sortedRows(table, table.key, conditions, sort)}\nLIMIT ${sortedPageRows + 1} OFFSET ${skipped}`;
  const { rows: keys, height } = await runSql({ query, height: at }, options);
  // Browsers remove "." and ".." from a path.
  const read = async (key) => (/^\.{0,2}$/.test(key)
    ? (await get(`${tablePath(table.table)}/rows`, { [`${table.key[0]}.eq`]: key[0], at: height })).rows[0]
    : get(rowPath(table.table, key), { at: height }));
  const rows = await Promise.all(keys.slice(0, sortedPageRows).map(read));
  return { rows, height, next: keys.length > sortedPageRows ? `${height}-${skipped + sortedPageRows}` : null };
}

function SortedRows({ table, view, after }) {
  const job = useQuery();
  const { by, sort, conditions } = view;
  useLayoutEffect(() => void job.start((options) => loadSorted(table, view, after, options)), []);
  useEvent('performed', () => after || job.retry());
  const update = () => (after ? (location.hash = to(['table', table.table], { by, ...conditions, sort })) : job.retry());
  return html`
    <${JobState} of=${job} />
    ${job.error && html`<p><a href=${to(['table', table.table], { by, ...conditions })}>${t('sort.none')}</a></p>`}
    ${job.data && html`
      <${Rows} table=${table} page=${job.data} view=${view} />
      <p class="muted">${t('sort.as_of', job.data)} <button class="quiet" onClick=${update}>${t('sort.update')}</button></p>`}`;
}

/** Leaves out the fields that SQL may be unable to read, and says so in the file. */
async function saveSelection(table, { sort, conditions }, options) {
  const leftOut = table.columns.filter((name) => fieldOf(table.hidden, name) || /^(optional\()?encrypted/.test(table.fields[name]));
  const query = sortedRows(table, table.columns.filter((name) => !leftOut.includes(name)), conditions, sort);
  const warnings = leftOut.length ? [t('note.left_out', { names: list(leftOut.map((name) => labelOf(table, name))) })] : [];
  await saveWorkbook(table, query, await runSql({ query: `${query} LIMIT 0` }, options), options, warnings);
}

export function TableRows({ parts: [name], query: { by, after, sort, ...conditions } }) {
  const described = useLoad(() => describeTable(name));
  const [saving, setSaving] = useState({});
  const workbook = useJob();
  const view = { by, sort, conditions };

  function save() {
    setSaving({ busy: true });
    saveCsv(described.data, conditions).then(() => setSaving({}), (error) => setSaving({ error }));
  }

  const actions = described.data && html`
    <span class="muted">${t('rows.total', { n: described.data.records })}</span>
    <button disabled=${workbook.busy} onClick=${() => workbook.start((options) => saveSelection(described.data, view, options))}>${t('xlsx')}</button>
    <button disabled=${saving.busy} onClick=${save}>${t(saving.busy ? 'csv.busy' : 'csv')}</button>
    <${Forms} table=${described.data} />`;
  return html`
    <${TablePage} name=${name} table=${described.data} tab="rows" conditions=${conditions} actions=${actions}>
      ${saving.error && html`<${Problem} error=${saving.error} retry=${save} />`}
      <${JobState} of=${workbook} />
      <${Loaded} from=${described}>${(table) => html`
        <${Filter} table=${table} ...${view} />
        <${sort ? SortedRows : RowsInKeyOrder} table=${table} view=${view} after=${after} />`}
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

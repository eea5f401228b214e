// The rows of a table with filters and sorting, and its latest changes.
import { describeTable, get, readRow, tablePath } from '../api.js';
import { isMasked, list, locale, t } from '../format.js';
import { useEvent, useLoad } from '../live.js';
import { Card, Empty, Loaded, Page, Pager, Problem, Table, Tabs, Value } from '../parts/basics.js';
import { Change, changeId } from '../parts/changes.js';
import { isNumeric } from '../parts/fields.js';
import { conditionsOf, Filters, filtersOf, isIndexed } from '../parts/filters.js';
import { Forms } from '../parts/forms.js';
import { JobState, runSql, saveWorkbook, useJob, useQuery } from '../parts/query.js';
import { useReveal } from '../parts/reveal.js';
import { fieldOf, FieldValue, isEncrypted, isolated, keyText, Label, labelOf, titleOf } from '../parts/values.js';
import { to, toRecord } from '../routes.js';
import { kindOf, sortedRows } from '../sql.js';
import { html, useLayoutEffect, useState } from '../ui.js';

const mostColumns = 16;
const sortedPageRows = 50;

export const TablePage = ({ name, table, tab, conditions, actions, children }) => html`
  <${Page} title=${table ? titleOf(table) : name} back=${['#/find', t('tables')]} actions=${actions}>
    <${Tabs} of=${[
      [to(['table', name]), t('rows'), tab === 'rows'],
      [to(['sums', name], conditions), t('sums'), tab === 'sums'],
      [to(['changes', name]), t('changes.latest'), tab === 'changes'],
      [to(['contract', name.split('.')[0]]), t('contract.link'), false],
    ]} />
    ${table?.retire && html`<p class="muted">${t('table.retire', { name: isolated(labelOf(table, table.retire.by)), n: table.retire.after_days })}</p>`}
    ${children}
  <//>`;

function Filter({ table, sort, conditions }) {
  const given = filtersOf(table, conditions) ?? [];
  const [filters, setFilters] = useState(given.length ? given : [{ field: table.key[0], mode: 'eq', texts: {} }]);

  function submit(event) {
    event.preventDefault();
    location.hash = to(['table', table.table], { ...conditionsOf(table, filters), sort });
  }

  // On a phone, the form would push the rows off the screen.
  const [isOpen, setOpen] = useState(false);
  return html`
    <button class="unfold" aria-expanded=${isOpen} onClick=${() => setOpen(!isOpen)}>
      ${given.length ? html`<b translate=${false}>${t('filter.active', { names: list(given.map((x) => isolated(labelOf(table, x.field)))) })}</b>` : t('filter.open')}
    </button>
    <form class="card padded chooser" onSubmit=${submit}>
      <${Filters} table=${table} filters=${filters} change=${setFilters}>
        <span class="actions">
          <button>${t('filter')}</button>
          ${Object.keys(conditions).length > 0 && html`<a href=${to(['table', table.table])}>${t('filter.clear')}</a>`}
        </span>
      <//>
    </form>`;
}

function MaskedCell({ table, name, entry, at }) {
  const [{ row }, button] = useReveal(entry, (options) => readRow(table, entry.key, { at }, options));
  return html`<${FieldValue} table=${table} name=${name} row=${row} /> ${button}`;
}

/** `view` is {sort, conditions}. `at` is the height of rows that do not follow new blocks. */
function Rows({ table, page, at, view: { sort, conditions } }) {
  const filtered = Object.keys(conditions).length > 0;
  const direction = (name) => (sort === name ? 'ascending' : sort === `-${name}` ? 'descending' : undefined);
  function title(name) {
    const label = html`<${Label} owner=${table} name=${name} />`;
    const next = { ascending: `-${name}`, descending: undefined, undefined: name }[direction(name)];
    return fieldOf(table.hidden, name) === 'all'
      ? label
      : html`<a class="sort" href=${to(['table', table.table], { ...conditions, sort: next })}>${label}</a>`;
  }
  const columns = table.columns.slice(0, mostColumns).map((name, i) => [
    title(name),
    ({ key, row }) => {
      if (isMasked(fieldOf(row, name))) return html`<${MaskedCell} table=${table} name=${name} entry=${{ key, row }} at=${at} />`;
      const value = html`<${FieldValue} table=${table} name=${name} row=${row} />`;
      return i === 0 || table.key.includes(name) ? html`<a href=${toRecord(table.table, key)}>${value}</a>` : value;
    },
    i > 0 && isNumeric(table.fields[name]) ? 'number' : isEncrypted(table.fields[name]) ? null : 'clipped',
    direction(name),
  ]);
  return html`
    <${Card}>
      ${
        page.rows.length
          ? html`<${Table} columns=${columns} rows=${page.rows} />`
          : html`<${Empty}>${t(page.next ? 'page.empty' : filtered ? 'rows.no_match' : 'rows.none')}<//>`
      }
      <${Pager} name="after" next=${page.next} />
    <//>
    ${table.columns.length > mostColumns && html`<p class="muted">${t('rows.more_fields', { n: table.columns.length })}</p>`}`;
}

function RowsInKeyOrder({ table, view, after }) {
  const rows = useLoad(
    () => get(`${tablePath(table.table)}/rows`, { ...view.conditions, after }),
    (page) => page.rows.map((x) => JSON.stringify(x.key)),
  );
  return html`<${Loaded} from=${rows}>${(page) => html`<${Rows} table=${table} page=${page} view=${view} />`}<//>`;
}

/** SQL fails on a value that the account cannot read, so it only selects and sorts the keys. `after` is "HEIGHT-ROWS". */
async function loadSorted(table, { sort, conditions }, after, options) {
  const [, at, skipped = 0] = after?.match(/^(\d{1,15})-(\d{1,9})$/)?.map(Number) ?? [];
  const query = `${sortedRows(table, table.key, conditions, sort)}\nLIMIT ${sortedPageRows + 1} OFFSET ${skipped}`;
  const { rows: keys, height, notes } = await runSql({ query, height: at }, options);
  // The headings are those of the present version, so an older order starts again.
  if (at && notes.some((x) => x.code === 'changed')) return loadSorted(table, { sort, conditions }, null, options);
  const rows = await Promise.all(keys.slice(0, sortedPageRows).map((key) => readRow(table, key, { at: height })));
  return { rows, height, next: keys.length > sortedPageRows ? `${height}-${skipped + sortedPageRows}` : null };
}

function SortedRows({ table, view, after }) {
  const job = useQuery();
  const { sort, conditions } = view;
  useLayoutEffect(() => void job.start((options) => loadSorted(table, view, after, options)), []);
  useEvent('performed', () => after || job.retry());
  const update = () => (after ? (location.hash = to(['table', table.table], { ...conditions, sort })) : job.retry());
  return html`
    <${JobState} of=${job} />
    ${job.error && sort && html`<p><a href=${to(['table', table.table], conditions)}>${t('sort.none')}</a></p>`}
    ${
      job.data &&
      html`
      <${Rows} table=${table} page=${job.data} at=${job.data.height} view=${view} />
      <p class="muted">${t('sort.as_of', job.data)} <button class="quiet" onClick=${update}>${t('sort.update')}</button></p>
      ${sort && kindOf(table, sort.replace(/^-/, '')) === 'text' && html`<p class="muted">${t('sort.texts')}</p>`}`
    }`;
}

/** Leaves out the fields that SQL may be unable to read. A workbook says so, and so do the returned warnings. */
async function saveSelection(table, { sort, conditions }, format, withEncrypted, options) {
  const leftOut = table.columns.filter((name) => fieldOf(table.hidden, name) || (!withEncrypted && isEncrypted(table.fields[name])));
  const query = sortedRows(
    table,
    table.columns.filter((name) => !leftOut.includes(name)),
    conditions,
    sort,
  );
  const warnings = leftOut.length ? [t('note.left_out', { names: list(leftOut.map((name) => labelOf(table, name))) })] : [];
  await saveWorkbook(table, query, await runSql({ query: `${query} LIMIT 0` }, options), options, warnings, format);
  return warnings;
}

export function TableRows({ parts: [name], query: { after, sort, ...conditions } }) {
  const described = useLoad(() => describeTable(name));
  const workbook = useJob();
  const view = { sort, conditions };
  // The form would not show such a condition, so the rows would seem to be all.
  const isBroken = described.data && !filtersOf(described.data, conditions);

  const [warnings, setWarnings] = useState([]);
  const [withEncrypted, setWithEncrypted] = useState(false);
  const save = (format) =>
    workbook.start((options) => saveSelection(described.data, view, format, withEncrypted, options).then(setWarnings), withEncrypted);

  const actions =
    described.data &&
    !isBroken &&
    html`
    <span class="muted">${t('rows.total', { n: described.data.records })}</span>
    ${
      described.data.columns.some((field) => isEncrypted(described.data.fields[field]) && !fieldOf(described.data.hidden, field)) &&
      html`
      <label class="choice" title=${t('reveal.about')}>
        <input type="checkbox" checked=${withEncrypted} onChange=${(event) => setWithEncrypted(event.target.checked)} />${t('reveal.export')}
      </label>`
    }
    ${['xlsx', 'csv'].map((format) => html`<button disabled=${workbook.busy} onClick=${() => save(format)}>${t(format)}</button>`)}
    <${Forms} table=${described.data} />`;
  return html`
    <${TablePage} name=${name} table=${described.data} tab="rows" conditions=${conditions} actions=${actions}>
      <${JobState} of=${workbook} />
      ${warnings.map((text) => html`<p class="notice warn" role="status" translate=${false}>${text}</p>`)}
      <${Loaded} from=${described}>${(table) => html`
        <${Filter} table=${table} ...${view} />
        ${
          isBroken
            ? html`<${Problem} error=${{ code: 'bad_link' }} />`
            : html`
          <${sort || !isIndexed(table, conditions) ? SortedRows : RowsInKeyOrder} key=${locale} table=${table} view=${view} after=${after} />`
        }`}
      <//>
    <//>`;
}

export function TableChanges({ parts: [name], query: { before } }) {
  const loaded = useLoad(
    () => Promise.all([get(`${tablePath(name)}/changes`, { before, calls: true }), describeTable(name)]),
    ([page]) => page.changes.map(changeId),
  );
  return html`
    <${TablePage} name=${name} table=${loaded.data?.[1]} tab="changes">
      <${Loaded} from=${loaded}>${([{ changes, next }, table]) => html`
        <${Card}>
          ${changes.length === 0 && html`<${Empty}>${t(next ? 'page.empty' : 'changes.none')}<//>`}
          ${changes.map(
            (x) => html`
            <${Change} table=${table} of=${x}><a href=${toRecord(name, x.key)}><${Value} of=${keyText(table, x.key)} /></a><//>`,
          )}
          <${Pager} name="before" next=${next} />
        <//>`}
      <//>
    <//>`;
}

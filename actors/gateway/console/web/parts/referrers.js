// The rows that refer to a row, such as the lines of an order.
import { Failure, get, readRow, tablePath } from '../api.js';
import { list, t } from '../format.js';
import { useEvent, useLoad } from '../live.js';
import { to, toRecord } from '../routes.js';
import { sortedRows } from '../sql.js';
import { html, useRef } from '../ui.js';
import { Card, Line, Problem, Table } from './basics.js';
import { isNumeric } from './fields.js';
import { isIndexed } from './filters.js';
import { runSql } from './query.js';
import { FieldValue, isolated, Label, labelOf, Name, titleOf, typeOf } from './values.js';

const maxShownRows = 20;
const maxShownColumns = 8;

const contractOf = (table) => table.table.split('.')[0];
const hasKeyAtStart = (child, parent) =>
  contractOf(child) === contractOf(parent) &&
  parent.key.every((name, i) => child.key[i] === name && typeOf(child.fields[name]).kind === typeOf(parent.fields[name]).kind);

/** Lists {table, fields, isDeclared}. The foreign keys of an adopted schema can be out of date. */
function referencesTo(parent, tables) {
  // If several tables have this key, such as "id", its name does not say which one is meant.
  const isOnlyOwner = !tables.some((x) => x.table !== parent.table && x.key.length === parent.key.length && hasKeyAtStart(x, parent));
  return tables.flatMap((table) => {
    const references = table.references ?? [];
    const declared = references.filter((x) => x.table === parent.table && x.fields.length === parent.key.length);
    const isImplied =
      isOnlyOwner &&
      table.key.length > parent.key.length &&
      hasKeyAtStart(table, parent) &&
      !references.some((x) => String(x.fields) === String(parent.key));
    const all = [...declared.map((x) => [x.fields, true]), ...(isImplied ? [[parent.key, false]] : [])];
    return Array.from(new Map(all.map(([fields, isDeclared]) => [String(fields), { table, fields, isDeclared }])).values());
  });
}

async function readByIndex(table, conditions) {
  const { rows, next } = await get(`${tablePath(table.table)}/rows`, { ...conditions, limit: maxShownRows + 1 });
  return { rows: rows.slice(0, maxShownRows), hasMore: rows.length > maxShownRows || Boolean(next) };
}

async function readByScan(table, conditions) {
  const { rows: keys, height } = await runSql({ query: `${sortedRows(table, table.key, conditions)}\nLIMIT ${maxShownRows + 1}` }, {});
  const rows = await Promise.all(keys.slice(0, maxShownRows).map((key) => readRow(table, key, { at: height })));
  return { rows, hasMore: keys.length > maxShownRows };
}

/**
 * For the row of the table `parent` with this key, lists one entry for each way in which a table can refer to it:
 * - `table`, `fields`, `conditions`: where the rows are
 * - `isDeclared`: false if there is no foreign key, but the key of the table begins with that of `parent`
 * - `rows`: the first ones that the account may read, as {key, row}
 * - `hasMore`: there are or can be others, also because a table without an index has more than `maxScannedRows`
 * - `error`: why the rows could not be read
 * A scan is a job. The Map `scans` keeps its result for the next call.
 */
export async function loadReferrers(parent, key, { maxScannedRows = 50000, scans = new Map() } = {}) {
  const tables = (await get('/v1/tables')).map((x) => ({ ...x, columns: Object.keys(x.fields) }));
  async function read(table, conditions) {
    if (!table.readable) throw new Failure({ code: 'forbidden' });
    if (isIndexed(table, conditions)) return readByIndex(table, conditions);
    if (table.records > maxScannedRows) return { rows: [], hasMore: true };
    const scan = JSON.stringify([table.table, conditions, table.records]);
    if (!scans.has(scan)) scans.set(scan, readByScan(table, conditions));
    return scans.get(scan);
  }
  const groups = [];
  // One after the other, because an account can run only few jobs at once.
  for (const reference of referencesTo(parent, tables)) {
    const conditions = Object.fromEntries(reference.fields.map((name, i) => [`${name}.eq`, String(key[i])]));
    groups.push({
      ...reference,
      conditions,
      ...(await read(reference.table, conditions).catch((error) => ({ rows: [], hasMore: true, error }))),
    });
  }
  return groups;
}

/** Shows an entry of loadReferrers. */
export function ReferringRows({ table, fields, conditions, rows, hasMore, error }) {
  const others = table.columns.filter((name) => !fields.includes(name));
  const columns = (others.length ? others : table.columns).slice(0, maxShownColumns).map((name, i) => [
    html`<${Label} owner=${table} name=${name} />`,
    ({ key, row }) => {
      const value = html`<${FieldValue} table=${table} name=${name} row=${row} />`;
      return i === 0 ? html`<a href=${toRecord(table.table, key)}>${value}</a>` : value;
    },
    i > 0 && isNumeric(table.fields[name]) ? 'number' : 'clipped',
  ]);
  const matched = html`<small translate=${false}>${t('referrers.by', { names: list(fields.map((name) => isolated(labelOf(table, name)))) })}</small>`;
  return html`
    <${Card} title=${html`<${Name}>${titleOf(table)}<//>`} actions=${matched}>
      ${error && html`<${Problem} error=${error} />`}
      ${rows.length > 0 && html`<${Table} columns=${columns} rows=${rows} />`}
      ${
        table.readable &&
        (hasMore || others.length > maxShownColumns) &&
        html`
        <${Line} href=${to(['table', table.table], conditions)}>${t(rows.length ? 'referrers.all' : 'referrers.search')}<//>`
      }
    <//>`;
}

/** One card for each table that has such rows. */
export function Referrers({ table, rowKey, maxScannedRows }) {
  const scans = useRef(new Map()).current;
  useEvent('performed', () => scans.clear());
  useEvent('erase', () => scans.clear());
  const { data, error, retry } = useLoad(() => loadReferrers(table, rowKey, { scans, maxScannedRows }));
  if (error) return html`<${Problem} error=${error} retry=${retry} />`;
  if (!data) return html`<span hidden aria-busy="true" />`;
  return data.filter((x) => x.table.readable && (x.rows.length > 0 || x.hasMore)).map((x) => html`<${ReferringRows} ...${x} />`);
}

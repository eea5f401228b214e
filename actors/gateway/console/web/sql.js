// Writes the SQL for a table. `conditions` maps "FIELD.RELATION" to a text, as in requests for rows.
// Both can come from a link, so only declared names and checked or quoted values get into a query.
import { Failure } from './api.js';
import { locale } from './format.js';
import { choiceOf, fieldOf, typeOf } from './parts/values.js';

const quoted = (text, quote = '"') => quote + text.replaceAll(quote, quote + quote) + quote;
const symbols = { eq: '=', gt: '>', gte: '>=', lt: '<', lte: '<=' };
const float = /^-?\d+(\.\d+)?(e[-+]?\d+)?$/i;
const numbers = ['int64', 'decimal', 'float32', 'float64'];
const patterns = {
  float32: float,
  float64: float,
  int64: /^-?\d+$/,
  decimal: /^-?\d+(\.\d+)?$/,
  bool: /^(true|false)$/,
  bytes: /^([0-9a-f]{2})*$/i,
  date: /^\d{4}-\d\d-\d\d$/,
};

function refuse() {
  throw new Failure({ code: 'bad_filter' });
}

export const kindOf = (table, field) => typeOf(fieldOf(table.fields, field)).kind;

/** SQL ignores the case of names, so `tally sql` numbers the fields that differ only in case. */
export function column(table, field) {
  const alike = table.columns.filter((name) => name.toLowerCase() === field.toLowerCase());
  if (!alike.includes(field)) refuse();
  return quoted(alike.length > 1 ? `${field}:${alike.indexOf(field) + 1}` : field);
}

/** With its offset, a local time has one meaning, also while the clocks are put back. */
function localTime(text) {
  const date = new Date(text);
  const micros = text.match(/\.\d{3}(\d*)/)?.[1] ?? ''; // a Date has only milliseconds
  if (isNaN(date)) refuse();
  const minutes = -Math.round(date.getTimezoneOffset());
  const offset = (minutes < 0 ? '-' : '+') + new Date(Math.abs(minutes) * 60000).toJSON().slice(11, 16);
  return new Date(+date + minutes * 60000).toJSON().replace(micros ? 'Z' : /(:00\.000)?Z$/, micros + offset);
}

function literal(kind, text) {
  if (patterns[kind]?.test(text) === false) refuse();
  if (numbers.includes(kind) || kind === 'bool') return text;
  if (kind === 'uuid') return quoted(text.toLowerCase(), "'");
  return (kind === 'bytes' ? 'x' : '') + quoted(kind === 'datetime' ? localTime(text) : text, "'");
}

/** The first day of a month such as "2026-11", and that of the next one. */
function monthBounds(kind, text) {
  if (!/^[1-9]\d{3}-(0[1-9]|1[0-2])$/.test(text) || !kind.includes('date')) refuse();
  const [year, month] = text.split('-');
  return [month - 1, month].map((index) =>
    kind !== 'datetime' ? new Date(Date.UTC(year, index)).toJSON().slice(0, 10) : new Date(year, index).toJSON(),
  );
}

function condition(table, [name, text]) {
  const [field, is = 'eq'] = name.split('.');
  const [left, kind] = [column(table, field), kindOf(table, field)];
  if (is === 'missing' || (is === 'eq' && text === '' && typeOf(table.fields[field]).optional)) return `${left} IS NULL`;
  if (is === 'contains') return `instr(${left}, ${quoted(text, "'")}) > 0`;
  if (is !== 'month') return `${left} ${fieldOf(symbols, is) ?? refuse()} ${literal(kind, text)}`;
  const [first, next] = monthBounds(kind, text).map((bound) => literal(kind, bound));
  return `${left} >= ${first}\n  AND ${left} < ${next}`;
}

export const predicate = (table, conditions) =>
  Object.entries(conditions)
    .map((each) => condition(table, each))
    .join('\n  AND ');
export const quotedText = (text) => quoted(text, "'");

/** `columns` are expressions. */
export function select(table, columns, conditions) {
  const where = predicate(table, conditions);
  return `SELECT ${columns.join(', ')}\nFROM ${table.table
    .split('.')
    .map((name) => quoted(name))
    .join('.')}${where && `\nWHERE ${where}`}`;
}

/** Choices are sorted by the labels that the reader sees. */
function sortKey(table, field) {
  const name = column(table, field);
  const { choices } = typeOf(table.fields[field]);
  if (!choices) return name;
  const { compare } = new Intl.Collator(locale, { numeric: true });
  const sorted = choices.toSorted((a, b) => compare(choiceOf(table, field, a), choiceOf(table, field, b)));
  return `CASE ${name} ${sorted.map((choice, place) => `WHEN ${quoted(choice, "'")} THEN ${place}`).join(' ')} END`;
}

/** `sort` is a field, with "-" before it for the descending order. The key orders equal values. */
export function sortedRows(table, fields, conditions, sort) {
  const first = sort ? [sortKey(table, sort.replace(/^-/, '')) + (sort[0] === '-' ? ' DESC' : '')] : [];
  const order = [...first, ...table.key.map((name) => column(table, name))];
  return `${select(
    table,
    fields.map((name) => column(table, name)),
    conditions,
  )}\nORDER BY ${order.join(', ')}`;
}

/** What a summary can show: {id, field, how, sql, isGroup, currency, currencyIn}. The id is ".count", "FIELD" or "FIELD.HOW". */
export function termsOf(table) {
  const ofField = (field) => {
    const name = column(table, field);
    const { kind, scale = 0, currency, currency_in: currencyIn } = typeOf(table.fields[field]);
    const term = (how, sql, isGroup) => ({ id: how ? `${field}.${how}` : field, field, how, sql, isGroup, currency, currencyIn });
    const extremes = [term('min', `min(${name})`), term('max', `max(${name})`)];
    const periods = [term('month', `strftime('%Y-%m', ${name})`, true), term('year', `strftime('%Y', ${name})`, true)];
    const itself = term('', name, true);
    if (kind === 'date') return [itself, ...periods, ...extremes];
    if (kind === 'datetime' || kind === 'local_datetime') return [itself, term('day', `date(${name})`, true), ...periods, ...extremes];
    if (!numbers.includes(kind)) return [itself];
    const average = kind.startsWith('float') ? `avg(${name})` : `round(avg(${name}), ${Number(scale) + 2})`;
    return [itself, term('sum', `sum(${name})`), term('avg', average), ...extremes];
  };
  return [{ id: '.count', how: 'count', sql: 'count(*)' }, ...table.columns.flatMap(ofField)];
}

/** The request of the job. `chosen` and `values` are terms. Amounts are also grouped by their currency. */
export function summary(table, chosen, values, conditions) {
  const of = (terms) =>
    select(
      table,
      terms.map((term) => term.sql),
      conditions,
    );
  const currencies = termsOf(table).filter((term) => !term.how && values.some((x) => x.currencyIn && x.currencyIn === term.field));
  const groups = [...chosen, ...currencies.filter((term) => !chosen.some((x) => x.id === term.id))];
  if (groups.length === 0) return { query: of(values) };
  const places = groups.map((_, i) => i + 1).join(', ');
  // The job returns a total only if it is one row, and so of one currency.
  const total = currencies.length ? `${of(values)}\nGROUP BY ${currencies.map((term) => term.sql).join(', ')}` : of(values);
  return { query: `${of([...groups, ...values])}\nGROUP BY ${places}\nORDER BY ${places}`, total: chosen.length ? total : undefined };
}

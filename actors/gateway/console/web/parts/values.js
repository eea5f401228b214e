// Shows tables, fields and values as their contract declares them. An `owner` is a table or an
// action, with its `fields` and `labels`. Other organisations write labels, so they stay text.
import { get } from '../api.js';
import { decimal, isUnreadable, locale, t, time, unreadableText } from '../format.js';
import { html } from '../ui.js';
import { Value, Withheld } from './basics.js';

/** A field can have the name of a member that all objects inherit. */
export const fieldOf = (row, name) => (row && Object.hasOwn(row, name) ? row[name] : undefined);

/** Reads a type such as "optional(encrypted(text{max=32}))". Its limits stay text. */
export function typeOf(text = '') {
  const [, optional, kind, inner = ''] = text.match(/^(optional\()?(?:encrypted\()?(\w+)\{(.*)\}/s) ?? [];
  if (kind === 'one_of') return { optional: Boolean(optional), kind, choices: inner.slice(1, -1).split('", "') };
  const limits = Array.from(inner.matchAll(/\b(min|max|scale|precision)="?([-\d.]+)/g), (match) => match.slice(1));
  return { optional: Boolean(optional), kind, ...Object.fromEntries(limits) };
}

/** Returns a function from a name to its table. A table that the account cannot see has no fields. */
export async function loadTables() {
  const all = new Map((await get('/v1/tables')).map((x) => [x.table, x]));
  return (name) => all.get(name) ?? { table: name, key: [], fields: {} };
}

function inLanguage(label = {}) {
  const tag = Object.hasOwn(label, locale) ? locale : Object.keys(label).find((x) => x.split('-')[0] === locale.split('-')[0]);
  return tag && label[tag].replace(/\p{Bidi_Control}/gu, '').trim();
}

export const titleOf = (owner, name = owner.table ?? owner.action) => inLanguage(owner.label) || name;
export const labelOf = (owner, name) => inLanguage(fieldOf(owner?.labels, name)) || name;
export const choiceOf = (owner, name, choice) => inLanguage(fieldOf(owner?.labels, `${name}.${choice}`)) || choice;

/** For a label inside a sentence, so that its direction of writing does not reorder the rest. */
export const isolated = (text) => `\u2068${text}\u2069`;
export const Name = ({ children }) => html`<bdi translate=${false}>${children}</bdi>`;
export const Label = ({ owner, name }) => html`<bdi translate=${false} title=${name}>${labelOf(owner, name)}</bdi>`;

const clock = { year: 'numeric', month: 'short', day: 'numeric', hour: '2-digit', minute: '2-digit', second: '2-digit' };

/** Old versions and partners have values that do not fit the type. Those are shown as they are. */
export function textOf(owner, name, value) {
  if (isUnreadable(value)) return unreadableText(value);
  if (typeof value !== 'string') return typeof value === 'boolean' ? t(`value.${value}`) : String(value);
  const { kind, choices } = typeOf(fieldOf(owner?.fields, name));
  if (kind === 'one_of') return choices.includes(value) ? choiceOf(owner, name, value) : `“${value}”`;
  if (kind === 'decimal' && !owner.key?.includes(name) && /^-?(0|[1-9]\d*)(\.\d{1,18})?$/.test(value)) return decimal(value);
  const date = kind?.startsWith('date') && new Date(value);
  if (kind === 'date' && date.toJSON()?.slice(0, 10) === value) return time(date, { dateStyle: 'medium', timeZone: 'UTC' });
  if (kind === 'local_datetime') return value.replace(/^([\d-]{10})T([\d:]{8})(?:\.0{6})?/, '$1 $2');
  if (kind !== 'datetime' || date.toJSON() !== value.replace(/(\.\d{3})\d{3}Z$/, '$1Z')) return value;
  const micros = value.slice(23, -1).replace('000', ''); // a Date has only milliseconds
  return time(date, { ...clock, fractionalSecondDigits: date % 1000 || micros ? 3 : undefined }).replace(/[.,]\d{3}\b/, `$&${micros}`);
}

export const keyText = (table, key) => key.map((value, i) => textOf(table, table.key[i], value)).join(', ');

/** The node leaves out hidden fields as well as missing ones. `table.hidden` says in which rows a field is hidden. */
export function FieldValue({ table, name, row }) {
  const value = fieldOf(row, name);
  if (value && typeof value === 'string') return html`<${Value} of=${textOf(table, name, value)} />`;
  // The keys of a discrepancy have the rights of the table that it is about.
  const hidden = value === undefined && (fieldOf(table.hidden, name) || (table.table === 'reconciliation.discrepancies' && name === 'keys'));
  if (!hidden) return html`<${Value} of=${value} />`;
  const isCertain = hidden === 'all' || !typeOf(table.fields[name]).optional;
  return html`<${Withheld} icon="hidden">${t(isCertain ? 'value.hidden' : 'value.hidden_or_none')}<//>`;
}

/** Sorts names of fields as the contract declares them. Those of older versions come last. */
export function inOrder(table, names) {
  const declared = Object.keys(table?.fields ?? {});
  return [...new Set([...declared.filter((name) => names.includes(name)), ...names])];
}

// Shows tables, fields and values as their contract declares them. An `owner` is a table or an
// action, with its `fields` and `labels`. Other organisations write labels, so they stay text.
import { get } from '../api.js';
import { decimal, hasText, isUnreadable, locale, t, time, unreadableText } from '../format.js';
import { html } from '../ui.js';
import { Facts, Table, Value, Withheld } from './basics.js';

const maxGridColumns = 32;

/** A field can have the name of a member that all objects inherit. */
export const fieldOf = (row, name) => (row && Object.hasOwn(row, name) ? row[name] : undefined);

/** Splits at the commas that are in no braces. */
function optionsOf(text) {
  const options = [''];
  let depth = 0;
  for (const token of text.split(/(one_of\{".*?"\}(?=\)*(?:[,}]|$))|[{}]|, )/s)) {
    depth += (token === '{') - (token === '}');
    if (token === ', ' && depth === 0) options.push('');
    else options[options.length - 1] += token;
  }
  return options;
}

/**
 * Reads a type such as "optional(encrypted(text{max=32}))". Its limits stay text.
 * A list has the type of its `element`, and a record those of its `members`.
 */
export function typeOf(text = '') {
  const [, optional, kind, inner = ''] = text.match(/^(optional\()*(?:encrypted\()?(\w+)\{(.*)\}/s) ?? [];
  const type = { optional: Boolean(optional), kind };
  if (kind === 'one_of') return { ...type, choices: inner.slice(1, -1).split('", "') };
  const options = optionsOf(inner);
  if (kind === 'list') type.element = options.shift();
  const named = Object.fromEntries(options.filter(Boolean).map((option) => option.split(/=(.*)/s)));
  if (kind === 'record') return { ...type, members: named };
  return { ...type, ...Object.fromEntries(Object.entries(named).map(([name, limit]) => [name, limit.replaceAll('"', '')])) };
}

export const isEncrypted = (type) => /^(optional\()?encrypted/.test(type);

/** Returns a function from a name to its table. A table that the account cannot see has no fields. */
export async function loadTables() {
  const all = new Map((await get('/v1/tables')).map((x) => [x.table, x]));
  return (name) => all.get(name) ?? { table: name, key: [], fields: {} };
}

function inLanguage(label = {}) {
  const tag = Object.hasOwn(label, locale) ? locale : Object.keys(label).find((x) => x.split('-')[0] === locale.split('-')[0]);
  return tag && label[tag].replace(/\p{Bidi_Control}/gu, '').trim();
}

const builtinText = (...keys) =>
  keys
    .map((key) => `builtin.${key}`)
    .filter(hasText)
    .map((key) => t(key))[0];
/** `kind` is "field" or "choice". Built-in contracts declare no labels; texts/builtin.js has them. */
const builtinLabel = (owner, kind, name) =>
  hasText(`builtin.table.${owner?.table}`) && builtinText(`${kind}.${owner.table}.${name}`, `${kind}.${name}`);

/** An action of a built-in contract needs the member `contract`. */
export const titleOf = (owner, name = owner.table ?? owner.action) =>
  inLanguage(owner.label) || builtinText(`table.${owner.table}`, `action.${owner.contract}.${owner.action}`) || name;
export const labelOf = (owner, name) => inLanguage(fieldOf(owner?.labels, name)) || builtinLabel(owner, 'field', name) || name;
export const choiceOf = (owner, name, choice) =>
  inLanguage(fieldOf(owner?.labels, `${name}.${choice}`)) || builtinLabel(owner, 'choice', choice) || choice;

const isOwnRefusal = (code) => code === 'refused_by_contract' || code === 'check_failed';
/** What the contract calls a refusal by its own code. `owners` are its tables or actions. */
export const refusalLabel = (owners, code, detail) =>
  isOwnRefusal(code) && owners.map((x) => inLanguage(fieldOf(x.labels, `!${detail}`))).find(Boolean);

/** For the `label` of an error. Without an answer of the node, the general text remains. */
export async function loadRefusalLabel(contract, { code, detail }) {
  if (!contract || !isOwnRefusal(code)) return undefined;
  const [{ actions }, tables] = await Promise.all([
    get(`/v1/contracts/${contract}`).catch(() => ({ actions: [] })),
    get('/v1/tables').catch(() => []),
  ]);
  return refusalLabel([...actions, ...tables.filter((x) => x.table.startsWith(`${contract}.`))], code, detail);
}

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

/** A key as command lines and the node write it. */
export const joinedKey = (parts) => parts.map((part) => part.replace(/[\\,]/g, '\\$&')).join();
/** The reverse. Null if the text is no key of the table. */
export function keyParts(table, text) {
  const parts = Array.from(`${text},`.matchAll(/((?:\\.|[^\\,])*),/gs), ([, part]) => part.replace(/\\(.)/gs, '$1'));
  return parts.length === table.key.length && joinedKey(parts) === text ? parts : null;
}
export const keyText = (table, key) => key.map((value, i) => textOf(table, table.key[i], value)).join(', ');

/** The node leaves out hidden fields as well as missing ones. `table.hidden` says in which rows a field is hidden. */
export function FieldValue({ table, name, row }) {
  const value = fieldOf(row, name);
  if (value && typeof value === 'string') return html`<${Value} of=${textOf(table, name, value)} />`;
  // The keys of a discrepancy have the rights of the table that it is about.
  const hidden =
    value === undefined && (fieldOf(table.hidden, name) || (table.table === 'reconciliation.discrepancies' && name === 'keys'));
  if (!hidden) return html`<${Value} of=${value} />`;
  const isCertain = hidden === 'all' || !typeOf(table.fields[name]).optional;
  return html`<${Withheld} icon="hidden">${t(isCertain ? 'value.hidden' : 'value.hidden_or_none')}<//>`;
}

const isRecord = (value) => typeof value === 'object' && value !== null && !Array.isArray(value) && !isUnreadable(value);

/** A value without a declared type, such as the content of an event. A list is a grid, and a record has its fields. */
export function Structure({ of }) {
  const part = (value) => html`<${Structure} of=${value} />`;
  if (isRecord(of)) return html`<${Facts} of=${Object.entries(of).map(([name, value]) => [html`<${Name}>${name}<//>`, part(value)])} />`;
  if (!Array.isArray(of)) return html`<${Value} of=${of} />`;
  if (of.length === 0) return html`<${Value} of="" />`;
  const names = of.every(isRecord) ? [...new Set(of.flatMap(Object.keys))] : [];
  if (names.length === 0 || names.length > maxGridColumns) return html`<ol>${of.map((value) => html`<li>${part(value)}</li>`)}</ol>`;
  return html`<${Table} rows=${of} columns=${names.map((name) => [html`<${Name}>${name}<//>`, (row) => part(fieldOf(row, name))])} />`;
}

/** Sorts names of fields as the contract declares them. Those of older versions come last. */
export function inOrder(table, names) {
  const declared = Object.keys(table?.fields ?? {});
  return [...new Set([...declared.filter((name) => names.includes(name)), ...names])];
}

/** What an action has returned to its author. It has no declared type. */
export const hasReturned = (receipt) => 'returned' in receipt || Boolean(receipt.returned_erased);
export const Returned = ({ receipt }) => html`
  <div class="returned structure" tabindex="0">
    ${receipt.returned_erased ? html`<i class="muted">${t('change.erased')}</i>` : html`<${Structure} of=${receipt.returned} />`}
  </div>`;

// Filters by any field, for the rows of a table and for its sums. They stand for the `conditions` of sql.js.
import { t, time } from '../format.js';
import { html, useState } from '../ui.js';
import { CheckedInput, faultOf, isNumeric, notationFault, upperBound } from './fields.js';
import { fieldOf, Label, labelOf, typeOf } from './values.js';

export const Chip = ({ pressed, onClick, children }) => html`
  <button type="button" class="chip" aria-pressed=${pressed} onClick=${onClick}>${children}</button>`;

export const Choice = ({ title, children }) => html`
  <div class="choices" role="group" aria-label=${title}><b>${title}</b><div>${children}</div></div>`;

/** `options` lists [value, label]. */
export const Adder = ({ label, options, add }) =>
  options.length > 0 &&
  html`
  <select class="chip" aria-label=${label} value="" onChange=${(event) => add(event.target.value)}>
    <option value="">${label}</option>
    ${options.map(([value, text]) => html`<option value=${value}>${text}</option>`)}
  </select>`;

/** Not all browsers have an input for months. `value` is such as "2026-11", or empty. */
function Months({ value, onText }) {
  const [year, setYear] = useState(parseInt(value) || new Date().getFullYear());
  const text = (inYear, month) => `${inYear}-${String(month).padStart(2, '0')}`;
  function step(years) {
    setYear(year + years);
    if (value) onText(text(year + years, value.slice(5)));
  }
  return html`
    <span class="year">
      <button type="button" class="chip" aria-label=${t('sums.year.previous')} onClick=${() => step(-1)}>‹</button>
      ${year}
      <button type="button" class="chip" aria-label=${t('sums.year.next')} onClick=${() => step(1)}>›</button>
    </span>
    <span class="months">
      ${Array.from({ length: 12 }, (_, i) => text(year, i + 1)).map(
        (month, i) => html`
        <${Chip} pressed=${month === value} onClick=${() => onText(month === value ? '' : month)}>
          ${time(Date.UTC(2000, i), { month: 'short', timeZone: 'UTC' })}
        <//>`,
      )}
    </span>`;
}

/** The ways to filter by a field. The first is the default. */
function modesOf(table, field) {
  const { kind, optional } = typeOf(table.fields[field]);
  const modes = isNumeric(table.fields[field])
    ? ['range', 'eq']
    : kind?.includes('date')
      ? ['month', 'range', 'eq']
      : ({ text: ['eq', 'contains', 'range'], json: ['contains', 'eq'] }[kind] ?? ['eq']);
  return [...modes, ...(optional ? ['missing'] : [])];
}

const relationsOf = (mode) => (mode === 'range' ? ['gte', 'lte'] : [mode]);

/** A filter is {field, mode, texts}, with a text for each relation. Undefined if a condition has no control. */
export function filtersOf(table, conditions) {
  const filters = [];
  for (const [name, text] of Object.entries(conditions)) {
    const [field, is = 'eq'] = name.split('.');
    const mode = is === 'gte' || is === 'lte' ? 'range' : is;
    if (!text || is === 'range' || !table.columns.includes(field) || !modesOf(table, field).includes(mode)) return undefined;
    if (!filters.some((x) => x.field === field)) filters.push({ field, mode, texts: {} });
    const filter = filters.find((x) => x.field === field);
    if (filter.mode !== mode) return undefined;
    filter.texts[is] = text;
  }
  return filters;
}

/** Whether the key or an index answers the conditions: values of its first fields, then one range. Otherwise a job does. */
export function isIndexed(table, conditions) {
  const all = Object.entries(conditions).map(([name, text]) => [text, ...name.split('.')]);
  const fields = new Set(all.map(([, field]) => field));
  // An account that reads only some rows can use no range, and not every index.
  const [orders, lastRelations] = table.all_rows
    ? [
        [table.key, ...table.indexes],
        ['eq', 'gte', 'lte'],
      ]
    : [[table.key], ['eq']];
  const answers = (order) =>
    all.every(
      ([text, field, is = 'eq']) =>
        order.slice(0, fields.size).includes(field) &&
        (field === order[fields.size - 1] ? lastRelations.includes(is) : is === 'eq') &&
        !faultOf(table.fields[field], text),
    );
  return all.length === 0 || orders.some((order) => !order.some((name) => fieldOf(table.hidden, name)) && answers(order));
}

export function conditionsOf(table, filters) {
  const bound = (field, is, text) => (is === 'lte' ? upperBound(table.fields[field], text) : text);
  const all = filters.flatMap(({ field, mode, texts }) =>
    relationsOf(mode).map((is) => [`${field}.${is}`, is === 'missing' ? 'true' : bound(field, is, texts[is])]),
  );
  return Object.fromEntries(all.filter(([, text]) => text));
}

function Filter({ table, filter: { field, mode, texts }, change, remove }) {
  const name = labelOf(table, field);
  const setText = (is) => (text) => change({ field, mode, texts: { ...texts, [is]: text } });
  const input = (is) => html`
    ${is === 'lte' && '–'}
    <${CheckedInput} key=${is} owner=${table} field=${field} name="${field}.${is}" aria-label="${name} ${t(`filter.${is}`)}" value=${texts[is] ?? ''}
      isBound=${mode === 'range'} placeholder=${mode === 'range' ? t(`filter.${is}`) : ''} fault=${texts[is] ? notationFault(table.fields[field], texts[is]) : undefined} onText=${setText(is)} />`;
  return html`
    <div class="filter">
      <${Label} owner=${table} name=${field} />
      <select aria-label=${t('filter.how', { name })} value=${mode} onChange=${(event) => change({ field, mode: event.target.value, texts: {} })}>
        ${modesOf(table, field).map((each) => html`<option value=${each}>${t(`filter.${each}`)}</option>`)}
      </select>
      ${mode === 'month' ? html`<${Months} value=${texts.month} onText=${setText('month')} />` : mode !== 'missing' && relationsOf(mode).map(input)}
      <button type="button" class="quiet" aria-label=${t('sums.remove', { name })} onClick=${remove}>×</button>
    </div>`;
}

export const newFilter = (table, field) => ({ field, mode: modesOf(table, field)[0], texts: {} });
export const readableFields = (table) => table.columns.filter((name) => fieldOf(table.hidden, name) !== 'all');

export const Filters = ({ table, filters, change, children }) => html`
  <${Choice} title=${t('filter')}>
    ${filters.map(
      (filter, i) => html`
      <${Filter} key=${filter.field} table=${table} filter=${filter} change=${(next) => change(filters.with(i, next))}
        remove=${() => change(filters.toSpliced(i, 1))} />`,
    )}
    <${Adder} label=${t('sums.add_filter')} add=${(field) => change([...filters, newFilter(table, field)])}
      options=${readableFields(table)
        .filter((name) => !filters.some((x) => x.field === name))
        .map((name) => [name, labelOf(table, name)])} />
    ${children}
  <//>`;

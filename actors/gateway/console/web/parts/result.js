// The result of a query: a table with its total, and a bar chart.
import { decimal, t, time } from '../format.js';
import { html } from '../ui.js';
import { BlockLink, Card, Empty, Value } from './basics.js';
import { Icon } from './icons.js';
import { columnsOf, JobState, noteText, saveWorkbook, useJob, zone } from './query.js';
import { Name, textOf } from './values.js';

const maxBars = 40;
const maxLabelColumns = 4;

const isNumber = (column) => column.type === 'int64' || column.type === 'decimal';
export const monthText = (text) =>
  /^[1-9]\d{3}-\d\d$/.test(text) ? time(new Date(text), { year: 'numeric', month: 'long', timeZone: 'UTC' }) : text;

function Cell({ table, column: { field, how, type }, value }) {
  if (!value || value === true) return html`<${Value} of=${value} />`;
  if (how === 'month') return html`<${Value} of=${monthText(value)} />`;
  if (field && !how) return html`<${Value} of=${textOf(table, field, value)} />`;
  // Other whole numbers can be years or identifiers, which have no separators.
  return html`<${Value} of=${how === 'count' ? decimal(value) : textOf({ fields: { value: `${type}{}` } }, 'value', value)} />`;
}

/** Floating point only sizes the bars. The figures beside them are exact. */
function Chart({ table, columns, rows, count }) {
  const measured = columns.findLastIndex((x) => isNumber(x) && !x.isGroup);
  const labels = columns.flatMap((x, i) => (i < measured && (x.isGroup || (!x.how && !isNumber(x))) ? [i] : []));
  if (rows.length < 2 || labels.length === 0 || labels.length > maxLabelColumns) return null;
  // Bars of different currencies cannot be compared.
  const currencyAt = columns.findIndex((x) => x.field && !x.how && x.field === columns[measured].currencyIn);
  if (currencyAt >= 0 && rows.some((row) => row[currencyAt] !== rows[0][currencyAt])) return null;
  const shown = rows.slice(0, maxBars);
  const sizes = shown.map((row) => Number(row[measured]));
  const low = Math.min(0, ...sizes);
  const percent = (size) => `${(100 * size) / (Math.max(0, ...sizes) - low || 1)}%`;
  const cell = (row, i) => html`<${Cell} table=${table} column=${columns[i]} value=${row[i]} />`;
  return html`
    <${Card} title=${html`<${Name}>${columns[measured].title}<//>`}>
      <ul class="bars">
        ${shown.map(
          (row, n) => html`
          <li>
            <span>${labels.map((i, place) => [place > 0 && ' · ', cell(row, i)])}</span>
            <svg aria-hidden="true">
              <rect class=${sizes[n] < 0 ? 'negative' : null} x=${percent(Math.min(sizes[n], 0) - low)} width=${percent(Math.abs(sizes[n]))} y="15%" height="70%" rx="2" />
              <line x1=${percent(-low)} x2=${percent(-low)} y2="100%" />
            </svg>
            <span class="number">${cell(row, measured)}</span>
          </li>`,
        )}
      </ul>
      ${count > shown.length && html`<footer class="muted">${t('sums.first_bars', { n: shown.length, count })}</footer>`}
    <//>`;
}

const Warning = ({ children }) => html`<p class="notice warn"><${Icon} name="warn" /><${Name}>${children}<//></p>`;

/** `result` is that of the job for `query`. */
export function Result({ table, query, result }) {
  const saving = useJob();
  const { rows, count, total, height } = result;
  const columns = columnsOf(table, result);
  const groups = columns.length - (total?.length ?? 0);
  const align = (column) => (isNumber(column) ? 'number' : null);
  const cell = (value, i) =>
    html`<td class=${align(columns[i]) ?? 'wrapped'}><${Cell} table=${table} column=${columns[i]} value=${value} /></td>`;
  const save = html`
    <button disabled=${saving.busy} onClick=${() => saving.start((options) => saveWorkbook(table, query, result, options))}>${t('xlsx')}</button>`;
  return html`
    ${result.notes.map((note) => html`<${Warning}>${noteText(table, note)}<//>`)}
    ${count > rows.length && html`<${Warning}>${t('sums.cut', { n: rows.length, count })}<//>`}
    <${JobState} of=${saving} />
    <div class="result">
      <${Card} title=${t('sums.result', { n: count })} actions=${save}>
        ${
          count === 0
            ? html`<${Empty}>${t('rows.no_match')}<//>`
            : html`
          <div class="scroll" tabindex="0">
            <table>
              <thead><tr>${columns.map((x) => html`<th scope="col" class=${align(x)}><${Name}>${x.title}<//></th>`)}</tr></thead>
              <tbody>${rows.map((row) => html`<tr>${row.map(cell)}</tr>`)}</tbody>
              ${
                total &&
                html`
                <tfoot><tr><th scope="row" colspan=${groups}>${t('sums.total')}</th>${total.map((value, i) => cell(value, groups + i))}</tr></tfoot>`
              }
            </table>
          </div>`
        }
        <footer class="muted">
          <p>${height && html`${t('height')} <${BlockLink} height=${height} /> · `}${t('sql.zone')} <${Name}>${zone()}<//></p>
        </footer>
      <//>
      <${Chart} table=${table} columns=${columns} rows=${rows} count=${count} />
    </div>`;
}

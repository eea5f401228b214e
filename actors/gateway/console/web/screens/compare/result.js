// What a comparison has found.
import { decimal, hasText, list, locale, number, t, time } from '../../format.js';
import { Card, Detail, Table, Value, Withheld } from '../../parts/basics.js';
import { Icon } from '../../parts/icons.js';
import { inOrder, isolated, keyText, Label, labelOf, Name, refusalLabel, textOf, titleOf } from '../../parts/values.js';
import { toRecord } from '../../routes.js';
import { html } from '../../ui.js';

const colon = () => (locale === 'zh-CN' ? '：' : ': ');
const fieldCause = (cause) => (cause === 'missing in yours' ? t('row.missing_in_file') : t(`cause.${cause}`));
const declared = (table, fields) =>
  inOrder(
    table,
    fields.map((x) => x.field),
  ).map((name) => fields.find((x) => x.field === name));

/** `code` is that of a row of the file, or the result of its operation. */
export function Reason({ table, column, code, detail }) {
  const label = table && refusalLabel([table], code, detail?.match(/\(([\w.-]+)\)$/)?.[1]);
  const text = label ? html`<${Name}>${label}<//>` : t([`row.${code}`, `code.${code}`, 'code.refused'].find(hasText));
  return html`${column && html`<${Name}>${column}<//>${colon()}`}${text}<${Detail} text=${detail} />`;
}

/** `table.masked` lists the fields whose values wait for a click. */
const unlessMasked = (table, name, content) => (table.masked.includes(name) ? html`<${Withheld} icon="encrypted">****<//>` : content);

export const Side = ({ table, name, value }) =>
  unlessMasked(table, name, html`<${Value} of=${value && typeof value === 'string' ? textOf(table, name, value) : value} />`);

/** A link if the chain has the row. */
export function RowKey({ table, row, isOnChain }) {
  const key = html`<${Name}>${keyText(table, row.key)}<//>`;
  return html`${isOnChain ? html`<a href=${toRecord(table.table, row.key)}>${key}</a>` : key}${row.line > 0 && html`<small>${t('compare.line', { line: String(row.line) })}</small>`}`;
}

function notCompared(table, result) {
  const labels = (fields) => inOrder(table, fields).map((field) => labelOf(table, field));
  const group = (why, names, n) => names.length > 0 && t(`compare.not.${why}`, { name: list(names.map(isolated)), n });
  return [
    group('hidden', labels(result.hidden)),
    ...Object.entries(result.hidden_in_rows).map(([field, n]) => group('hidden_in', labels([field]), n)),
    result.retired > 0 && t('compare.not.retired', { n: result.retired }),
    group('ignored', result.ignored),
    group('absent', labels(result.not_in_file)),
  ].filter(Boolean);
}

function Footers({ of: { count, first } }) {
  const name = (x) => t(x.is_total ? 'compare.footer.total' : 'compare.footer.note', { line: String(x.line), text: isolated(x.text) });
  return count > 0 && html`<p class="shown">${t('compare.footers', { n: count, names: list(first.map(name)) })}</p>`;
}

export function Verdict({ table, result, where: [only] }) {
  const rest = notCompared(table, result);
  const verdict = result.different ? 'different' : result.equal ? 'equal' : result.retired ? 'retired' : 'nothing';
  const tone = result.different ? 'bad' : rest.length > Math.sign(result.not_in_file.length) || !result.equal ? 'warn' : 'good';
  return html`
    <section class="verdict ${tone}" role="status">
      <div class="summary">
        <${Icon} name=${tone} />
        <div class="grow" translate=${false}>
          <h2>${t(`compare.${verdict}`, { n: result.different || result.equal, table: isolated(titleOf(table)) })}</h2>
          ${only && html`<p class="shown">${t('compare.only', { name: isolated(labelOf(table, only.field)), value: isolated(textOf(table, only.field, only.value)) })} ${t('compare.only.others')}</p>`}
          ${rest.length > 0 && html`<p class="shown">${t('compare.not', { names: rest.join(locale === 'zh-CN' ? '；' : '; ') })}</p>`}
          <${Footers} of=${result.footers} />
          <p>${t('compare.counts', { ...result, time: time(result.time_ms) })}</p>
        </div>
      </div>
    </section>`;
}

const sum = (side) => html`${decimal(side.sum)}${side.left_out > 0 && html`<small>${t('compare.left_out', { n: side.left_out })}</small>`}`;

const Totals = ({ table, totals }) => html`
  <${Card} title=${t('compare.totals')}>
    <${Table} rows=${totals} columns=${[
      [
        t('discrepancy.field'),
        (x) => html`<${Label} owner=${table} name=${x.field} />${x.currency && html` (<${Name}>${x.currency}<//>)`}`,
      ],
      [t('compare.yours'), (x) => unlessMasked(table, x.field, sum(x.yours)), 'number'],
      [t('compare.chain'), (x) => unlessMasked(table, x.field, sum(x.chain)), 'number'],
      [
        t('compare.difference'),
        (x) =>
          unlessMasked(
            table,
            x.field,
            x.difference === null ? '–' : html`<b class=${/[1-9]/.test(x.difference) ? 'fault' : null}>${decimal(x.difference)}</b>`,
          ),
        'number',
      ],
    ]} />
  <//>`;

function Causes({ table, result: { causes, different } }) {
  const rest = different - causes.reduce((all, x) => all + x.rows, 0);
  const text = ({ code, fields }) =>
    fields.length
      ? declared(table, fields).map(
          (x) => html`
    <div><${Label} owner=${table} name=${x.field} />${colon()}${fieldCause(x.cause)}</div>`,
        )
      : t(`row.${code}`);
  return html`
    <${Card} title=${t('compare.causes')}>
      <${Table} rows=${causes} columns=${[
        [
          t('compare.cause'),
          (x) => html`${text(x.cause)}${x.outdated > 0 && html`<small>${t('compare.outdated', { n: x.outdated })}</small>`}`,
          'wrapped',
        ],
        [t('rows'), (x) => number(x.rows), 'number'],
      ]} />
      ${rest > 0 && html`<footer class="muted">${t('compare.more', { n: rest })}</footer>`}
    <//>`;
}

function Story({ row }) {
  const change = row.outdated_since ?? row.last;
  if (row.may_be_hidden) return t('story.hidden');
  if (!change) return row.code === 'only_yours' && row.is_explained && t('story.never');
  const isGone = change.action === 'delete' || change.action === 'erase';
  return html`
    <${Name}>${change.author}<//> ${isGone && t('story.deleted')}
    <small>${time(change.time_ms)}${row.outdated_since && html`<br />${t('story.outdated')}`}</small>`;
}

/** The fields that differ, with two values each. `of` lists {name, left, right, note}. */
export const Pairs = ({ table, of, titles }) =>
  of.map(
    ({ name, left, right, note }) => html`
  <div class="pair">
    <span><${Label} owner=${table} name=${name} />${note && html`<small>${note}</small>`}</span>
    <span><small>${titles[0]}</small><${Side} table=${table} name=${name} value=${left} /></span>
    <span><small>${titles[1]}</small><${Side} table=${table} name=${name} value=${right} /></span>
  </div>`,
  );

function Rows({ table, result: { rows, different } }) {
  const pair = (x) => ({ name: x.field, left: x.yours, right: x.chain, note: x.cause !== 'another value' && fieldCause(x.cause) });
  return html`
    <${Card} title=${t('compare.rows')}>
      ${rows.map(
        (row) => html`
        <div class="difference">
          <div><${RowKey} table=${table} row=${row} isOnChain=${row.code === 'different' || row.last} /></div>
          <div>
            <${Pairs} table=${table} of=${declared(table, row.fields).map(pair)} titles=${[t('compare.yours'), t('compare.chain')]} />
            ${!row.fields.length && html`<${Reason} ...${row} />`}
          </div>
          <div><${Story} row=${row} /></div>
        </div>`,
      )}
      ${different > rows.length && html`<footer class="muted">${t('compare.more', { n: different - rows.length })}</footer>`}
    <//>`;
}

export const Findings = ({ table, result }) => html`
  <div class=${result.totals.length && result.different ? 'halves top-aligned' : 'stack'}>
    ${result.totals.length > 0 && html`<${Totals} table=${table} totals=${result.totals} />`}
    ${result.different > 0 && html`<${Causes} table=${table} result=${result} />`}
  </div>
  ${result.different > 0 && html`<${Rows} table=${table} result=${result} />`}`;

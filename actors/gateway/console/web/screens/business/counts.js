// Counts rows by party, kind and time: orders by their state, and late deliveries.
// Each figure links to the rows of the table that it counts.
import { number, t, time } from '../../format.js';
import { Card, Empty } from '../../parts/basics.js';
import { ColumnChart } from '../../parts/chart.js';
import { Icon } from '../../parts/icons.js';
import { PartyName } from '../../parts/party.js';
import { noteText } from '../../parts/query.js';
import { choiceOf, fieldOf, Name, typeOf } from '../../parts/values.js';
import { currentRoute, to } from '../../routes.js';
import { kindOf, predicate } from '../../sql.js';
import { html, useState } from '../../ui.js';
import { allRows, Pivot, Report } from './report.js';

const scales = {
  month: {
    length: 12,
    title: { year: 'numeric', month: 'long' },
    tick: { month: 'short' },
    start: (today, age) => new Date(today.getFullYear(), today.getMonth() - age),
  },
  day: {
    length: 30,
    title: { dateStyle: 'medium' },
    tick: { month: 'short', day: 'numeric' },
    start: (today, age) => new Date(today.getFullYear(), today.getMonth(), today.getDate() - age),
  },
};
const scaleOf = (query) => (query.by === 'day' ? 'day' : 'month');

/**
 * The last months or days in the viewer's time zone, newest first, as {fromMs, untilMs}. The first has no end,
 * and one more, without a start, has all that is older. So each row is counted exactly once.
 */
function spansOf(scale, nowMs) {
  const starts = Array.from({ length: scales[scale].length }, (_, age) => Number(scales[scale].start(new Date(nowMs), age)));
  return [...starts, undefined].map((fromMs, age) => ({ fromMs, untilMs: starts[age - 1] }));
}

const spanTitle = (scale, { fromMs }) => (fromMs ? time(fromMs, scales[scale].title) : t('business.earlier'));

/**
 * Returns {spans, height, groups}. A group is {party, kind, counts}, with a count for each span. `selectionOf(age)` is a
 * SELECT of party, kind and the given expression. The spans become columns, because a job returns only 1,000 rows at a time.
 * `endOf(ms)` is the condition that a row is older than `ms`. Most rows are old, so the oldest span is tried first.
 */
async function loadCounts({ table, scale, nowMs, endOf, selectionOf }, options) {
  const spans = spansOf(scale, nowMs);
  const cases = spans.flatMap(({ untilMs }, age) => (untilMs ? [`WHEN ${predicate(table, endOf(untilMs))} THEN ${age}`] : [])).reverse();
  const { rows, height } = await allRows(
    `WITH selected (party, kind, age) AS (${selectionOf(`CASE ${cases.join(' ')} ELSE 0 END`)})
    SELECT party, kind, ${spans.map((_, age) => `sum(size) FILTER (WHERE age = ${age})`).join(', ')}
    FROM (SELECT party, kind, age, count(*) AS size FROM selected GROUP BY 1, 2, 3) GROUP BY 1, 2 ORDER BY 1, 2`,
    options,
  );
  return { spans, height, groups: rows.map(([party, kind, ...counts]) => ({ party, kind, counts: counts.map(Number) })) };
}

/** Adds up the groups that a selection has. What it leaves out does not matter. `age` is the place of a span. */
const countOf = (groups, { party, kind, age }) =>
  groups
    .filter((group) => group.party === (party ?? group.party) && group.kind === (kind ?? group.kind))
    .flatMap(({ counts }) => (age === undefined ? counts : counts[age]))
    .reduce((sum, count) => sum + count, 0);

function ScaleChoice({ scale }) {
  const { parts } = currentRoute();
  return html`
    <select aria-label=${t('business.scale')} value=${scale} onChange=${(event) => location.assign(to(['business', ...parts], { by: event.target.value }))}>
      ${Object.entries(scales).map(([name, { length }]) => html`<option value=${name}>${t(`business.scale.${name}`, { n: length })}</option>`)}
    </select>`;
}

/**
 * `topic` is the start of the keys of its texts. `columns` lists [title, kind]; without a kind, a column counts all.
 * `stacks` lists [label, appearance, kinds] for the chart. `conditionsOf({party, kind, span})` selects the rows behind a figure.
 */
function Counts({ topic, table, scale, spans, groups, columns, stacks, conditionsOf, titleOf }) {
  const [chosen, setChosen] = useState();
  if (groups.length === 0) return html`<${Card}><${Empty}>${t(`${topic}.none`)}<//><//>`;
  const cellsOf = ({ party, age }, among = groups) =>
    columns.map(([, kind]) => {
      const size = countOf(among, { party, kind, age });
      return {
        size,
        text: size > 0 && number(size),
        href: to(['table', table.table], conditionsOf({ party, kind, span: spans[age] ?? {} })),
      };
    });
  const byParty = Array.from(
    Map.groupBy(groups, ({ party }) => party),
    ([party, own]) => ({ name: party, title: titleOf(party), cells: cellsOf({ party }, own) }),
  );
  const bySpan = spans.map((span, age) => ({ name: String(age), title: spanTitle(scale, span), cells: cellsOf({ party: chosen, age }) }));
  const drawn = spans
    .map((span, age) => ({ ...span, age }))
    .slice(0, -1)
    .reverse();
  const series = stacks.map(([label, appearance, kinds]) => {
    const sizes = drawn.map(({ age }) => kinds.reduce((sum, kind) => sum + countOf(groups, { party: chosen, kind, age }), 0));
    return { label, appearance, sizes, texts: sizes.map(number) };
  });
  const headings = columns.map(([title]) => html`<${Name}>${title}<//>`);
  const choices = html`
    ${
      byParty.length > 1 &&
      html`
      <select aria-label=${t(`${topic}.party`)} onChange=${(event) => setChosen(event.target.value || undefined)}>
        <option value="">${t(`${topic}.all`)}</option>
        ${byParty.map(({ name }) => html`<option value=${name}>${name}</option>`)}
      </select>`
    }
    <${ScaleChoice} scale=${scale} />`;
  return html`
    <${Card} title=${t(`${topic}.over_time`)} actions=${choices}>
      <${ColumnChart} title=${t(`${topic}.over_time`)} series=${series} titles=${drawn.map((span) => spanTitle(scale, span))}
        ticks=${drawn.map(({ fromMs }) => time(fromMs, scales[scale].tick))} />
      <details class="figures-of-chart">
        <summary>${t('business.figures')}</summary>
        <${Pivot} heading=${t(`business.${scale}`)} columns=${headings} rows=${bySpan.filter(({ cells }) => cells.some(({ size }) => size > 0))} />
      </details>
    <//>
    <${Card} title=${t(`${topic}.by_party`)}>
      <${Pivot} isSearchable heading=${t(`${topic}.party`)} columns=${headings} rows=${byParty.toSorted((a, b) => b.cells[0].size - a.cells[0].size)}
        total=${byParty.length > 1 && { title: t(`${topic}.all`), cells: cellsOf({}) }} />
      <footer class="muted">${t(`${topic}.about`)}</footer>
    <//>`;
}

const statesOf = (table) => typeOf(fieldOf(table.fields, 'state')).choices ?? [];

/** Another contract can have the same name as contracts/library/orders.lua. */
export const hasOrders = (table) =>
  table.key[0] === 'province' && kindOf(table, 'started') === 'datetime' && statesOf(table).includes('filed');

export function Orders({ table, query }) {
  const scale = scaleOf(query);
  const endOf = (ms) => ({ 'started.lte': new Date(ms - 1).toJSON().replace('Z', '999Z') }); // times have microseconds
  const conditionsOf = ({ party, kind, span: { fromMs, untilMs } }) => ({
    'province.eq': party,
    'state.eq': kind,
    'started.gte': fromMs && new Date(fromMs).toJSON(),
    ...(untilMs && endOf(untilMs)),
  });
  const selectionOf = (age) => `SELECT province, state, ${age} FROM orders.orders`;
  const load = (nowMs, options) => loadCounts({ table, scale, nowMs, endOf, selectionOf }, options);
  const [ended, stuck] = [
    ['filed', 'cancelled'],
    ['rejected', 'failed'],
  ];
  const active = statesOf(table).filter((state) => !ended.includes(state) && !stuck.includes(state));
  return html`
    ${!table.all_rows && html`<p class="notice warn"><${Icon} name="warn" /><${Name}>${noteText(table, { code: 'own_rows', table: table.table, fields: [] })}<//></p>`}
    <${Report} load=${load}>${(data) => html`
      <${Counts} topic="business.orders" table=${table} scale=${scale} ...${data} conditionsOf=${conditionsOf}
        titleOf=${(party) => html`<${PartyName} name=${party} />`}
        columns=${[[t('sums.total')], ...statesOf(table).map((state) => [choiceOf(table, 'state', state), state])]}
        stacks=${Object.entries({ ended, active, stuck }).map(([appearance, states]) => [t(`business.orders.${appearance}`), appearance, states])} />`}
    <//>`;
}

/** /v1/lateness has only lower bounds in a large mesh, and no months. This counts the same deliveries exactly. */
export function LateDeliveries({ table, query }) {
  const scale = scaleOf(query);
  const endOf = (ms) => ({ 'deadline_ms.lte': String(ms - 1) });
  const conditionsAt =
    (nowMs) =>
    ({ party, kind, span: { fromMs, untilMs } }) => ({
      'party.eq': party,
      'deadline_ms.gte': fromMs,
      ...(kind === 'open' ? { 'state.eq': 'open', ...endOf(nowMs) } : { 'late.eq': 'true' }),
      ...(untilMs && endOf(untilMs)),
    });
  // Most deliveries are confirmed in time, and indexes skip those. The index of open ones begins with the party.
  const selectionAt = (nowMs) => (age) => `SELECT party, 'open', ${age} FROM distribution.deliveries
    WHERE party IN (SELECT party FROM distribution.inboxes) AND state = 'open' AND deadline_ms < ${nowMs}
    UNION ALL SELECT party, 'taken', ${age} FROM distribution.deliveries WHERE late = true`;
  const load = (nowMs, options) => loadCounts({ table, scale, nowMs, endOf, selectionOf: selectionAt(nowMs) }, options);
  const [open, taken] = [t('business.late.open'), t('late.taken')];
  return html`
    <${Report} load=${load}>${(data) => html`
      <${Counts} topic="business.late" table=${table} scale=${scale} ...${data} conditionsOf=${conditionsAt(data.nowMs)}
        titleOf=${(party) => html`<a href=${to(['deliveries'], { party })}><${PartyName} name=${party} /></a>`}
        columns=${[
          [open, 'open'],
          [taken, 'taken'],
        ]} stacks=${[
          [taken, 'ended', ['taken']],
          [open, 'stuck', ['open']],
        ]} />`}
    <//>`;
}

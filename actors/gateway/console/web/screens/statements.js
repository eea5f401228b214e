// The statements and payments of a period.
import { rowsOf } from '../api.js';
import { magnitude, money, number, t, units } from '../format.js';
import { live, useLoad } from '../live.js';
import { Badge, Card, Empty, Loaded, Page, Table } from '../parts/basics.js';
import { loadTables } from '../parts/values.js';
import { to, toStatement } from '../routes.js';
import { html } from '../ui.js';

/** Newest first. */
export const loadPeriods = async () => (await rowsOf('settlement.periods')).reverse().sort((a, b) => b.opened_ms - a.opened_ms);
/** The other party of a statement; null if the account's party is neither of the two. */
export const partnerIn = ({ a, b }) => (a === live.session.home ? b : b === live.session.home ? a : null);
export const isAgreed = (x) => x.a_says === 'confirmed' && x.b_says === 'confirmed';
/** For a statement of a closed period. */
export const mustConfirm = (x) => partnerIn(x) && x.disputed === '0' && (partnerIn(x) === x.b ? x.a_says : x.b_says) !== 'confirmed';

export function netText(x) {
  const net = units(x.a_owes) - units(x.b_owes);
  const [payer, payee] = net > 0n ? [x.a, x.b] : [x.b, x.a];
  return net === 0n ? t('statement.even') : t('statement.net', { payer, payee, amount: money(magnitude(net), x.currency) });
}

export function StatementState({ of, closed }) {
  if (of.disputed !== '0') return html`<${Badge} tone="bad">${t('statement.disputed', { n: of.disputed })}<//>`;
  if (isAgreed(of)) return html`<${Badge} tone="good">${t('statement.agreed')}<//>`;
  if (!closed) return html`<${Badge}>${t('period.open')}<//>`;
  if (mustConfirm(of)) return html`<${Badge} tone="warn">${t('statement.yours')}<//>`;
  const party = of.a_says === 'confirmed' ? of.b : of.b_says === 'confirmed' && of.a;
  return html`<${Badge}>${party ? t('statement.waits', { party }) : t('says.open')}<//>`;
}

async function load({ period, party }) {
  const periods = await loadPeriods();
  const shown = periods.find((x) => x.period === period) ?? periods.find((x) => x.state === 'closed') ?? periods[0];
  const read = async (table) => (shown ? rowsOf(table, { period: shown.period }) : []);
  const [statements, payments, tableOf] = await Promise.all([read('settlement.statements'), read('settlement.payments'), loadTables()]);
  const isWanted = (x) => !party || [x.a, x.b, x.from, x.to].includes(party);
  const ownFirst = (a, b) => !partnerIn(a) - !partnerIn(b);
  const hasAll = tableOf('settlement.statements').all_rows;
  return { periods, shown, hasAll, statements: statements.filter(isWanted).sort(ownFirst), payments: payments.filter(isWanted) };
}

const Lists = ({ shown, hasAll, statements, payments }) => html`
  ${!hasAll && html`<p class="notice plain">${t('books.own', { party: live.session.home })}</p>`}
  <${Card}>
    ${
      statements.length === 0
        ? html`<${Empty} icon="statements" hint=${t('statements.hint')}>${t('statements.none')}<//>`
        : html`
      <${Table} rows=${statements} columns=${[
        [t('statement.parties'), (x) => html`<a href=${toStatement(x)}>${x.a} – ${x.b}</a>`],
        [t('statement.currency'), (x) => x.currency],
        [t('statement.balance'), netText, 'wrapped'],
        [t('entries'), (x) => number(x.entries), 'number wide'],
        [t('state'), (x) => html`<${StatementState} of=${x} closed=${shown.state === 'closed'} />`],
      ]} />`
    }
  <//>
  ${
    payments.length > 0 &&
    html`
    <${Card} title=${t('payments')} actions=${statements.some((x) => x.disputed !== '0') && html`<small>${t('payments.note')}</small>`}>
      <${Table} rows=${payments} columns=${[
        [t('payer'), (x) => x.from],
        [t('payee'), (x) => x.to],
        [t('payments.due'), (x) => money(units(x.due), x.currency), 'number'],
        [t('payments.paid'), (x) => money(units(x.paid), x.currency), 'number'],
      ]} />
    <//>`
  }`;

export function Statements({ query }) {
  const loaded = useLoad(
    () => load(query),
    (data) => data.statements.map(toStatement),
  );
  const choose = (event) => location.assign(to(['statements'], { ...query, period: event.target.value }));
  const periods =
    loaded.data?.shown &&
    html`
    <select aria-label=${t('period')} value=${loaded.data.shown.period} onChange=${choose}>
      ${loaded.data.periods.map((x) => html`<option value=${x.period}>${x.period} · ${t(`period.${x.state}`)}</option>`)}
    </select>`;
  return html`
    <${Page} title=${query.party ? t('statements.of', query) : t('statements')} about=${t('statements.about')} actions=${periods}
      back=${query.party && ['#/statements', t('statements')]}>
      <${Loaded} from=${loaded}>${(data) => html`<${Lists} ...${data} />`}<//>
    <//>`;
}
